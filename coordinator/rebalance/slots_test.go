package rebalance

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// volumesOnNodes returns equal volumes, of which disks[i] are on node i.
func volumesOnNodes(disks ...int) (rows []*metapb.VolumeRow) {
	for node, n := range disks {
		for range n {
			rows = append(rows, &metapb.VolumeRow{
				Number: uint32(len(rows) + 1), Node: fmt.Sprint("n", node), Capacity: 1000 * gib, Format: object.VolumeFormatPieces,
			})
		}
	}
	return rows
}

// codedLayout returns a layout with an erasure-coded pool that is cut down to its first groups,
// which keeps plans small.
func codedLayout(code object.Code, groups int, rows []*metapb.VolumeRow) *metapb.Layout {
	l := layoutOf(uint32(groups), 3, rows...)
	EvenOut(l)
	l.Pools = append(l.Pools, &metapb.PoolRow{Pool: uint32(code), Shards: object.Groups, Replication: 1})
	n := code.Pieces()
	for i, v := range PlaceSlots(rows, code)[:groups*n] {
		l.Slots = append(l.Slots, &metapb.ShardRow{Shard: code.Shard(uint32(i/n), i%n), Epoch: 1, Members: []uint32{v}})
	}
	return l
}

// perNode counts the slots of a group by node, and requires that no volume has two.
func perNode(t require.TestingT, l *metapb.Layout, shard uint32) map[string]int {
	nodes, seen := map[string]int{}, map[uint32]bool{}
	for _, row := range layout.Group(l, shard) {
		require.Len(t, row.Members, 1)
		require.False(t, seen[row.Members[0]], "a volume has two slots of a group")
		seen[row.Members[0]] = true
		nodes[l.Volumes[row.Members[0]-1].Node]++
	}
	return nodes
}

// settleSlots plans and applies moves until none is left, and returns the bytes copied. It checks
// that no move gives a node more than m slots of a group, unless the move evens out the group or
// replaces a removed volume.
func settleSlots(t require.TestingT, f *facts) (bytes int64) {
	l := f.layout
	for moved := 0; ; {
		p := f.plan(true)
		if len(p.moves) == 0 {
			return bytes
		}
		busy := map[uint32]bool{}
		for _, m := range p.ready() {
			require.False(t, busy[layout.GroupOf(m.Shard)], "two slots of a group move at once")
			busy[layout.GroupOf(m.Shard)] = true
		}
		for _, m := range p.moves {
			carryOut(l, []Move{m})
			bytes += m.Bytes
			if !layout.IsSlot(m.Shard) {
				continue
			}
			from, to, after := l.Volumes[m.Leaving[0]-1], l.Volumes[m.Joining[0]-1], perNode(t, l, m.Shard)
			require.True(t, meta.TakesSlots(to))
			if from.Node != to.Node && from.State != meta.VolumeRemoved {
				require.LessOrEqual(t, after[to.Node], max(codeOf(m.Shard).Parity(), after[from.Node]))
			}
		}
		moved += len(p.moves)
		require.LessOrEqual(t, moved, 3*(len(l.Slots)+3*len(l.Shards)), "the moves do not end")
	}
}

func TestNewPoolsAreBalancedAcrossNodes(t *testing.T) {
	for _, c := range []struct {
		code  string
		disks []int
		nodes int // the number of nodes whose loss the pool survives
	}{{"2+2", []int{5}, 0}, {"4+2", []int{3, 3, 3}, 1}, {"6+2", []int{3, 3, 3, 3}, 1}, {"4+2", []int{2, 2, 2, 2, 2, 2}, 2}, {"4+2", []int{3, 3, 3, 1}, 1}} {
		code, err := object.ParseCode(c.code)
		require.NoError(t, err)
		l := codedLayout(code, object.Groups, volumesOnNodes(c.disks...))
		require.Equal(t, layout.Survival{Volumes: 2, Nodes: c.nodes, Zones: c.nodes}, layout.HealthOf(l, uint32(code), nil, nil).Survival, c)
		held := map[uint32]int{}
		for _, row := range l.Slots {
			held[row.Members[0]]++
		}
		counts := slices.Collect(maps.Values(held))
		require.LessOrEqual(t, slices.Max(counts)-slices.Min(counts), 2, c)
		_, first := new(trigger).wait(0, 0, l, factsOf(l, everyVolumeUp).plan(true))
		require.Nil(t, first, "%v starts to rebalance", c)
	}
}

