package object

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"
)

// FuzzAlias checks that an alias is never a valid bucket name, and that a bucket and a moment have
// only one spelling as an alias.
func FuzzAlias(f *testing.F) {
	for _, seed := range []string{
		"photos--20261225t183000z-s3alias", "a--b--before-import-s3alias", "photos--0000000100000abc00000000-s3alias",
		"photos---x-s3alias", "photos--now-s3alias", "photos--19700101t000000z-s3alias", "photos--0000000100000ABC00000000-s3alias", "photos",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, name string) {
		bucket, moment, ok := CutAlias(name)
		if !ok {
			require.Equal(t, name, BucketOf(name))
			return
		}
		_, err := ParseBucket(name)
		require.Error(t, err)
		require.Equal(t, name, Alias(BucketOf(name), moment))
		require.Equal(t, bucket, BucketOf(bucket))
		m, err := ParseMoment(moment)
		require.NoError(t, err)
		written := m.Snapshot + hex.EncodeToString(m.Stamp)
		if !m.Time.IsZero() {
			written += MomentText(m.Time.UnixMilli())
		}
		require.Equal(t, moment, written)
	})
}
