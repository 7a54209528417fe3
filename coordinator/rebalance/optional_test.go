package rebalance

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/proto/metapb"
)

const gib = 1 << 30

// drawCluster generates a random cluster whose volumes vary in size, weight, load and failure
// domain. Some volumes are new or draining, and their disks may hold other files.
func drawCluster(t *rapid.T) *facts {
	replication := rapid.IntRange(1, 3).Draw(t, "replication")
	old, zones := rapid.IntRange(replication, 9).Draw(t, "volumes"), rapid.IntRange(0, 4).Draw(t, "zones")
	var rows []*metapb.VolumeRow
	for n := range old + rapid.IntRange(0, 3).Draw(t, "new") {
		node := rapid.IntRange(1, 12).Draw(t, "node")
		r := &metapb.VolumeRow{Number: uint32(n + 1), Node: fmt.Sprint("n", node), Capacity: rapid.Uint64Range(100, 400).Draw(t, "capacity") * gib}
		if zones > 0 {
			r.Zone = fmt.Sprint("z", node%zones)
		}
		rows = append(rows, r)
	}
	l := layoutOf(rapid.Uint32Range(1, 64).Draw(t, "shards"), uint32(replication), rows[:old]...)
	l.Volumes = rows
	f := factsOf(l, everyVolumeUp)
	mean := rapid.Int64Range(0, 100).Draw(t, "GiB of each volume") * gib * int64(old) / int64(replication*len(l.Shards))
	for range l.Shards {
		f.sizes = append(f.sizes, mean*rapid.Int64Range(50, 150).Draw(t, "size")/100)
	}
	for _, r := range rows {
		switch rapid.IntRange(0, 12).Draw(t, "kind") {
		case 9:
			r.State = meta.VolumeDraining
		case 10:
			r.Weight = new(rapid.Uint64Range(0, 2).Draw(t, "weight") * 100 * gib)
		case 11:
			r.LoadSteps = rapid.Uint32Range(1, meta.LoadStepsMax).Draw(t, "steps")
		}
		d := liveness.Disk{Size: int64(r.Capacity), Reserve: int64(r.Capacity) / 100 * 3}
		for _, row := range l.Shards {
			if slices.Contains(row.Members, r.Number) {
				d.Used += f.sizes[row.Shard]
			}
		}
		d.Free = max(0, d.Size-d.Used-rapid.Int64Range(0, 60).Draw(t, "other files")*gib)
		f.volumes[r.Number] = condition{disk: d, slow: rapid.IntRange(0, 12).Draw(t, "slow") == 12}
	}
	return f
}

// carryOutOnDisks applies the moves that the Mover would start immediately, and returns them. The
// targets' disks fill up, and the sources free no space.
func carryOutOnDisks(t require.TestingT, f *facts) []Move {
	moves := f.plan(true).ready()
	moves = moves[:min(len(moves), movesMaxDefault)]
	for _, m := range moves {
		p := newPlanner(f)
		before := p.members[m.Shard]
		for _, v := range m.Joining {
			c := f.volumes[v]
			c.disk.Used, c.disk.Free = c.disk.Used+f.size(m.Shard), c.disk.Free-f.size(m.Shard)
			require.LessOrEqual(t, c.disk.Fill(), 0.9, "a move fills volume %d", v)
			f.volumes[v] = c
		}
		if !m.Reason.required() && m.Reason.Kind != ReasonWeight {
			require.GreaterOrEqual(t, diversity(replaced(before, p.lookup(m.Joining), p.lookup(m.Leaving))), diversity(before))
			require.False(t, f.volumes[m.Joining[0]].slow, "a slow volume gets a shard")
		}
		require.NotEmpty(t, m.Reason.Detail)
		carryOut(f.layout, []Move{m})
	}
	return moves
}

// TestRebalancingTerminates checks, for random clusters, that the moves end, and respect the
// failure domains and the fill limit of 90 %. Afterward, no single move would make two volumes much
// more even.
func TestRebalancingTerminates(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := drawCluster(t)
		require.Equal(t, f.plan(true).moves, f.plan(true).moves, "it is deterministic")
		for moved, last := 0, 1; last > 0; moved += last {
			last = len(carryOutOnDisks(t, f))
			require.LessOrEqual(t, moved, 3*len(f.layout.Shards)*int(f.layout.Pools[0].Replication), "the moves do not end")
		}
		p := newPlanner(f)
		for shard, members := range p.members {
			if slices.ContainsFunc(members, notIn) {
				continue
			}
			for _, from := range members {
				for _, to := range p.plan.volumes {
					next := replaced(members, []*volume{to}, []*volume{from})
					if from.room == 0 || to.slow || !p.accepts(to, uint32(shard), from) || diversity(next) < diversity(members) {
						continue
					}
					w := p.weightOf(uint32(shard))
					require.False(t, to.fill(w) < from.fill(-w) && to.fill(0) < 0.96*from.fill(0), "shard %d should move", shard)
				}
			}
		}
	})
}

func equalVolumes(n, zones int) (rows []*metapb.VolumeRow) {
	for i := range n {
		rows = append(rows, &metapb.VolumeRow{Number: uint32(i + 1), Node: fmt.Sprint("n", i+1), Capacity: 1000 * gib})
		if zones > 0 {
			rows[i].Zone = fmt.Sprint("z", i%zones)
		}
	}
	return rows
}

