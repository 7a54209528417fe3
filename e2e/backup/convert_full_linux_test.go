//go:build e2e && long

package backup

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestNearlyFullStoreConverts converts disks that are 92 % full, while a client writes without
// retries.
func TestNearlyFullStoreConverts(t *testing.T) {
	t.Parallel()
	args := []string{"--code=off", "--soft-delete.period=off", "--queue.delay=0s", "--rebalance.auto=false"}
	disks := []string{harness.SmallDisk(t, "400m")}
	for range 3 {
		disks = append(disks, harness.SmallDisk(t, "400m"))
		args = append(args, "--data", disks[len(disks)-1])
	}
	n := harness.Start(t, harness.Options{Data: disks[0], Args: args})
	usage := func() (used, fullest float64) {
		for _, disk := range disks {
			var fs unix.Statfs_t
			require.NoError(t, unix.Statfs(disk, &fs))
			used, fullest = used+float64(fs.Blocks-fs.Bavail)*float64(fs.Bsize), max(fullest, 1-float64(fs.Bavail)/float64(fs.Blocks))
		}
		return used, fullest
	}
	putMany(t, n, "busy", 5, busySize)
	createBucket(t, n.AWS(), "still", false)
	var before, fullest float64
	for i := 0; fullest < 0.92; i++ {
		put(t, n, "still", strconv.Itoa(i), harness.Noise(uint64(i), 1<<20))
		before, fullest = usage()
	}
	want := versionsIn(t, n.AWS(), "still")

	run(t, n, 0, "pool", "add", "2+2", "--default")
	plan := answer[ops.ConvertPlanAnswer](t, n, 0, "convert", "start", "--no-backup")
	finishConversion(t, n, "2+2", keepBusy(t, n.AWS(), 5))
	run(t, n, 0, "compact")
	after, _ := usage()
	require.Greater(t, before-after, 0.7*float64(plan.RawBefore-plan.RawAfter))
	require.Equal(t, want, versionsIn(t, n.AWS(), "still"))
	run(t, n, 0, "verify", "--deep")
}
