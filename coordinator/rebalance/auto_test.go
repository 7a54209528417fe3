package rebalance

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
	"minikv/proto/volumepb"
)

// disks simulates the file systems of a world's volumes, of 1,000 GiB each.
type disks struct {
	mu      sync.Mutex
	free    map[uint32]uint64        // free GiB by volume; a disk without an entry is empty
	latency map[uint32]time.Duration // write latency by volume; the default is 1 ms
	loads   map[uint32]*volumepb.DiskLoad
	began   time.Time
}

func (d *disks) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *disks) report(row *metapb.VolumeRow) (*coordpb.NodeVolume, time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	free, ok := d.free[row.Number]
	if !ok {
		free = 1000
	}
	return &coordpb.NodeVolume{DiskTotal: 1000 * gib, DiskFree: free * gib, Reserve: new(uint64(0))}, time.Now()
}

func (d *disks) probe(_ context.Context, v uint32) (*volumepb.StatsReply, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	old, took := d.loads[v], int64(max(d.latency[v], time.Millisecond))
	d.loads[v] = &volumepb.DiskLoad{
		OpenNs: int64(time.Since(d.began)), BusyNs: old.GetBusyNs() + took, Writes: old.GetWrites() + 1, WriteNs: old.GetWriteNs() + took,
	}
	return &volumepb.StatsReply{Load: d.loads[v]}, nil
}

// timestampedWorld is a world that sets the current time in each command, as a leader does.
type timestampedWorld struct{ *world }

func (s timestampedWorld) Propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
	c.TimeMs = time.Now().UnixMilli()
	return s.world.Propose(ctx, c)
}

// newBalancedWorld returns a world of four volumes with 36 shards each, its disks, and its running
// Mover.
func newBalancedWorld(t *testing.T, policy Policy) (*world, *disks, *Mover) {
	w := newWorld(t, 48, 3, 4)
	for _, row := range w.layout().Volumes {
		w.do(&metapb.Command{Op: &metapb.Command_RegisterVolume{RegisterVolume: &metapb.RegisterVolume{Id: row.Id, Node: row.Node, Capacity: 1000 * gib}}})
	}
	w.do(&metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: meta.Level}}})
	d := &disks{free: map[uint32]uint64{}, latency: map[uint32]time.Duration{}, loads: map[uint32]*volumepb.DiskLoad{}, began: time.Now()}
	m := New(timestampedWorld{w}, w, Config{Up: allUp, Spread: true, Policy: policy, Report: d.report, Probe: d.probe})
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { m.Run(ctx) })
	t.Cleanup(func() { cancel(); wg.Wait() })
	time.Sleep(m.cfg.Policy.Delay/urgentDelayDivisor + 5*time.Second)
	require.Equal(t, 36, shardsOn(w, 4))
	return w, d, m
}

func shardsOn(w *world, v uint32) int {
	n, _ := countShards(w.layout(), v)
	return n
}

func notesOf(m *Mover) string { return strings.Join(m.Progress().Notes, "\n") }

// TestFullerVolumeGivesUpShards checks that shards move off a fuller volume, but only after the
// difference has lasted for Policy.Delay.
func TestFullerVolumeGivesUpShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d, m := newBalancedWorld(t, Policy{Delay: time.Minute})
		d.change(func() { d.free[2] = 700 })
		time.Sleep(50 * time.Second)
		require.Contains(t, notesOf(m), "volume 2 on n2 is fuller")
		d.change(func() { d.free[2] = 950 })
		time.Sleep(70 * time.Second)
		require.Equal(t, 36, shardsOn(w, 2))
		require.Empty(t, notesOf(m))

		d.change(func() { d.free[2] = 700 })
		time.Sleep(70 * time.Second)
		require.InDelta(t, 144*0.7/3.7, shardsOn(w, 2), 1)
		moved := m.Progress().Moved
		time.Sleep(3 * time.Minute)
		require.Equal(t, moved, m.Progress().Moved)
	})
}

// TestFullVolumeIsReleasedEarly checks that an almost full volume may drop the shards that have
// left it immediately, while other volumes keep theirs until the horizon passes.
func TestFullVolumeIsReleasedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d, _ := newBalancedWorld(t, Policy{})
		keeps := func(v uint32) bool {
			return slices.ContainsFunc(w.layout().Shards, func(row *metapb.ShardRow) bool { return slices.Contains(formerMembers(row), v) })
		}
		require.True(t, keeps(1))
		d.change(func() { d.free[1] = 90 })
		time.Sleep(40 * time.Second)
		require.Less(t, shardsOn(w, 1), 36)
		require.False(t, keeps(1))
		require.True(t, keeps(2))
	})
}

