//go:build e2e

package rebalance

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestClusterWeights checks that volumes initially get shards in proportion to --volume-weight, and
// that after minikv node set-weight, a rebalance moves shards to match the new weights.
func TestClusterWeights(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{
		Coordinators: 1, Volumes: 3, Gateways: 1, Args: []string{"--shards", "48", "--replication", "1"},
		Change: func(name string, o *harness.Options) {
			switch name {
			case "v1", "v2":
				o.Args = append(o.Args, "--volume-weight", "1000")
			case "v3":
				o.Args = append(o.Args, "--volume-weight", "0")
			}
		},
	})
	g := f.Nodes["g1"]
	all := harness.VolumesByNode(t, g)
	require.Zero(t, all["v3"].Shards)
	require.Equal(t, 48, all["v1"].Shards+all["v2"].Shards)
	require.InDelta(t, 0.5, all["v1"].Weight, 1e-9)
	r := g.Ask(t, "node", "set-weight", "v3", "2000")
	require.Zero(t, r.Code, r.Err)
	require.Contains(t, r.Out, "50.0% (2000)")
	require.Equal(t, 2, g.Ask(t, "node", "set-weight", "v3", "heavy").Code)
	require.Zero(t, g.Ask(t, "node", "set-weight", "v1", "0").Code)
	r = g.Ask(t, "pool", "set-replication", "3")
	require.Equal(t, 1, r.Code)
	require.Contains(t, r.Err, "volume 1 on v1 has weight 0")
	before := all["v1"].Shards
	harness.Rebalance(t, g, "rebalance/start", ops.None{})
	harness.AwaitVolumes(t, g, "the shards are balanced", func(all map[string]ops.NodeVolume) bool {
		return all["v1"].Shards == 0 && all["v3"].Shards > all["v2"].Shards && harness.Rebalance(t, g, "rebalance/status", ops.None{}).State == "idle"
	})
	require.NotZero(t, before)
	require.NoError(t, f.Nodes["v3"].Stop())
	f.Nodes["v3"].Run()
	require.EqualValues(t, 2000, *harness.VolumesByNode(t, g)["v3"].WeightSet, "what it was told at its start was for the first time only")
	require.Contains(t, g.Ask(t, "node", "set-weight", "v1", "auto").Out, "100.0%")
}
