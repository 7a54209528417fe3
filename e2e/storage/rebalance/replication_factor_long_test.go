//go:build e2e && long

package rebalance

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// TestClusterReplicationChanges raises the replication factor from 1 to 3 under load, without a
// failed request. Each volume alone must then serve every object. It then lowers the factor to 2
// and kills the leader during that change. The surplus replicas must be deleted.
func TestClusterReplicationChanges(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 1, Args: []string{
		"--shards", "24", "--replication", "1", "--epoch.interval", "500ms", "--epoch.lag", "24", "--collect.interval", "500ms",
	}})
	g, v1, v2, v3 := f.Nodes["g1"], f.Nodes["v1"], f.Nodes["v2"], f.Nodes["v3"]
	x := startTraffic(t, g.Bucket(t), true, g)
	x.awaitTotal(60)
	r := g.Ask(t, "pool", "set-replication", "4")
	require.Equal(t, 1, r.Code)
	require.Contains(t, r.Err, "3 volumes are up and accept shards, but 4 replicas need as many")
	require.Equal(t, 2, g.Ask(t, "pool", "set-replication", "none").Code)

	r = g.Ask(t, "pool", "set-replication", "3", "--json")
	require.Zero(t, r.Code, r.Err)
	var a ops.PoolListAnswer
	require.NoError(t, json.Unmarshal([]byte(r.Out), &a))
	require.EqualValues(t, 3, a.Pools[0].Replication)
	harness.AwaitPool(t, g, "three replicas", harness.SteadyAt(3))
	x.end()
	x.logStats()
	awaitRepaired(t, g)
	require.Contains(t, g.Ask(t, "pool", "list").Out, "steady")
	verifyEachVolumeAlone(t, x, g, v1, v2, v3)
	held := uint64(0)
	for _, v := range harness.VolumesByNode(t, g) {
		held += v.Blobs
	}

	r = g.Ask(t, "pool", "set-replication", "2")
	require.Equal(t, 1, r.Code)
	require.Contains(t, r.Err, "--yes")
	harness.Rebalance(t, g, "rebalance/limit", ops.RebalanceLimitRequest{BytesPerSecond: 4 << 20})
	r = g.Ask(t, "pool", "set-replication", "2", "--yes")
	require.Zero(t, r.Code, r.Err)
	leader := f.Leader()
	leader.Kill()
	leader.Run()
	harness.Rebalance(t, g, "rebalance/limit", ops.RebalanceLimitRequest{})
	harness.AwaitPool(t, g, "two replicas", harness.SteadyAt(2))
	harness.AwaitPool(t, g, "what was let go is forgotten", func(p ops.Pool) bool { return p.Kept == 0 })
	harness.AwaitVolumes(t, g, "a third is gone", func(all map[string]ops.NodeVolume) bool {
		// These counts come from heartbeats, so they can be a second old.
		now := all["v1"].Blobs + all["v2"].Blobs + all["v3"].Blobs
		held = max(held, now)
		return all["v1"].Shards+all["v2"].Shards+all["v3"].Shards == 48 && now <= held*3/4
	})
	x.verify(g)
}

// TestClusterZones checks that with three zones of two volumes each, no shard has two replicas in
// one zone: initially, after a change of the replication factor, and after a drain. With two
// replicas, all objects must be readable while any one zone is down, and with three, while any two
// zones are down.
func TestClusterZones(t *testing.T) {
	t.Parallel()
	zone := func(name string) string { return "z" + string('a'+(name[1]-'1')%3) }
	f := harness.StartFleet(t, harness.Plan{
		Coordinators: 1, Volumes: 6, Gateways: 1, Args: []string{"--shards", "24", "--replication", "2"},
		Change: func(name string, o *harness.Options) {
			if name[0] == 'v' {
				o.Args = append(o.Args, "--zone", zone(name))
			}
		},
	})
	g := f.Nodes["g1"]
	bucket := g.Bucket(t)
	reads := &traffic{t: t, bucket: bucket}
	const keys = 72
	for i := range keys {
		require.NoError(t, harness.PutKey(t.Context(), g.AWS(harness.Retries), bucket, fmt.Sprint("k", i), harness.ForVolumes(fmt.Sprint("v", i))))
	}
	without := func(zones ...string) {
		t.Helper()
		var gone []*harness.Node
		for _, v := range f.Volumes() {
			if slices.Contains(zones, zone(v.Name)) {
				v.Kill()
				gone = append(gone, v)
			}
		}
		for i := range keys {
			// Retry, because the gateway may need a moment to reconnect to volumes that have just restarted.
			harness.Eventually(t, 2*time.Minute, "what is elsewhere", func() error {
				got, err := reads.get(g.AWS(s3test.NoRetries), fmt.Sprint("k", i))
				if err == nil && string(got) != string(harness.ForVolumes(fmt.Sprint("v", i))) {
					t.Fatalf("without %v: k%d is %q", zones, i, got)
				}
				return err
			})
		}
		var wg sync.WaitGroup
		for _, v := range gone {
			wg.Go(v.Run)
		}
		wg.Wait()
	}
	for _, z := range []string{"za", "zb", "zc"} {
		without(z)
	}
	r := g.Ask(t, "pool", "set-replication", "4")
	require.Zero(t, r.Code, r.Err)
	require.Contains(t, r.Err, "4 replicas are in 3 zones")
	require.Zero(t, g.Ask(t, "pool", "set-replication", "3", "--yes").Code)
	harness.AwaitPool(t, g, "three replicas", harness.SteadyAt(3))
	each := func() {
		t.Helper()
		for _, gone := range []string{"za zb", "zb zc", "za zc"} {
			without(strings.Fields(gone)...)
		}
	}
	each()
	changeNode(t, g, "node/drain", "v1")
	harness.AwaitVolumes(t, g, "v1 is empty", func(all map[string]ops.NodeVolume) bool { return all["v1"].Shards == 0 && all["v4"].Shards == 24 })
	each()
}
