package rebalance

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/coordinator/redundancy"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// lowerInOutage lowers the factor as an operator does while only the given volumes respond.
func (w *world) lowerInOutage(to uint32, kept ...uint32) {
	w.record = redundancy.Record{LoweredFrom: w.layout().Pools[0].Replication, Kept: kept}
	w.setReplication(to)
}

func (w *world) goal(_ context.Context, l *metapb.Layout) (redundancy.Goal, error) {
	return redundancy.GoalOf(l, w.record, nil), nil
}

func (w *world) requireMembers(want ...uint32) {
	w.t.Helper()
	for _, row := range w.layout().Shards {
		require.Equal(w.t, want, row.Members)
	}
}

func (w *world) passHorizon() {
	for range 3 {
		w.do(&metapb.Command{Op: &metapb.Command_TickEpoch{TickEpoch: &metapb.TickEpoch{From: w.layout().Cluster.Epoch, HorizonLag: 1}}})
	}
}

// The failed volume is back before any shard has moved, and under another leader.
func TestALoweringKeepsTheVolumesThatResponded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, volumes := range []int{2, 3} {
			w := newWorld(t, 32, uint32(volumes), volumes)
			ids := putMany(w, 100)
			kept := []uint32{2, 3}[:volumes-1]
			w.lowerInOutage(uint32(len(kept)), kept...)
			w.volumes[2].down = true
			runMover(w, 10*time.Second)
			w.requireSettled(volumes)

			w.volumes[2].down = false
			w.setRebalance(&metapb.SetRebalance{Running: new(true)})
			runMover(w, time.Minute)
			w.requireMembers(kept...)
			w.requireOnAllMembers(ids...)
		}
	})
}

func TestALoweringPrefersVolumesThatAcceptWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 32, 2, 2)
		w.lowerInOutage(1, 1, 2)
		w.record.Refusing = []uint32{1}
		runMover(w, 10*time.Second)
		w.requireMembers(2)
	})
}

// B12: no blob is read, and neither a pause nor a missing row holds the shards back.
func TestWritesResumeBeforeAnythingIsVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 64, 2, 2)
		ids := putMany(w, 100)
		damaged := &metapb.MissingRow{Blob: ids[0][:], Volume: 1, Reason: meta.MissingDamaged}
		w.do(&metapb.Command{Op: &metapb.Command_ReportMissing{ReportMissing: &metapb.ReportMissing{Rows: []*metapb.MissingRow{damaged}}}})
		w.setRebalance(&metapb.SetRebalance{Paused: new(true)})
		w.volumes[2].down = true
		w.lowerInOutage(1, 1)
		runMover(w, time.Second/2)
		w.requireMembers(1)
		require.Empty(t, w.wanted)
		require.Len(t, w.missing(), 1)

		w.passHorizon()
		runMover(w, 5*time.Second)
		require.Equal(t, []uint32{2}, w.layout().Shards[ids[0].Shard(64)].Leaving, "it has the only intact copy")
	})
}

// B12: with two of four members kept, every shard stays moving until both are verified.
func TestNoCopyIsReleasedBeforeTheKeptOnesAreVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 32, 4, 4)
		ids := append(putMany(w, 100), w.put("late", 4))
		w.volumes[3].down, w.volumes[4].down = true, true
		w.volumes[1].fetch = func() error { return errs.E("fake", errs.Unavailable, "not yet") }
		w.lowerInOutage(2, 1, 2)
		w.setRebalance(&metapb.SetRebalance{Paused: new(true)})
		runMover(w, time.Second/2)
		for _, row := range w.layout().Shards {
			require.Len(t, row.Members, 3)
			require.Equal(t, []uint32{1, 2}, meta.Next(row))
		}

		w.setRebalance(&metapb.SetRebalance{Paused: new(false)})
		w.passHorizon()
		runMover(w, 5*time.Minute)
		for _, id := range ids {
			row := w.layout().Shards[id.Shard(32)]
			require.Subset(t, append(row.Members, row.Leaving...), []uint32{3, 4})
		}

		w.volumes[1].fetch = nil
		runMover(w, time.Minute)
		w.requireMembers(1, 2)
	})
}

// One of three members may lack writes that the two others have confirmed.
func TestALoweringWaitsUnlessTheKeptVolumesHaveEveryWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 8, 3, 3)
		w.volumes[2].down, w.volumes[3].down = true, true
		w.lowerInOutage(1, 1)
		runMover(w, time.Minute)
		w.requireMembers(1, 2, 3)
	})
}

func TestSoleCopiesMoveOnlyForADrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 16, 1, 3)
		w.record.Chosen = 0
		ids := putMany(w, 50)
		w.setRebalance(&metapb.SetRebalance{Running: new(true)})
		m := runMover(w, time.Minute)
		w.requireMembers(1)
		require.Contains(t, m.Progress().Notes[0], "waits until the replication factor is raised or accepted")

		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		runMover(w, time.Minute)
		for _, row := range w.layout().Shards {
			require.NotContains(t, row.Members, uint32(1))
		}
		w.requireOnAllMembers(ids...)
	})
}

// B12: the kept copies are read before the other volume is released, and repaired from it.
func TestASoleMemberIsVerifiedBeforeTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 16, 2, 2)
		ids := putMany(w, 100)
		w.volumes[1].bad[ids[0]] = true
		delete(w.volumes[1].blobs, ids[1])
		w.volumes[1].fetch = func() error { return errs.E("fake", errs.Unavailable, "not yet") }
		w.lowerInOutage(1, 1)
		runMover(w, time.Second)
		w.passHorizon()
		runMover(w, time.Minute)
		for _, id := range ids {
			require.Equal(t, []uint32{2}, w.layout().Shards[id.Shard(16)].Leaving)
		}

		w.volumes[1].fetch = nil
		runMover(w, time.Minute)
		w.requireOnAllMembers(ids...)
		for _, row := range w.layout().Shards {
			require.Empty(t, row.Leaving)
		}
	})
}

func TestDamageThatTheVerificationCannotRepairHoldsTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 16, 2, 2)
		damaged := putMany(w, 100)[0]
		w.volumes[1].bad[damaged], w.volumes[2].down = true, true
		w.lowerInOutage(1, 1)
		runMover(w, time.Second)
		w.passHorizon()
		runMover(w, time.Minute)
		require.Len(t, w.missing(), 1)
		for _, row := range w.layout().Shards {
			require.Equal(t, row.Shard == damaged.Shard(16), len(row.Leaving) > 0)
		}
	})
}
