package rebalance

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// runMover runs a new Mover for the duration d, like one term of a leader, and returns it.
func runMover(w *world, d time.Duration) *Mover {
	w.t.Helper()
	m := New(w, w, Config{Up: w.up, Goal: w.goal})
	ctx, cancel := context.WithTimeout(w.t.Context(), d)
	defer cancel()
	m.Run(ctx)
	return m
}

// countShards returns the number of shards that have v as a member, and the number of shards that
// any volume is joining.
func countShards(l *metapb.Layout, v uint32) (shards, moving int) {
	for _, row := range l.Shards {
		for _, m := range row.Members {
			if m == v {
				shards++
			}
		}
		if len(row.Joining) > 0 {
			moving++
		}
	}
	return shards, moving
}

// TestNewVolumesGetTheirShareAutomatically checks that Config.Spread starts exactly one rebalancing
// for new volumes, and none while moves are paused.
func TestNewVolumesGetTheirShareAutomatically(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 16, 3, 5)
		ids := putMany(w, 50)
		run := func() (n int, asked *metapb.RebalanceRow) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			New(w, w, Config{Up: w.up, Spread: true}).Run(ctx)
			n, _ = countShards(w.layout(), 4)
			return n, w.layout().Rebalance
		}
		w.setRebalance(&metapb.SetRebalance{Paused: proto.Bool(true)})
		n, _ := run()
		require.Zero(t, n)
		w.setRebalance(&metapb.SetRebalance{Paused: proto.Bool(false)})
		n, asked := run()
		require.NotZero(t, n)
		require.False(t, asked.Running)
		w.requireReplicated(ids...)
		_, again := run()
		require.Equal(t, asked.StartedMs, again.StartedMs, "it is over")
	})
}

func putMany(w *world, n int) (ids []object.BlobID) {
	for i := range n {
		ids = append(ids, w.put(fmt.Sprint("key", w.runs, "-", i)))
	}
	return ids
}

// TestSpreadAndDrain checks that new volumes get no shards until a rebalancing is requested, that
// undecided blobs are copied too, and that a drained volume gives away all its shards.
func TestSpreadAndDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 16, 3, 5)
		ids := putMany(w, 200)
		undecided, undecidedID := w.prepare(w.layout(), members)
		runMover(w, 5*time.Second)
		n, _ := countShards(w.layout(), 4)
		require.Zero(t, n)
		w.setRebalance(&metapb.SetRebalance{Running: proto.Bool(true)})
		m := runMover(w, time.Minute)
		require.False(t, w.layout().Rebalance.Running, "it ends by itself")
		for v := uint32(1); v <= 5; v++ {
			n, moving := countShards(w.layout(), v)
			require.NotZero(t, n)
			require.Zero(t, moving)
		}
		p := m.Progress()
		require.EqualValues(t, 100, p.Percent)
		require.EqualValues(t, w.copies*testBlob, p.CopiedBytes)
		w.requireReplicated(append(ids, undecidedID)...)
		r := w.publish("late", undecided)
		if r.Failed { // The blob's shard has moved, so a gateway would propose the write again.
			require.Equal(t, errs.StaleShardEpoch, errs.Kind(r.Kind))
		}
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		runMover(w, time.Minute)
		n, _ = countShards(w.layout(), 1)
		require.Zero(t, n)
		w.requireReplicated(ids...)
		w.setState(1, meta.VolumeDraining, meta.VolumeRemoved)
		runMover(w, 5*time.Second)
		for _, row := range w.layout().Shards {
			require.NotContains(t, row.Leaving, uint32(1), "released at once")
		}
	})
}

