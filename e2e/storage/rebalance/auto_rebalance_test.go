//go:build e2e && long

package rebalance

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func shardCounts(all map[string]ops.NodeVolume) map[string]int {
	counts := map[string]int{}
	for name, v := range all {
		counts[name] = v.Shards
	}
	return counts
}

// awaitIdle waits until rebalancing is idle and ok accepts the number of shards on each node. It
// returns those numbers, keyed by node name.
func awaitIdle(t *testing.T, n *harness.Node, what string, ok func(shards map[string]int) bool) (shards map[string]int) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, what, func() error {
		moves := harness.Rebalance(t, n, "rebalance/status", ops.None{})
		if shards = shardCounts(harness.VolumesByNode(t, n)); moves.State != "idle" || len(moves.Notes) > 0 || !ok(shards) {
			return fmt.Errorf("%v; %+v", shards, moves)
		}
		return nil
	})
	return shards
}

// awaitOutput repeats a minikv command until its output contains all the texts.
func awaitOutput(t *testing.T, n *harness.Node, command string, texts ...string) {
	t.Helper()
	harness.Eventually(t, 2*time.Minute, command, func() error {
		r := n.CLI(t, strings.Fields(command)...)
		if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(r.Out, text) }) {
			// Poll slowly, because each attempt starts a process.
			harness.Pause(t.Context(), 250*time.Millisecond)
			return fmt.Errorf("want %q in:\n%s%s", texts, r.Out, r.Err)
		}
		t.Logf("minikv %s\n%s", command, r.Out)
		return nil
	})
}

func awaitWrites(t *testing.T, x *traffic, n int64) {
	t.Helper()
	x.awaitTotal(x.ops.Load() + n)
}

// TestClusterBalancesItself checks automatic rebalancing under load. A new volume must receive its
// share of the shards, and must give some up when its disk has less space. No request may fail.
func TestClusterBalancesItself(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Args: []string{harness.StableLeader, "--shards", "24", "--rebalance.delay", "2s"}})
	n1, n2 := f.Nodes["n1"], f.Nodes["n2"]
	x := startTraffic(t, n1.Bucket(t), true, n1, n2, f.Nodes["n3"])
	awaitWrites(t, x, 100)
	awaitOutput(t, n1, "rebalance plan", "no moves")
	// Slow the moves down, so that the test can observe them.
	harness.Rebalance(t, n1, "rebalance/limit", ops.RebalanceLimitRequest{BytesPerSecond: 1024})

	v4 := f.Join("v4", "volume")
	awaitOutput(t, n2, "status", "moves    rebalancing", "because volume 4 on v4 is new", " left\n")
	awaitOutput(t, n2, "rebalance status", "copying", "volume 4 on v4 is new")
	awaitOutput(t, n2, "rebalance plan", "SHARDS-AFTER", "volume 4 on v4 is new")
	require.Positive(t, harness.Rebalance(t, n1, "rebalance/status", ops.None{}).ETASeconds)
	harness.Rebalance(t, n1, "rebalance/limit", ops.RebalanceLimitRequest{})
	awaitIdle(t, n1, "v4 has a quarter", func(shards map[string]int) bool { return shards["v4"] >= 15 && shards["v4"] <= 21 })

	// Simulate a smaller disk with a large volume.reserve, which the planner treats like space that
	// other files use.
	var disk syscall.Statfs_t
	require.NoError(t, syscall.Statfs(v4.Data, &disk))
	require.NoError(t, v4.Stop())
	v4.Set("--volume.reserve", fmt.Sprint(disk.Bavail*uint64(disk.Bsize)/2))
	v4.Run()
	rest := awaitIdle(t, n1, "v4 has a seventh", func(shards map[string]int) bool { return shards["v4"] >= 8 && shards["v4"] <= 13 })

	awaitWrites(t, x, 100)
	x.end()
	x.logStats()
	require.InDelta(t, rest["v4"], harness.VolumesByNode(t, n1)["v4"].Shards, 1)
	x.verify(n2)
}

// TestSlowVolumeIsAvoided runs testSlowVolume with a volume whose network link to the coordinator
// becomes slow.
func TestSlowVolumeIsAvoided(t *testing.T) {
	t.Parallel()
	testSlowVolume(t, false, func(f *harness.Fleet) { f.Net.Between("c1", "v4", harness.Fault{Delay: 150 * time.Millisecond}) })
}

// TestSlowDiskIsAvoided runs testSlowVolume with a volume whose disk becomes slow.
func TestSlowDiskIsAvoided(t *testing.T) {
	t.Parallel()
	testSlowVolume(t, true, func(f *harness.Fleet) {
		f.Nodes["v4"].SetDisk("volume", "changes", 200*time.Millisecond, 250*time.Millisecond)
	})
}

// testSlowVolume calls slowDown to slow down the volume v4. The status must report that volume, and
// reads must avoid it. It must give up shards only if rebalance.load is set. No request may fail.
func testSlowVolume(t *testing.T, faults bool, slowDown func(*harness.Fleet)) {
	f := harness.StartFleet(t, harness.Plan{Coordinators: 1, Volumes: 4, Gateways: 1, Faults: faults, Args: []string{
		"--shards", "96", "--rebalance.delay", "2s", "--rebalance.slow-window", "2s", "--rebalance.load-window", "2s",
	}})
	c1, g1, v4 := f.Nodes["c1"], f.Nodes["g1"], f.Nodes["v4"]
	bucket := g1.Bucket(t)
	x := startTraffic(t, bucket, true, g1)
	awaitWrites(t, x, 50)
	even := shardCounts(harness.VolumesByNode(t, g1))
	require.InDeltaSlice(t, []int{72, 72, 72, 72}, slices.Collect(maps.Values(even)), 1)
	slowDown(f)
	awaitOutput(t, g1, "status", "volume 4 on v4 is slow", "up,slow", "with rebalance.load, it would give up shards")
	harness.AwaitMetric(t, c1, `minikv_rebalance_volume_slow{volume="4"}`, 1)
	x.end()
	harness.Eventually(t, time.Minute, "reads avoid it", func() error {
		const reads = `minikv_volume_reads_total{volume="4"}`
		before := harness.Metric(t, v4, reads)
		x.verify(g1)
		if n := harness.Metric(t, v4, reads) - before; n > 0 {
			return fmt.Errorf("%v reads", n)
		}
		return nil
	})
	require.Equal(t, even, shardCounts(harness.VolumesByNode(t, g1)))

	// Remove the delay before the restart, because a new leader would take a delay that is present
	// from the start for network distance.
	f.Net.Heal()
	require.NoError(t, c1.Stop())
	c1.Set("--rebalance.load=true")
	c1.Run()
	g1.WaitReady()
	x = startTraffic(t, bucket, true, g1)
	awaitWrites(t, x, 50)
	slowDown(f)
	awaitOutput(t, g1, "status", "of its share of the data, because it was overloaded")
	harness.AwaitVolumes(t, g1, "v4 gives up shards", func(all map[string]ops.NodeVolume) bool { return all["v4"].Shards <= even["v4"]-3 })
	x.end()
	x.logStats()
	x.verify(g1)
}
