package watch

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/gateway/objects"
	"minikv/proto/metapb"
)

// A key whose newest version is a delete marker appears only in listings of versions, so the
// marker's removal must be hidden from other watchers.
func TestRemovedDeleteMarkerNeedsListBucketVersions(t *testing.T) {
	for _, versions := range []bool{false, true} {
		s := &Stream{rights: &objects.WatchRights{Versions: versions}}
		c := &metapb.ChangeRow{Kind: metapb.ChangeKind_CHANGE_DELETE_VERSION, Key: "deleted", Latest: true, DeleteMarker: true}
		require.Equal(t, versions, s.redact(c))
	}
}
