//go:build e2e

package rebalance

import (
	"testing"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestClusterMovesShardsWithOneReplica moves shards under load with a replication factor of 1.
// After such a move, the shard has no volume left that confirmed its earlier writes. Still, no
// request may fail.
func TestClusterMovesShardsWithOneReplica(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Args: []string{harness.StableLeader, "--shards", "24", "--replication", "1"}})
	n1, n2, n3 := f.Nodes["n1"], f.Nodes["n2"], f.Nodes["n3"]
	x := startTraffic(t, n1.Bucket(t), true, n1, n2, n3)
	for _, name := range []string{"n1", "n2"} {
		changeNode(t, n3, "node/drain", name)
		harness.AwaitVolumes(t, n1, name+" is empty", func(all map[string]ops.NodeVolume) bool { return all[name].Shards == 0 })
	}
	changeNode(t, n3, "node/add", "n1")
	harness.Rebalance(t, n1, "rebalance/start", ops.None{})
	harness.AwaitVolumes(t, n1, "the shards are balanced", func(all map[string]ops.NodeVolume) bool {
		return all["n1"].Shards > 0 && harness.Rebalance(t, n2, "rebalance/status", ops.None{}).State == "idle"
	})
	x.end()
	x.logStats()
	x.verify(n2)
}