// TestALostVolumeIsReplaced checks that the shards of a lost volume are rebuilt from the other
// members, including blobs that only one of them has. The missing rows of the lost volume are
// cleared.
func TestALostVolumeIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 8, 3, 4)
		ids := putMany(w, 50)
		for i := range 20 {
			ids = append(ids, w.put(fmt.Sprint("only two", i), uint32(1+i%3)))
		}
		w.volumes[3].down = true
		w.setState(3, meta.VolumeIn, meta.VolumeOut)
		p := runMover(w, 30*time.Second).Progress()
		n, _ := countShards(w.layout(), 3)
		require.Equal(t, []Block{{causeIncomplete, n, n}}, p.Blocks, "the shards of which both other members lack blobs")
		w.requireReplicated(ids...)
		w.repairAll()
		runMover(w, 30*time.Second)
		n, _ = countShards(w.layout(), 3)
		require.Zero(t, n)
		require.Empty(t, w.missing())
		w.requireReplicated(ids...)
	})
}

// TestNewLeaderResumesMoves checks that a new leader finishes the moves of a leader that died
// during the copy or at the flip.
func TestNewLeaderResumesMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, dies := range []string{"copy", "flip"} {
			w := newWorld(t, 8, 3, 4)
			ids := putMany(w, 300)
			w.setState(2, meta.VolumeIn, meta.VolumeDraining)
			left := 2
			fail := func() error {
				if left--; left < 0 {
					return errs.E("fake", errs.NotLeader, "the leader died")
				}
				return nil
			}
			if dies == "copy" {
				w.volumes[4].fetch = fail
			} else {
				w.refuse = func(c *metapb.Command) error {
					if c.GetFlipShard() != nil {
						return fail()
					}
					return nil
				}
			}
			runMover(w, 10*time.Second)
			n, moving := countShards(w.layout(), 2)
			require.NotZero(t, n)
			require.NotZero(t, moving, "moves are in the rows")
			w.volumes[4].fetch, w.refuse = nil, nil
			runMover(w, 30*time.Second)
			n, moving = countShards(w.layout(), 2)
			require.Zero(t, n)
			require.Zero(t, moving)
			w.requireReplicated(ids...)
		}
	})
}

// TestAVolumeDiesInAMove checks that a move to a volume that dies is canceled and gets another
// target. A member that is down does not stop a move, as long as N-W+1 members respond.
func TestAVolumeDiesInAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 8, 3, 5)
		ids := putMany(w, 100)
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		w.volumes[4].fetch = func() error { w.volumes[4].down = true; return errs.E("fake", errs.Unavailable, "it died") }
		w.volumes[2].down = true
		runMover(w, time.Minute)
		l := w.layout()
		n, moving := countShards(l, 4)
		require.Zero(t, n+moving)
		n, _ = countShards(l, 1)
		require.Zero(t, n, "all went to volume 5")
		w.requireReplicated(ids...)

		// Only one member of each shard responds from here on, which is too few to list every blob.
		w.volumes[3].down = true
		w.setState(5, meta.VolumeIn, meta.VolumeDraining)
		w.volumes[4].down, w.volumes[4].fetch = false, nil
		runMover(w, 30*time.Second)
		n, _ = countShards(w.layout(), 5)
		require.Equal(t, 8, n)
		w.volumes[3].down = false
		runMover(w, 30*time.Second)
		n, _ = countShards(w.layout(), 5)
		require.Zero(t, n)
		w.requireReplicated(ids...)
	})
}

// TestPauseAndLimit checks that copying obeys the rate limit, and that no blob is copied and no
// move starts or ends while moves are paused.
func TestPauseAndLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 8, 3, 4)
		ids := putMany(w, 400)
		w.setRebalance(&metapb.SetRebalance{BytesPerSecond: proto.Uint64(10 * testBlob)})
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		runMover(w, 20*time.Second)
		require.Greater(t, w.copies, 100)
		// All moves share one rate limiter, which admits a batch first and then delays the next one. The
		// copies can therefore be one batch ahead of the limit, and the bound allows for two.
		require.LessOrEqual(t, w.copies, 20*10+2*batchBlobs)
		w.setRebalance(&metapb.SetRebalance{Paused: proto.Bool(true)})
		before, l := w.copies, w.layout()
		m := runMover(w, 20*time.Second)
		require.Equal(t, before, w.copies)
		require.True(t, m.Progress().Paused)
		require.True(t, proto.Equal(l, w.layout()), "nothing moved")
		w.setRebalance(&metapb.SetRebalance{Paused: proto.Bool(false), BytesPerSecond: proto.Uint64(0)})
		runMover(w, 30*time.Second)
		n, _ := countShards(w.layout(), 1)
		require.Zero(t, n)
		w.requireReplicated(ids...)
	})
}