// TestMoveToFullDiskIsCanceled checks that a move to a full disk is canceled. It would otherwise
// count toward the limit of concurrent moves forever.
func TestMoveToFullDiskIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := newWorld(t, 4, 3, 4), &disks{free: map[uint32]uint64{4: 90}}
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		w.do(&metapb.Command{Op: &metapb.Command_JoinShard{JoinShard: &metapb.JoinShard{Epoch: 1, Joining: []uint32{4}, Leaving: []uint32{1}}}})
		m := New(w, w, Config{Up: allUp, Report: d.report})
		require.NoError(t, m.Step(t.Context()))
		require.Empty(t, w.layout().Shards[0].Joining)
		require.Contains(t, notesOf(m), "4 shard moves are blocked: they would fill a disk above 90 %")
	})
}

// TestSlowVolume checks that a volume is marked as slow after lagging for a slow window, stays
// marked for five more windows after it recovers, and keeps its shards.
func TestSlowVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d, m := newBalancedWorld(t, Policy{LoadWindow: 2 * time.Minute})
		slow := func(volumes ...uint32) {
			d.change(func() {
				clear(d.latency)
				for _, v := range volumes {
					d.latency[v] = 200 * time.Millisecond
				}
			})
		}
		slow(1, 2, 3, 4)
		time.Sleep(2 * time.Minute)
		require.Empty(t, m.Slow(), "none is slower than the others")
		slow(3)
		time.Sleep(30 * time.Second)
		require.Empty(t, m.Slow())
		time.Sleep(3 * time.Minute)
		require.Equal(t, []uint32{3}, m.Slow())
		require.Contains(t, notesOf(m), "volume 3 on n3 is slow")
		require.Contains(t, notesOf(m), "with rebalance.load, it would give up shards")
		require.Equal(t, 36, shardsOn(w, 3))
		slow()
		time.Sleep(4 * time.Minute)
		require.Equal(t, []uint32{3}, m.Slow())
		time.Sleep(2 * time.Minute)
		require.Empty(t, m.Slow())
	})
}

// TestOverloadedVolume checks that an overloaded volume loses its share of the data step by step,
// down to half, and regains a step after a quiet period.
func TestOverloadedVolume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const window = time.Second
		w, d, _ := newBalancedWorld(t, Policy{Delay: time.Second, SlowWindow: 6 * window, LoadWindow: window, Load: true})
		steps := func() int { return int(w.layout().Volumes[2].LoadSteps) }
		d.change(func() { d.latency[3], d.free[1] = 200*time.Millisecond, 190 })
		time.Sleep(20 * window)
		require.Zero(t, steps(), "a disk is 80 % full")
		d.change(func() { delete(d.free, 1) })
		time.Sleep(20 * window)
		require.Equal(t, 1, steps())
		time.Sleep(6 * stepWindows * window)
		require.Equal(t, meta.LoadStepsMax, steps())
		require.InDelta(t, 144*0.5/3.5, shardsOn(w, 3), 1)
		d.change(func() { clear(d.latency) })
		time.Sleep((quietWindows + 50) * window)
		require.Equal(t, meta.LoadStepsMax-1, steps())
		require.InDelta(t, 144*0.6/3.6, shardsOn(w, 3), 1)
	})
}

// TestBusyVolumeIsOverloaded checks that a very busy volume is overloaded although each of its
// operations is fast, and that a volume with a constant network delay is not slow.
func TestBusyVolumeIsOverloaded(t *testing.T) {
	all, policy := loads{}, Policy{SlowWindow: time.Minute, LoadWindow: time.Hour}
	for now := time.Second; now < 61*time.Minute; now += 5 * time.Second {
		busy := func(percent int64, took time.Duration) sample {
			ns := int64(now) / 100 * percent
			return sample{took, &volumepb.DiskLoad{OpenNs: int64(now), BusyNs: ns, ReadNs: ns, Reads: ns / 1e6}}
		}
		require.False(t, all[1] != nil && all[1].overloaded && now < time.Hour)
		all.round(now, map[uint32]sample{1: busy(90, 0), 2: busy(30, 0), 3: busy(30, 200*time.Millisecond)}, policy)
	}
	require.True(t, all[1].overloaded)
	require.False(t, all[1].slow || all[2].overloaded || all[3].slow)
}