// TestNewClustersAreEven checks that EvenOut balances a new shard table. Placement by hashing alone
// leaves these volumes uneven.
func TestNewClustersAreEven(t *testing.T) {
	l := layoutOf(256, 3, equalVolumes(12, 3)...)
	EvenOut(l)
	for _, v := range l.Volumes {
		n, _ := countShards(l, v.Number)
		require.InDelta(t, 64, n, 1)
	}
	require.Empty(t, Plan(l, true, everyVolumeUp))
}

// TestNewVolumeGetsItsShare checks that a new volume gets its share of the shards, that little more
// than this share moves, and that a later drift of the shard sizes starts no rebalancing.
func TestNewVolumeGetsItsShare(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(3, 16).Draw(t, "volumes")
		rows := equalVolumes(n+1, 0)
		rows[n].Capacity = rapid.Uint64Range(500, 1000).Draw(t, "capacity") * gib
		l := layoutOf(256, 3, rows[:n]...)
		EvenOut(l)
		l.Volumes = rows
		f := factsOf(l, everyVolumeUp)
		f.sizes = slices.Repeat([]int64{gib}, 256)
		preview := f.plan(true).moves
		for len(f.plan(true).moves) > 0 {
			carryOut(l, f.plan(true).ready())
		}
		share := 768 * float64(rows[n].Capacity) / float64(uint64(n)*1000*gib+rows[n].Capacity)
		got, _ := countShards(l, uint32(n+1))
		require.InEpsilon(t, share, got, 0.06)
		require.LessOrEqual(t, float64(len(preview)), 1.1*share)

		for i := range f.sizes {
			f.sizes[i] = int64(float64(gib) * rapid.Float64Range(0.98, 1.02).Draw(t, "drift"))
		}
		_, first := new(trigger).wait(0, time.Minute, l, f.plan(true))
		require.Nil(t, first)
	})
}

// TestFewShardsDoNotFlap checks that small differences in free space cause no moves between volumes
// that differ by one shard. The shard could otherwise move back and forth.
func TestFewShardsDoNotFlap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := layoutOf(rapid.Uint32Range(1, 24).Draw(t, "shards"), 3, equalVolumes(rapid.IntRange(4, 7).Draw(t, "volumes"), 0)...)
		EvenOut(l)
		f := factsOf(l, everyVolumeUp)
		for _, v := range l.Volumes {
			f.volumes[v.Number] = condition{disk: liveness.Disk{Size: 1000 * gib, Free: rapid.Int64Range(990, 1000).Draw(t, "free") * gib}}
		}
		require.Empty(t, f.plan(true).moves)
	})
}

// TestRoomAccountsForOtherFilesAndLoad checks that other files on the disk and load steps reduce a
// volume's share of the data, whatever the unit of its weight.
func TestRoomAccountsForOtherFilesAndLoad(t *testing.T) {
	half := liveness.Disk{Size: 1000, Used: 100, Free: 430, Reserve: 30}
	for _, c := range []struct {
		weight *uint64
		steps  uint32
		want   float64
	}{{nil, 0, 500}, {nil, 2, 400}, {new(uint64(2)), 0, 2}, {new(uint64(800)), 0, 500}, {new(uint64(4000)), 0, 2000}, {new(uint64(0)), 0, 0}} {
		require.InDelta(t, c.want, roomOf(&metapb.VolumeRow{Capacity: 1000, Weight: c.weight, LoadSteps: c.steps}, half), 1e-9)
	}
}

// TestPlanReportsWhyMovesAreBlocked checks that a plan names the cause that blocks its moves, and
// that a blocked rebalancing does not count as finished.
func TestPlanReportsWhyMovesAreBlocked(t *testing.T) {
	fresh := func() *facts {
		l := layoutOf(8, 3, equalVolumes(3, 0)...)
		l.Volumes = equalVolumes(4, 0)
		return factsOf(l, everyVolumeUp)
	}
	blocked := func(f *facts, even bool, cause Cause) {
		t.Helper()
		p := f.plan(even)
		require.Empty(t, p.moves)
		require.Positive(t, p.blocked)
		require.Equal(t, []Cause{cause}, causesOf(p))
		require.Equal(t, even, p.unfinished)
	}
	f := fresh()
	f.volumes[1] = condition{down: true}
	blocked(f, true, causeDown)

	f = fresh()
	f.layout.Volumes[0].State = meta.VolumeDraining
	f.volumes[4] = condition{disk: liveness.Disk{Size: 100 * gib, Free: 9 * gib}}
	blocked(f, false, causeFull)

	f.layout.Volumes[0].State = meta.VolumeOut
	f.volumes[4] = condition{disk: liveness.Disk{Size: 100 * gib, Free: 2 * gib, Reserve: 3 * gib, Full: true}}
	blocked(f, false, causeNoSpace)

	f = fresh()
	f.missing = missingByShard{}
	for shard := range uint32(8) {
		f.missing[shard] = map[uint32]uint64{1: 1, 2: 1}
	}
	blocked(f, true, causeMissing)
	require.Contains(t, f.plan(true).blocks[0].Detail, "minikv undo purge", "soft delete may keep blobs that no repair brings back")

	// A volume that lacks blobs must be able to give away shards, because it may lack them for being
	// full.
	for shard := range uint32(8) {
		delete(f.missing[shard], 2)
	}
	require.Equal(t, []uint32{1}, f.plan(true).moves[0].Leaving)
}
