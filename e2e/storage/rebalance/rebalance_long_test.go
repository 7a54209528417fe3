//go:build e2e && long

package rebalance

import (
	"math/rand/v2"
	"testing"
	"time"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestClusterMovesUnderKills repeatedly kills the leader and the sources and targets of moves with
// SIGKILL, while shards are rebalanced and drained. The moves must finish once all nodes run, and
// the drained volumes must delete their blobs after the horizon has passed. Each replica must have
// every acknowledged byte.
func TestClusterMovesUnderKills(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Args: []string{
		"--shards", "12", "--down-after", "3s", "--epoch.interval", "500ms", "--epoch.lag", "12", "--collect.interval", "1s",
	}})
	n1, n2, n3 := f.Nodes["n1"], f.Nodes["n2"], f.Nodes["n3"]
	x := startTraffic(t, n1.Bucket(t), false, n1, n2, n3)
	v4, v5 := f.Join("v4", "volume"), f.Join("v5", "volume")
	all := []*harness.Node{n1, n2, n3, v4, v5}
	harness.AwaitVolumes(t, n1, "5 volumes", func(all map[string]ops.NodeVolume) bool { return len(all) == 5 && all["v5"].Health == "up" })
	harness.Rebalance(t, n1, "rebalance/limit", ops.RebalanceLimitRequest{BytesPerSecond: 4 << 20})
	harness.Rebalance(t, n1, "rebalance/start", ops.None{})
	r := rand.New(rand.NewPCG(7, 7))
	kills := func(n int) {
		for range n {
			victim := all[r.IntN(len(all))]
			if r.IntN(3) == 0 {
				victim = leaderOf(t, f)
			}
			victim.Kill()
			harness.Pause(t.Context(), time.Duration(r.IntN(1500))*time.Millisecond)
			victim.Run()
		}
	}
	kills(*movesKills)
	changeNode(t, n3, "node/drain", "n1")
	kills(*movesKills / 2)
	changeNode(t, n3, "node/drain", "n2")
	kills(*movesKills / 2)
	t.Logf("after the kills: %+v", harness.Rebalance(t, n1, "rebalance/status", ops.None{}))
	harness.Rebalance(t, n1, "rebalance/limit", ops.RebalanceLimitRequest{})
	harness.AwaitVolumes(t, n3, "two nodes are empty", func(all map[string]ops.NodeVolume) bool {
		return all["n1"].Shards+all["n2"].Shards == 0 && all["n3"].Shards+all["v4"].Shards+all["v5"].Shards == 36
	})
	x.end()
	x.logStats()
	awaitRepaired(t, n1)
	harness.AwaitVolumes(t, n1, "those that left forget their blobs", func(all map[string]ops.NodeVolume) bool {
		return all["n1"].Blobs+all["n2"].Blobs == 0 && all["n1"].Kept+all["n2"].Kept == 0
	})
	verifyEachVolumeAlone(t, x, n1, n3, v4, v5)
}
