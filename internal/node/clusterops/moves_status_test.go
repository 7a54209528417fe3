package clusterops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/coordinator/rebalance"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// A rebuild is blocked for lack of a target, while a node that was removed by force is running
// again. The remedy is to add that node's volume.
func TestBlockedRebuildPointsToARemovedVolumeThatRuns(t *testing.T) {
	l := &metapb.Layout{
		Volumes: []*metapb.VolumeRow{{Number: 3, State: meta.VolumeRemoved}},
		Shards:  []*metapb.ShardRow{{Members: []uint32{3}}},
	}
	for up, remedy := range map[bool]string{false: "", true: "minikv node add 3"} {
		r := new(report)
		judgeMoves(&ops.StatusAnswer{
			Replicas:  3,
			Volumes:   []ops.StatusVolume{{Number: 3, Node: "n3", Up: up, Shards: 1}},
			Rebalance: &ops.RebalanceAnswer{Blocks: []ops.RebalanceBlock{{Cause: rebalance.CauseNoTarget, Moves: 1, Rebuilds: 1}}},
		}, l, r)
		require.Len(t, r.problems, 1)
		require.Equal(t, remedy, r.problems[0].Remedy)
	}
}

// Volume 1 was declared lost during a network partition and has come back, while volume 2 is really
// gone.
func TestBlockedRebuildPointsToALostVolumeThatRuns(t *testing.T) {
	l := &metapb.Layout{
		Volumes: []*metapb.VolumeRow{{Number: 1, State: meta.VolumeOut}, {Number: 2, State: meta.VolumeOut}},
		Shards:  []*metapb.ShardRow{{Members: []uint32{1, 2}}},
	}
	r := new(report)
	judgeMoves(&ops.StatusAnswer{
		Replicas:  2,
		Volumes:   []ops.StatusVolume{{Number: 1, Node: "n1", Up: true, Shards: 1}, {Number: 2, Node: "n2", Shards: 1}},
		Rebalance: &ops.RebalanceAnswer{Blocks: []ops.RebalanceBlock{{Cause: rebalance.CauseNoTarget, Moves: 1, Rebuilds: 1}}},
	}, l, r)
	require.Len(t, r.problems, 1)
	require.Equal(t, "minikv node add 1", r.problems[0].Remedy)
}

// No rebalancing moves a replica to a zone that a lowered factor has given up.
func TestShardsInOneZoneWaitForALoweredFactorToBeRaised(t *testing.T) {
	l := &metapb.Layout{
		Volumes: []*metapb.VolumeRow{{Number: 1, Node: "n1", Zone: "a"}, {Number: 2, Node: "n2", Zone: "a"}, {Number: 3, Node: "n3", Zone: "b"}},
		Shards:  []*metapb.ShardRow{{Members: []uint32{1, 2}}},
	}
	for _, v := range l.Volumes {
		v.State = meta.VolumeIn
	}
	for loweredFrom, step := range map[uint32]string{0: "wait for the rebalancing", 4: "raise the replication factor again"} {
		r := new(report)
		judgeConfinedShards(&ops.StatusAnswer{LoweredFrom: loweredFrom}, l, r)
		require.Len(t, r.problems, 1)
		require.Equal(t, []ops.Step{{Text: step}}, r.problems[0].Steps)
	}
}