// TestWritesDuringAMove checks that a write which misses the joining volume delays the flip until
// its missing row is cleared, and that a write prepared before the move is refused for its old
// shard epoch.
func TestWritesDuringAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 4)
		ids := putMany(w, 10)
		before, _ := w.prepare(w.layout(), members)
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		w.refuse = func(c *metapb.Command) error {
			if c.GetFlipShard() != nil {
				return errs.E("fake", errs.NotProposed, "not yet")
			}
			return nil
		}
		runMover(w, 3*time.Second)
		require.Equal(t, []uint32{4}, w.layout().Shards[0].Joining)
		require.Equal(t, errs.StaleShardEpoch, errs.Kind(w.publish("before", before).Kind))
		ids = append(ids, w.put("meanwhile"))
		require.Len(t, w.missing(), 1)
		w.refuse = nil
		runMover(w, 10*time.Second)
		require.Equal(t, []uint32{4}, w.layout().Shards[0].Joining, "volume 4 lacks a blob by its row")
		require.True(t, w.volumes[4].blobs[ids[len(ids)-1]], "although it has been copied")
		w.do(&metapb.Command{Op: &metapb.Command_ClearMissing{ClearMissing: &metapb.ClearMissing{Rows: w.missing()}}})
		runMover(w, 10*time.Second)
		require.Equal(t, []uint32{2, 3, 4}, w.layout().Shards[0].Members)
		w.requireReplicated(ids...)
	})
}

// TestBlobsThatCannotBeCopied checks that an unreadable blob keeps its shard from moving if it is
// alive, but not if it is undecided. Readable undecided blobs are copied, and deleted blobs are
// not.
func TestBlobsThatCannotBeCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 4)
		kept := w.put("kept")
		gone := w.put("gone")
		w.do(&metapb.Command{Op: &metapb.Command_DeleteObjects{DeleteObjects: &metapb.DeleteObjects{Bucket: w.bucket, Keys: []*metapb.DeleteKey{{Key: "gone"}}}}})
		_, undecided := w.prepare(w.layout(), members)
		_, coming := w.prepare(w.layout(), members)
		for v := uint32(1); v <= 3; v++ {
			w.volumes[v].bad[kept], w.volumes[v].bad[undecided] = true, true
		}
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		runMover(w, 10*time.Second)
		require.Equal(t, []uint32{1, 2, 3}, w.layout().Shards[0].Members)
		w.volumes[2].bad[kept] = false
		runMover(w, 10*time.Second)
		require.Equal(t, []uint32{2, 3, 4}, w.layout().Shards[0].Members)
		require.True(t, w.volumes[4].blobs[kept])
		require.True(t, w.volumes[4].blobs[coming], "its decision may be on its way")
		require.False(t, w.volumes[4].blobs[gone])
	})
}

func TestReleaseWaitsForHorizon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 4)
		putMany(w, 3)
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		runMover(w, 5*time.Second)
		require.Equal(t, []uint32{1}, w.layout().Shards[0].Leaving)
		for range 3 {
			w.do(&metapb.Command{Op: &metapb.Command_TickEpoch{TickEpoch: &metapb.TickEpoch{From: w.layout().Cluster.Epoch, HorizonLag: 1}}})
		}
		runMover(w, 5*time.Second)
		require.Empty(t, w.layout().Shards[0].Leaving)
	})
}
