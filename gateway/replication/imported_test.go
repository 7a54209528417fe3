package replication_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/objects"
	"minikv/internal/object"
	"minikv/internal/ops"
	imported "minikv/internal/testutil/importtest"
)

// importKey splits objects of more than 100 bytes.
func (s *site) importKey(key string, versions ...object.ImportedVersion) error {
	return s.config.Objects.ImportKey(s.t.Context(), objects.ImportRequest{Bucket: bucket, Key: key, Versions: versions, SplitBytes: 100})
}

// unusualVersions are imported versions that no S3 request could create.
var unusualVersions = []object.ImportedVersion{
	imported.Object(1, strings.Repeat("split", 30)), imported.Object(0, "short", "parts"), imported.Opaque(2, "opaque"),
}

func TestAStandbyKeepsImportedVersions(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a)
		require.NoError(t, a.importKey("before", unusualVersions...))
		pair(t, a, b)
		a.sync()
		require.NoError(t, a.importKey("after", append(unusualVersions, imported.Marker(3))...))
		require.Error(t, a.importKey("unfinished", imported.Object(1, "old"), imported.Unreadable(imported.Object(2, "new"))))
		a.remove("before?versionId=" + imported.ID(2))
		a.sync()
		require.Equal(t, a.get("?versions"), b.get("?versions"))
		require.Equal(t, a.contents(), b.contents())
		require.Len(t, b.get("after?partNumber=1&versionId="+imported.ID(1)), 150)
		_, differences := a.verify(true)
		require.Empty(t, differences)

		_, err := a.Switch(t.Context(), &ops.SwitchRequest{Bucket: bucket})
		require.NoError(t, err)
		b.put("unfinished", "written")
		require.NoError(t, b.importKey("switched", unusualVersions...))
		b.sync()
		require.Equal(t, b.get("?versions"), a.get("?versions"))
	})
}

// The older versions of an imported key are written before changes that the standby has got, but
// are sent only with the newest (I19).
func TestARejoinSavesAllVersionsOfAnUnsentImport(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		pair(t, a, b)
		one, two := imported.Object(1, "one"), imported.Object(2, "two")
		a.sync()
		require.Error(t, a.importKey("key", one, imported.Unreadable(two)))
		a.put("delivered", "")
		a.sync()
		advanceTime(10 * time.Second)
		a.fail(down)
		b.fail(down)
		require.NoError(t, a.importKey("key", one, two))
		_, err := b.Promote(t.Context(), &ops.PromoteRequest{Bucket: bucket})
		require.NoError(t, err)
		a.fail(nil)
		b.fail(nil)
		answer, err := a.Rejoin(t.Context(), &ops.RejoinRequest{Bucket: bucket, DryRun: true}, noProgress)
		require.NoError(t, err)
		require.False(t, answer.Unsure)
		require.Len(t, answer.Writes, 2)
		require.Equal(t, imported.ID(1), answer.Writes[1].Version)
	})
}

func TestAMirrorGetsImportedObjects(t *testing.T) {
	withSites(t, func(t *testing.T, a, b *site) {
		enableVersioning(a, b)
		a.replicate(b, ops.ReplicateAddRequest{})
		for i, v := range unusualVersions {
			require.NoError(t, a.importKey(fmt.Sprint(i), v))
		}
		a.sync()
		require.Equal(t, a.contents(), b.contents())
	})
}
