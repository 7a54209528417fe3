//go:build e2e && long

package rebalance

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// TestFullClusterGetsANewVolume adds a volume to three full nodes (I11). They must accept writes
// again, even though the data that moves away is younger than the garbage collection horizon. The
// moves must stop before the new disk is more than 90% full.
func TestFullClusterGetsANewVolume(t *testing.T) {
	f := harness.StartFleet(t, harness.Plan{
		Nodes: 3, Args: []string{"--shards", "48", "--rebalance.delay", "20s", "--collect.interval", "1s"},
		Change: func(name string, o *harness.Options) {
			o.Data = harness.SmallDisk(t, map[string]string{"n1": "380m", "n2": "400m", "n3": "400m", "v4": "300m"}[name])
		},
	})
	n1 := f.Nodes["n1"]
	bucket, client := n1.Bucket(t), n1.AWS(s3test.NoRetries)
	body := func(i int) []byte { return harness.Noise(uint64(i), 512<<10) }
	stored := 0
	put := func() error {
		err := harness.PutMixed(t.Context(), client, bucket, fmt.Sprint(stored), 0, body(stored))
		if err == nil {
			stored++
		}
		return err
	}
	for refused := 0; refused < 20; {
		require.Less(t, stored, 1000, "the disks do not fill")
		if status, _ := harness.Status(put()); status == http.StatusInsufficientStorage {
			refused++
		}
	}
	t.Logf("%d objects fit", stored)

	f.Join("v4", "volume")
	began, fullest := time.Now(), 0.0
	idle := func() bool {
		moves := harness.Rebalance(t, n1, "rebalance/status", ops.None{})
		for _, v := range moves.Volumes {
			if v.Node == "v4" {
				fullest = max(fullest, v.DiskPercent)
			}
		}
		return moves.State == "idle"
	}
	harness.AwaitVolumes(t, n1, "the moves end", func(all map[string]ops.NodeVolume) bool { return idle() && all["v4"].Shards >= 24 })
	require.LessOrEqual(t, fullest, 90.0)
	for range 40 {
		harness.Eventually(t, time.Minute, "a write is accepted", put)
	}
	t.Logf("20 MiB more were stored %v after the new volume joined; it was at most %.1f %% full", time.Since(began).Round(time.Second), fullest)
	x := &traffic{t: t, bucket: bucket}
	for i := range stored {
		got, err := x.get(n1.AWS(harness.Retries), fmt.Sprint(i))
		require.NoError(t, err)
		require.True(t, bytes.Equal(body(i), got), "object %d", i)
	}
}

// TestAFullDiskIsReplaced replaces a nearly full disk twice. A replacement that is too small must
// produce a warning and a blocked rebuild. A replacement of the original size must receive all the
// data, even though clients keep writing.
func TestAFullDiskIsReplaced(t *testing.T) {
	args := []string{"--rebalance.auto=false"}
	paths := []string{harness.SmallDisk(t, "400m")}
	for _, size := range []string{"400m", "400m", "250m"} {
		paths = append(paths, harness.SmallDisk(t, size))
		args = append(args, "--data", paths[len(paths)-1])
	}
	n := harness.Start(t, harness.Options{Data: paths[0], Args: args})
	bucket, client := n.Bucket(t), n.AWS(s3test.NoRetries)
	body := func(i int) []byte { return harness.Noise(uint64(i), 1<<20) }
	stored := 0
	put := func() {
		err := harness.PutKey(t.Context(), client, bucket, fmt.Sprint(stored), body(stored))
		status, _ := harness.Status(err)
		if err == nil {
			stored++
		} else {
			require.Equal(t, http.StatusInsufficientStorage, status, err)
		}
	}
	// The reserve is 4 % of this disk, and a few objects arrive before the rebuild has claimed it.
	for usage := (unix.Statfs_t{Bavail: 1}); usage.Bavail*100 > usage.Blocks*7; put() {
		require.NoError(t, unix.Statfs(paths[3], &usage))
	}
	swap := func(size string) {
		require.NoError(t, n.Stop())
		require.NoError(t, unix.Unmount(paths[3], 0))
		require.NoError(t, unix.Mount("tmpfs", paths[3], "tmpfs", 0, "size="+size))
		n.Run()
	}
	operator.MustRun(t, n, "rebalance", "limit", "256MiB")

	swap("100m")
	require.Contains(t, n.CLI(t, "disk", "add", paths[3], "--replace", "4").Err, "disk 5 is too small")
	blocked, st := operator.AwaitProblem(t, n, ops.ProblemRebuildBlocked)
	require.Contains(t, blocked.Message, "does not fit")
	operator.RequireNoWaiting(t, st)
	harness.StatusShows(t, n, "the small disk is full", func(st ops.StatusAnswer) bool {
		return st.Rebalance != nil && st.Rebalance.Moving+st.Rebalance.Planned == 0
	})

	swap("250m")
	operator.MustRun(t, n, "rebalance", "limit", "16MiB")
	require.Empty(t, n.CLI(t, "disk", "add", paths[3], "--replace", "5").Err)
	operator.AwaitAdvice(t, n, "takes no new objects until the rebuild is done")
	harness.Eventually(t, 2*time.Minute, "the rebuild ends", func() error {
		if moves := harness.Rebalance(t, n, "rebalance/status", ops.None{}); moves.State != "idle" {
			put()
			harness.Pause(t.Context(), 200*time.Millisecond)
			return fmt.Errorf("%+v", moves)
		}
		return nil
	})
	// Check only the redundancy, because the new disk may be full and the store therefore not healthy.
	require.Equal(t, 2, operator.DefaultPool(t, n).Present.Disks)
	x := &traffic{t: t, bucket: bucket}
	for i := range stored {
		got, err := x.get(client, fmt.Sprint(i))
		require.NoError(t, err)
		require.True(t, bytes.Equal(body(i), got), "object %d", i)
	}
}
