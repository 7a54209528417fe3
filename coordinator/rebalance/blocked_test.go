package rebalance

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"minikv/coordinator/liveness"
	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// TestFailingMovesDoNotBlockOthers checks that healthy moves finish although more moves fail than
// may run concurrently. The failing moves are reported with their cause, canceled, and retried.
func TestFailingMovesDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards, failing = 24, 12
		w := newWorld(t, shards, 3, 4)
		ids := putMany(w, 300)
		damage := func(bad bool) {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, id := range ids {
				for v := uint32(1); v <= 3 && id.Shard(shards) < failing; v++ {
					w.volumes[v].bad[id] = bad
				}
			}
		}
		damage(true)
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		core, logs := observer.New(zap.WarnLevel)
		m := New(w, w, Config{Up: w.up, Log: zap.New(core)})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() { m.Run(ctx) })
		defer wg.Wait()
		defer cancel()

		for _, step := range []struct {
			after    time.Duration
			inLayout int
		}{{30 * time.Second, failing}, {time.Minute, 0}} {
			time.Sleep(step.after)
			left, moving := countShards(w.layout(), 1)
			require.Equal(t, failing, left)
			require.Equal(t, step.inLayout, moving)
			p := m.ProgressOf(w.layout())
			require.Equal(t, [3]int{0, 0, failing}, [3]int{p.Moving, p.Planned, p.Blocked})
			require.Zero(t, p.ETA)
			require.Len(t, p.Blocks, 1)
			require.Equal(t, CauseError, p.Blocks[0].Kind)
			require.Contains(t, fmt.Sprint(p.Notes), "nowhere")
		}
		require.Equal(t, 1, logs.FilterMessage("shard moves are blocked").Len())

		damage(false)
		time.Sleep(retryCanceled)
		left, _ := countShards(w.layout(), 1)
		require.Zero(t, left)
		require.Zero(t, m.Progress().Blocked)
		w.requireReplicated(ids...)
	})
}

// TestStuckDrainIsCanceledForRebuild checks that a drain and a rebuild both finish if a member that
// was to stay is lost while the drain waits for its repair.
func TestStuckDrainIsCanceledForRebuild(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 5)
		ids := append(putMany(w, 20), w.put("without 2", 2))
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		p := runMover(w, 20*time.Second).Progress()
		require.Len(t, p.Blocks, 1)
		require.Equal(t, CauseRepair, p.Blocks[0].Kind)

		w.volumes[2].down = true
		w.setState(2, meta.VolumeIn, meta.VolumeOut)
		runMover(w, cancelAfter+15*time.Second)
		require.Equal(t, []uint32{3, 4, 5}, w.layout().Shards[0].Members)
		w.requireReplicated(ids...)
	})
}

// TestRebuildsUseTheSpaceDownToTheReserve checks that rebuilds and moves off a replaced disk may
// fill their target beyond 90 %. While they need that space, the target is claimed, so that it gets
// no new objects.
func TestRebuildsUseTheSpaceDownToTheReserve(t *testing.T) {
	for _, state := range []uint32{meta.VolumeOut, meta.VolumeDraining} {
		l := layoutOf(8, 3, equalVolumes(3, 0)...)
		l.Volumes = equalVolumes(4, 0)
		l.Volumes[0].State = state
		f := factsOf(l, everyVolumeUp)
		f.sizes = []int64{12 * gib, 12 * gib, 12 * gib, 12 * gib, 12 * gib, 12 * gib, 12 * gib, 12 * gib}
		f.volumes[1] = condition{replaced: state == meta.VolumeDraining}
		m := New(nil, nil, Config{})
		for _, x := range []struct {
			free    int64
			moves   int
			claimed []uint32
		}{{112 * gib, 8, nil}, {99 * gib, 8, []uint32{4}}, {112 * gib, 8, []uint32{4}}, {150 * gib, 8, nil}, {90 * gib, 7, []uint32{4}}} {
			f.volumes[4] = condition{disk: liveness.Disk{Size: 200 * gib, Free: x.free, Reserve: 3 * gib}}
			m.recordPlan(f.plan(false), nil)
			p := m.Progress()
			require.Equal(t, [2]int{x.moves, 8 - x.moves}, [2]int{p.Rebuilds, p.Blocked})
			require.Equal(t, x.claimed, m.Claimed())
			if p.Blocked > 0 {
				require.Equal(t, []Block{{causeNoSpace, 1, 1}}, p.Blocks)
			}
		}
	}
}

// TestTooLittleSpaceForRebuildIsReported checks that operators are warned, before any disk fails,
// if the other disks lack the space for a rebuild.
func TestTooLittleSpaceForRebuildIsReported(t *testing.T) {
	f := factsOf(layoutOf(4, 3, equalVolumes(4, 0)...), everyVolumeUp)
	f.sizes = []int64{25 * gib, 25 * gib, 25 * gib, 25 * gib}
	for free, warns := range map[int64]bool{40 * gib: false, 20 * gib: true} {
		for v := range f.volumes {
			f.volumes[v] = condition{disk: liveness.Disk{Size: 100 * gib, Free: free}}
		}
		require.Equal(t, warns, f.plan(false).spareNote() != "")
	}
}

// TestEstimatesCountMoves checks that the percentage and the ETA count moves as well as bytes,
// because shards may be small or not measured yet.
func TestEstimatesCountMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(nil, nil, Config{})
		m.recordCopied(0, 1) // This old activity must not affect the estimates.
		m.work.add(time.Now(), 1)
		time.Sleep(time.Hour)
		m.recordPlan(&plan{moves: make([]Move, 300)}, &metapb.RebalanceRow{})
		for range 10 { // Finish ten moves per second, each with one small blob.
			time.Sleep(time.Second)
			for range 10 {
				m.recordCopied(0, 100)
				m.recordOutcome(t.Context(), &job{row: &metapb.ShardRow{}, at: position{bytes: 100, after: object.BlobID{1}}}, nil)
			}
		}
		p := m.Progress()
		require.InDelta(t, 25, p.Percent, 1)
		require.InDelta(t, 30, p.ETA.Seconds(), 3)
	})
}