// TestSlotMovesTerminate checks, for random changes to the volumes, that the moves end (I28) and
// respect the limits on slots per volume and node. A slot stays on a volume that is draining, out
// or removed only if no other volume may take it.
func TestSlotMovesTerminate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		k := rapid.IntRange(2, 5).Draw(t, "k")
		code := object.Code(k<<4 | rapid.IntRange(1, 2).Draw(t, "m"))
		old := rapid.IntRange(code.Pieces(), 10).Draw(t, "volumes")
		rows, nodes := volumesOnNodes(old+rapid.IntRange(0, 3).Draw(t, "new")), rapid.IntRange(1, 6).Draw(t, "nodes")
		for _, r := range rows {
			r.Node, r.Capacity = fmt.Sprint("n", rapid.IntRange(1, nodes).Draw(t, "node")), rapid.Uint64Range(100, 400).Draw(t, "capacity")*gib
		}
		l := codedLayout(code, rapid.IntRange(1, 16).Draw(t, "groups"), rows[:old])
		l.Volumes = rows
		for i, r := range rows {
			switch kind := rapid.IntRange(0, 15).Draw(t, "kind"); {
			case kind > 12:
				r.State = uint32(kind - 12)
			case kind == 12:
				r.Weight = new(uint64(0))
			case kind == 11 && i >= old:
				r.Format = 0
			}
		}
		f := factsOf(l, everyVolumeUp)
		f.pieces = map[uint32]int64{}
		for g := range l.Shards {
			f.pieces[code.Shard(uint32(g), 0)] = rapid.Int64Range(0, gib).Draw(t, "size")
		}
		settleSlots(t, f)
		for _, row := range l.Slots {
			from, group := rows[row.Members[0]-1], layout.Group(l, row.Shard)
			for _, to := range rows {
				if from.State == meta.VolumeIn || !meta.TakesSlots(to) || slices.ContainsFunc(group, func(s *metapb.ShardRow) bool { return s.Members[0] == to.Number }) {
					continue
				}
				require.True(t, from.State != meta.VolumeRemoved && from.Node != to.Node && perNode(t, l, row.Shard)[to.Node] >= code.Parity(),
					"slot %x could move to volume %d", row.Shard, to.Number)
			}
		}
	})
}

// TestNewDiskGetsItsShareOfSlots checks that an added disk gets about its share of the slots for
// its size, and that little more than this share is copied.
func TestNewDiskGetsItsShareOfSlots(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		disks := rapid.SampledFrom([][]int{{7}, {9}, {3, 3, 3}, {2, 2, 2, 2}, {1, 1, 1, 1, 1, 1, 1}}).Draw(t, "disks")
		const code, groups = object.Code(4<<4 | 2), 64
		rows := volumesOnNodes(append(slices.Clone(disks), 1)...)
		added := rows[len(rows)-1]
		added.Capacity = rapid.Uint64Range(500, 1000).Draw(t, "capacity") * gib
		if len(disks) == 1 {
			added.Node = "n0"
		}
		l := codedLayout(code, groups, rows[:len(rows)-1])
		f := factsOf(l, everyVolumeUp)
		size := rapid.Int64Range(1, gib).Draw(t, "size")
		f.pieces = map[uint32]int64{}
		for g := range uint32(groups) {
			f.pieces[code.Shard(g, 0)] = size
		}
		settleSlots(t, f)
		l.Volumes = rows
		copied, held := settleSlots(t, f), 0
		for _, row := range l.Slots {
			if row.Members[0] == added.Number {
				held++
			}
		}
		share := float64(len(l.Slots)) * float64(added.Capacity) / float64(uint64(len(rows)-1)*1000*gib+added.Capacity)
		require.LessOrEqual(t, float64(copied), 1.1*share*float64(size))
		require.Greater(t, float64(held), 0.8*share)
	})
}

// TestPlanReportsWhySlotsCannotMove checks which drains Stranded rejects, and the causes that a
// plan reports for blocked rebuilds.
func TestPlanReportsWhySlotsCannotMove(t *testing.T) {
	const code = object.Code(4<<4 | 2)
	l := codedLayout(code, 16, volumesOnNodes(3, 3, 3))
	stranded, _ := Stranded(l, l.Volumes[:1])
	require.Zero(t, stranded)
	stranded, _ = Stranded(l, l.Volumes[:4])
	require.Equal(t, code, stranded)
	_, zones := Stranded(l, l.Volumes[:3])
	require.True(t, zones)

	for _, v := range l.Volumes[:3] {
		v.State = meta.VolumeOut
	}
	require.Equal(t, []Cause{causeZone}, causesOf(factsOf(l, everyVolumeUp).plan(false)))
	for _, v := range l.Volumes[:3] {
		v.State = meta.VolumeRemoved
	}
	require.Zero(t, factsOf(l, everyVolumeUp).plan(false).blocked)
	l.Volumes[3].State = meta.VolumeOut
	settleSlots(t, factsOf(l, everyVolumeUp))
	require.Equal(t, []Cause{causeSpare}, causesOf(factsOf(l, everyVolumeUp).plan(false)))
}
