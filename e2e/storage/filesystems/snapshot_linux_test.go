//go:build e2e && long

package filesystems

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
)

// TestBtrfsSnapshotPausesCompaction checks I11 while a snapshot keeps the deleted data: compaction
// leaves room for writes, and resumes when the snapshot is removed.
func TestBtrfsSnapshotPausesCompaction(t *testing.T) {
	const objects = 280 // of 1 MiB
	disk := mountLoop(t, "btrfs", fileSystemBytes+objects<<20)
	live, snapshot := filepath.Join(disk, "live"), filepath.Join(disk, "snapshot")
	btrfs := func(args ...string) {
		out, err := exec.Command(testenv.Need(t, "btrfs"), args...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	free := func() int64 {
		btrfs("filesystem", "sync", disk)
		u, err := vfs.OS().GetDiskUsage(disk)
		require.NoError(t, err)
		return int64(u.AvailBytes)
	}
	btrfs("subvolume", "create", live)
	n := harness.Start(t, harness.Options{Data: filepath.Join(live, "data"), Args: []string{"--queue.delay", "1s"}})
	o := &numberedObjects{t: t, client: n.AWS(), bucket: n.Bucket(t), sizes: map[int]int{}}
	for range objects {
		require.NoError(t, o.put(1<<20))
	}
	awaitPause := func(want bool) {
		harness.Eventually(t, 5*time.Minute, "the state of compaction", func() error {
			st := harness.StatusShows(t, n, "a volume", func(st ops.StatusAnswer) bool { return len(st.Volumes) > 0 })
			paused := slices.ContainsFunc(st.Problems, func(p ops.Problem) bool { return p.Code == ops.ProblemVolumeNotFreeing.Code })
			if paused != want {
				return fmt.Errorf("paused is %v", paused)
			}
			return nil
		})
	}

	btrfs("subvolume", "snapshot", "-r", live, snapshot)
	before := free()
	for number := 1; number <= objects; number++ {
		if number%4 == 0 {
			continue
		}
		_, err := o.client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &o.bucket, Key: aws.String(fmt.Sprint(number))})
		require.NoError(t, err)
		delete(o.sizes, number)
	}
	operator.MustRun(t, n, "undo", "purge", o.bucket, "--yes")
	awaitPause(true)
	require.Less(t, before-free(), int64(objects/4<<20)*3/4, "most of the live data is not copied")
	require.NoError(t, o.put(1<<20))

	btrfs("subvolume", "delete", "--commit-after", snapshot)
	awaitPause(false)
	harness.Eventually(t, 5*time.Minute, "the space of the deleted objects", func() error {
		if gained := free() - before; gained < objects/2<<20 {
			return fmt.Errorf("%d bytes were freed", gained)
		}
		return nil
	})
	o.check()
}
