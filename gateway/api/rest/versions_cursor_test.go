package rest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The cursor after a version at an origin names it by an ID that survives the copy.
func FuzzMarkerCursor(f *testing.F) {
	f.Add("dir/key", []byte("sixteen bytes id"))
	f.Add("bW51bGwv", []byte{})
	f.Fuzz(func(t *testing.T, key string, uuid []byte) {
		parseMarkerCursor(key)
		row := &metapb.ObjectRow{Version: object.OriginVersion(""), Uuid: uuid, NullVersion: len(uuid) != object.UUIDLen}
		q, err := parseVersions(map[string]string{"cursor": cursorAfterEntry(&metapb.VersionEntry{Key: key, Row: row})})
		if _, bad := object.ParseKey(key); bad != nil {
			require.Error(t, err)
			return
		}
		require.NoError(t, err)
		require.Equal(t, key, q.After)
		if row.NullVersion {
			require.Equal(t, objects.AfterNull, q.AfterVersion)
		} else {
			require.Equal(t, uuid, q.AfterUuid)
		}
	})
}
