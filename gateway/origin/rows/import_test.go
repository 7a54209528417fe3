package rows

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/object"
)

var damage = &miniofolder.Loss{Property: miniofolder.LostDamaged, Reason: "a test"}

// threeVersions returns a key whose versions have the sizes 1 to 3, from oldest to newest.
func threeVersions() *miniofolder.Key {
	k := &miniofolder.Key{Name: "key"}
	for n := byte(3); n > 0; n-- {
		k.Versions = append(k.Versions, &miniofolder.Version{
			UUID: bytes.Repeat([]byte{n}, object.UUIDLen), Size: int64(n), ETag: strings.Repeat("0", 32), Header: http.Header{},
		})
	}
	return k
}

func TestKeyWithLossIsImportedOnlyIfAcceptedAndRevivesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*miniofolder.Key)
		badDigest uint64 // the size of the version whose data is wrong
		want      string
	}{
		"older version":   {change: func(k *miniofolder.Key) { k.Versions[1].Loss = damage }, want: "1 3"},
		"current version": {change: func(k *miniofolder.Key) { k.Versions[0].Loss = damage }, want: "1 2 marker"},
		"unknown version": {change: func(k *miniofolder.Key) { k.Loss = damage }, want: "1 2 3 marker"},
		"invalid lock":    {change: func(k *miniofolder.Key) { k.Versions[0].Header.Set("X-Amz-Object-Lock-Legal-Hold", "?") }, want: "1 2 marker"},
		"older data":      {badDigest: 1, want: "2 3"},
		"current data":    {badDigest: 3, want: "1 2 marker"},
	} {
		t.Run(name, func(t *testing.T) {
			k := threeVersions()
			if c.change != nil {
				c.change(k)
			}
			var got []string
			write := func(versions []object.ImportedVersion) error {
				got = nil
				for _, v := range versions {
					switch {
					case v.Row.DeleteMarker:
						got = append(got, "marker")
					case v.Row.Size == c.badDigest:
						return errs.E("", errs.BadDigest, "version %s differs", object.VersionID(v.Row))
					default:
						got = append(got, fmt.Sprint(v.Row.Size))
					}
				}
				return nil
			}
			lost, written, err := Import(k, true, []string{miniofolder.LostTiered}, write)
			require.NoError(t, err)
			require.False(t, written)
			require.Len(t, lost, 1)

			lost, written, err = Import(k, true, []string{lost[0].Property}, write)
			require.NoError(t, err)
			require.True(t, written)
			require.Len(t, lost, 1)
			require.Equal(t, c.want, strings.Join(got, " "))
		})
	}
}

func TestTagsThatOnlyMinIOAcceptsAreKept(t *testing.T) {
	v := threeVersions().Versions[0]
	v.Header.Set("X-Amz-Tagging", "aws:x=1&b=%23")
	described, loss := Describe(v)
	require.Nil(t, loss)
	require.Equal(t, "aws:x #", described.Row.Tags[0].Name+" "+described.Row.Tags[1].Value)
}
