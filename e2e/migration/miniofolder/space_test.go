//go:build e2e && long

package miniofolder

import (
	"fmt"
	"os"
	"regexp"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestLargeBucketMovesInStages fills 70% of a disk with one bucket, and deletes only the
// directories that `minikv origin copy` names.
func TestLargeBucketMovesInStages(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		f := newFolder(t, release, oneDrive)
		minio, stop := f.startMinIO(t)
		minio.put("large", "")
		minio.put("small", "")
		minio.put("small/a", "a")
		for i := range 350 {
			minio.must("PUT", fmt.Sprintf("large/%02d/%d", i/5, i), harness.Noise(uint64(i), 2<<20))
		}
		want := minio.record()
		stop()
		disk := harness.SmallDisk(t, "1000m")
		run(t, "mv", f.paths()[0], disk)
		f.dir = disk

		n := f.startImage(t)
		c := rootClient(t, n)
		want.requireFrom(t, n)
		left := awaitCopies(t, n, ops.FolderNoSpace)
		require.Len(t, left, 1)
		require.Positive(t, left["large"].MissingBytes)
		require.Contains(t, n.CLI(t, "status").Out, "minikv origin copy large")

		removable, stages := regexp.MustCompile(regexp.QuoteMeta(f.paths()[0])+`/large[/\d]*`), 0
		for ; len(copies(t, n)) > 0; stages++ {
			r := n.CLI(t, "origin", "copy", "large")
			var usage syscall.Statfs_t
			require.NoError(t, syscall.Statfs(disk, &usage))
			free := int64(usage.Bavail) * int64(usage.Bsize) >> 20
			t.Logf("%d MiB are free", free)
			require.Greater(t, free, int64(100-2*16), "a tenth stays free, less two preallocated segments")
			c.must("PUT", "large/new", harness.Noise(1, 1<<20))
			c.must("DELETE", "large/new", nil)
			paths := removable.FindAllString(r.Out, -1)
			require.True(t, stages < 20 && len(paths) > 0 || len(copies(t, n)) == 0, "%+v", r)
			for _, path := range paths {
				require.NoError(t, os.RemoveAll(path))
			}
			require.Len(t, c.list("large?list-type=2"), 350)
		}
		require.Greater(t, stages, 2)
		require.NoError(t, os.RemoveAll(f.paths()[0]+"/large"))
		n.Restart()
		want.requireFrom(t, n)
	})
}
