//go:build e2e && long

package miniofolder

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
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

const moveVariable = "MINIKV_TAKEOVER_MOVE=minio-is-stopped-no-way-back"

// TestMoveOnAVolumeThatIs90PercentFull replaces the oldest backup again and again, and kills the
// server in between.
func TestMoveOnAVolumeThatIs90PercentFull(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		const kept = 230
		path := func(i int) string { return fmt.Sprintf("backups/%04d", i*37%1000) }
		backup := func(i int) []byte { return harness.Noise(uint64(i), 2<<20) }
		f := newFolder(t, release, oneDrive)
		minio, stop := f.startMinIO(t)
		minio.put("backups", "")
		for i := range kept {
			minio.must("PUT", path(i), backup(i))
		}
		stop()
		disk := harness.SmallDisk(t, "512m")
		run(t, "mv", f.paths()[0], disk)
		f.dir = disk

		n := f.startImage(t, moveVariable)
		c := rootClient(t, n)
		oldest, killed := 0, 0
		for ; oldest < kept; oldest++ {
			c.must("DELETE", path(oldest), nil)
			harness.Eventually(t, time.Minute, "a new backup", func() error {
				if r := c.send("PUT", path(oldest+kept), backup(oldest+kept)); r.status != http.StatusOK {
					return fmt.Errorf("%s\n%s", r.body, n.CLI(t, "status").Out)
				}
				return nil
			})
			require.True(t, bytes.Equal(backup(oldest+1), c.must("GET", path(oldest+1), nil).body))
			if oldest%5 == 0 && len(copies(t, n)) > 0 {
				n.Kill()
				n.Run()
				killed++
			}
			if killed == 10 || len(copies(t, n)) == 0 {
				break
			}
		}
		require.Positive(t, killed)
		awaitCopies(t, n)
		f.awaitMoved(t)
		require.Len(t, c.list("backups?list-type=2"), kept)
		for i := oldest + 1; i <= oldest+kept; i++ {
			require.True(t, bytes.Equal(backup(i), c.must("GET", path(i), nil).body), path(i))
		}
	})
}

// awaitMoved waits until the buckets on the first drive have no files.
func (f folder) awaitMoved(t *testing.T) {
	harness.Eventually(t, patience, "the end of the move", func() error {
		return filepath.WalkDir(f.paths()[0], func(path string, e fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case e.Name() == ".minikv" || e.Name() == ".minio.sys":
				return filepath.SkipDir
			case !e.IsDir():
				return fmt.Errorf("%s is left", path)
			}
			return nil
		})
	})
}

// TestMoveFreesCopiedBucketsAndEndsTheWayBack sets the variable after the copy has ended.
func TestMoveFreesCopiedBucketsAndEndsTheWayBack(t *testing.T) {
	forEachRelease(t, func(t *testing.T, release string) {
		f := newFolder(t, release, oneDrive)
		minio, stop := f.startMinIO(t)
		fillFormats(minio, release)
		want := minio.record()
		stop()
		n := f.startImage(t)
		awaitCopies(t, n)
		n.Kill()
		n = f.startImage(t, moveVariable)
		f.awaitMoved(t)
		want.requireFrom(t, n)
		n.Kill()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		cmd := exec.CommandContext(ctx, testenv.Need(t, release), "server", "--address", harness.FreePort(t), f.paths()[0])
		cmd.Env = append(f.serverEnv(t), "MINIO_CI_CD=1")
		out, err := cmd.CombinedOutput()
		require.Error(t, err)
		require.Contains(t, string(out), "Unable to use the drive")
		require.Contains(t, f.importInto(t, startMinikv(t)).Out, "were moved into a minikv store")
		require.NoError(t, os.RemoveAll(f.paths()[0]+"/.minikv"))
		require.Contains(t, f.imageFails(t), "were moved into a minikv store")
	})
}
