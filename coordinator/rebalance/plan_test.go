package rebalance

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"minikv/coordinator/meta"
	"minikv/coordinator/placement"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

func everyVolumeUp(uint32) bool { return true }

// layoutOf returns a layout whose shards are placed on the volumes by hashing, without EvenOut.
func layoutOf(shards, replication uint32, rows ...*metapb.VolumeRow) *metapb.Layout {
	l := &metapb.Layout{
		Cluster: &metapb.ClusterRow{Id: []byte{1}, Epoch: 1}, Rebalance: &metapb.RebalanceRow{},
		Pools: []*metapb.PoolRow{{Shards: shards, Replication: replication, BlobSize: 1 << 20}}, Volumes: rows,
	}
	var volumes []placement.Volume
	for _, r := range rows {
		volumes = append(volumes, VolumeOf(r))
	}
	for i, members := range placement.Table(shards, replication, volumes) {
		slices.Sort(members)
		l.Shards = append(l.Shards, &metapb.ShardRow{Shard: uint32(i), Epoch: 1, Members: members})
	}
	return l
}

// carryOut applies moves to a layout, with the effect of a join followed by a flip.
func carryOut(l *metapb.Layout, moves []Move) {
	for _, m := range moves {
		row := layout.Shard(l, m.Shard)
		row.Members = slices.DeleteFunc(append(row.Members, m.Joining...), func(v uint32) bool { return slices.Contains(m.Leaving, v) })
		slices.Sort(row.Members)
		row.Epoch += 2
	}
}

// settle plans and applies moves until none is left, and returns their number. It calls check with
// the row of each shard that has moved.
func settle(t require.TestingT, l *metapb.Layout, spread bool, check func(row *metapb.ShardRow)) (moved int) {
	for range 100 {
		moves := Plan(l, spread, everyVolumeUp)
		require.Equal(t, moves, Plan(proto.CloneOf(l), spread, everyVolumeUp), "it is deterministic")
		if len(moves) == 0 {
			return moved
		}
		moved += len(moves)
		carryOut(l, moves)
		for _, m := range moves {
			check(l.Shards[m.Shard])
		}
	}
	require.Fail(t, "the plan does not end")
	return 0
}

// TestPlansTerminateWithValidLayout checks, for random topologies, that planning ends with all
// replicas on volumes in the state VolumeIn. With spread, the replicas of a shard end up on
// different nodes if there are enough. Without it, no replica moves unnecessarily.
func TestPlansTerminateWithValidLayout(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		replication := uint32(rapid.IntRange(1, 3).Draw(t, "replication"))
		shards := uint32(rapid.IntRange(1, 40).Draw(t, "shards"))
		row := func(n int) *metapb.VolumeRow {
			r := &metapb.VolumeRow{Number: uint32(n), Capacity: uint64(rapid.IntRange(1, 5).Draw(t, "capacity")) << 30}
			r.Node = fmt.Sprint("n", rapid.IntRange(1, 9).Draw(t, "node"))
			r.Zone = fmt.Sprint("z", r.Node[1]%3)
			return r
		}
		var rows []*metapb.VolumeRow
		old := rapid.IntRange(int(replication), 8).Draw(t, "volumes")
		for n := range old {
			rows = append(rows, row(n+1))
		}
		l := layoutOf(shards, replication, rows...)
		before := proto.CloneOf(l)
		for n := range rapid.IntRange(0, 4).Draw(t, "new") {
			l.Volumes = append(l.Volumes, row(old+n+1))
		}
		for range rapid.IntRange(0, len(l.Volumes)-int(replication)).Draw(t, "go") {
			l.Volumes[rapid.IntRange(0, len(l.Volumes)-1).Draw(t, "gone")].State = uint32(rapid.IntRange(1, 3).Draw(t, "state"))
		}
		spread := rapid.Bool().Draw(t, "spread")
		byNumber := map[uint32]*metapb.VolumeRow{}
		nodes := map[string]bool{}
		for _, r := range l.Volumes {
			byNumber[r.Number] = r
			if r.State == meta.VolumeIn {
				nodes[r.Node] = true
			}
		}
		moved := settle(t, l, spread, func(row *metapb.ShardRow) {
			require.Len(t, row.Members, int(replication))
			seen := map[uint32]bool{}
			for _, v := range row.Members {
				require.False(t, seen[v], "twice")
				seen[v] = true
			}
		})
		least := 0
		for i, row := range l.Shards {
			used := map[string]bool{}
			for _, v := range row.Members {
				require.EqualValues(t, meta.VolumeIn, byNumber[v].State)
				used[byNumber[v].Node] = true
			}
			if len(nodes) >= int(replication) && spread {
				require.Len(t, used, int(replication), "two replicas on one node")
			}
			for _, v := range before.Shards[i].Members {
				if byNumber[v].State != meta.VolumeIn || spread && !slices.Contains(row.Members, v) {
					least++
				}
			}
		}
		if !spread {
			require.Equal(t, least, moved, "only what had to")
		}
		require.GreaterOrEqual(t, moved, least)
	})
}

// TestPlanOmitsUnneededAndImpossibleMoves checks that a new volume gets no shards without spread,
// that nothing moves to a volume that is down, that a moving shard gets no second move, and that
// nothing moves if there are too few volumes.
func TestPlanOmitsUnneededAndImpossibleMoves(t *testing.T) {
	row := func(n uint32) *metapb.VolumeRow {
		return &metapb.VolumeRow{Number: n, Capacity: 1 << 30, Node: fmt.Sprint("n", n)}
	}
	l := layoutOf(64, 3, row(1), row(2), row(3))
	l.Volumes = append(l.Volumes, row(4), row(5))
	require.Empty(t, Plan(l, false, everyVolumeUp))
	moves := Plan(l, true, everyVolumeUp)
	require.NotEmpty(t, moves)
	require.Empty(t, Plan(l, true, func(v uint32) bool { return v < 4 }))
	for _, m := range Plan(l, true, func(v uint32) bool { return v != 5 }) {
		require.Equal(t, []uint32{4}, m.Joining)
	}
	moving := l.Shards[moves[0].Shard]
	moving.Joining, moving.Leaving = moves[0].Joining, moves[0].Leaving
	require.False(t, slices.ContainsFunc(Plan(l, true, everyVolumeUp), func(m Move) bool { return m.Shard == moving.Shard }))

	l = layoutOf(64, 3, row(1), row(2), row(3))
	l.Volumes[2].State = meta.VolumeOut
	require.Empty(t, Plan(l, true, everyVolumeUp), "there is nowhere to go")
}

// I38: a drain takes no shard out of a zone whose other volume is only restarting.
func TestDrainAwaitsTheSecondZone(t *testing.T) {
	var rows []*metapb.VolumeRow
	for i, zone := range "aaabb" {
		rows = append(rows, &metapb.VolumeRow{Number: uint32(i + 1), Capacity: 1 << 30, Node: fmt.Sprint("n", i), Zone: string(zone)})
	}
	l := layoutOf(1, 3, rows...)
	l.Shards[0].Members = []uint32{1, 2, 4}
	l.Volumes[3].State = meta.VolumeDraining
	allButLast := func(v uint32) bool { return v != 5 }
	require.Empty(t, Plan(l, false, allButLast))
	require.Equal(t, []uint32{5}, Plan(l, false, everyVolumeUp)[0].Joining)

	l.Volumes[4].State = meta.VolumeRemoved
	require.Equal(t, []uint32{3}, Plan(l, false, allButLast)[0].Joining)
}
