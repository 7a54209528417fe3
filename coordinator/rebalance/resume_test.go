package rebalance

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// TestExistingBlobsOnJoiningVolumeAreVerified checks that a damaged blob which a joining volume
// still has, from an earlier attempt or membership, is copied again before the flip (B1).
func TestExistingBlobsOnJoiningVolumeAreVerified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 4, 3, 4)
		ids := putMany(w, 100)
		for i, id := range ids {
			w.volumes[4].blobs[id] = i%2 == 0
			w.volumes[4].bad[id] = i%4 == 0
		}
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		runMover(w, 10*time.Second)
		n, _ := countShards(w.layout(), 4)
		require.Equal(t, 4, n)
		require.Equal(t, 75, w.copies)
		require.Equal(t, 25, w.had)
		w.requireReplicated(ids...)
	})
}

// TestListsAreReadAsTheyAreNeeded checks that a move reads each member's list only about one page
// ahead of the copy, however large the shard is (B6).
func TestListsAreReadAsTheyAreNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 4)
		w.unread = map[uint32]int{1: 0, 2: 0, 3: 0}
		l := w.layout()
		for range 2 * listPage {
			w.prepare(l, members) // Undecided blobs are copied too.
		}
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		m := runMover(w, 10*time.Second)
		require.Equal(t, []uint32{2, 3, 4}, w.layout().Shards[0].Members)
		require.Equal(t, 2*listPage, w.copies)
		require.LessOrEqual(t, w.unreadMax, listPage+batchBlobs)
		require.EqualValues(t, 2*listPage*testBlob, m.Progress().CopiedBytes)
	})
}

// TestFailedMoveResumesAfterLastBatch checks that a move whose copy or flip failed resumes after
// its last completed batch. It starts over if a joining volume has restarted.
func TestFailedMoveResumesAfterLastBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 5)
		putMany(w, 20*batchBlobs)
		batches, started := 0, time.Time{}
		w.volumes[4].fetch = func() error {
			if batches++; batches%4 == 0 {
				return errs.E("fake", errs.Unavailable, "not now")
			}
			return nil
		}
		w.refuse = func(c *metapb.Command) error {
			if c.GetFlipShard() != nil {
				return errs.E("fake", errs.NotProposed, "not yet")
			}
			return nil
		}
		m := New(w, w, Config{Up: w.up, Started: func(v uint32) (time.Time, bool) { return started, v == 4 && !started.IsZero() }})
		run := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			m.Run(ctx)
		}
		w.volumes[5].down = true
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		run(time.Minute)
		require.Equal(t, 20*batchBlobs, w.copies)
		require.Zero(t, w.had, "no batch twice, and nothing after the last")
		require.EqualValues(t, 20*batchBlobs*testBlob, m.failed[0].at.bytes)

		started = time.Now()
		w.refuse, w.volumes[4].fetch = nil, nil
		for id := range w.volumes[4].blobs { // The restarted volume has lost a blob that it had not synced.
			delete(w.volumes[4].blobs, id)
			break
		}
		run(10 * time.Second)
		require.Equal(t, []uint32{2, 3, 4}, w.layout().Shards[0].Members)
		require.Equal(t, 20*batchBlobs+1, w.copies)
		require.Equal(t, 20*batchBlobs-1, w.had)
		require.Empty(t, m.failed)
	})
}

// TestNewMoveIgnoresPositionOfCanceledMove checks that a shard's next move does not resume at the
// position of a canceled one, because it may have another target.
func TestNewMoveIgnoresPositionOfCanceledMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 5)
		ids := putMany(w, 3*batchBlobs)
		batches := 0
		fail := func(v uint32) func() error {
			return func() error {
				if batches++; batches > 1 {
					w.volumes[v].down = true
					return errs.E("fake", errs.Unavailable, "it died")
				}
				return nil
			}
		}
		w.volumes[4].fetch, w.volumes[5].fetch = fail(4), fail(5)
		w.setState(1, meta.VolumeIn, meta.VolumeDraining)
		m := New(w, w, Config{Up: w.up})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		m.Run(ctx)
		for _, v := range []uint32{4, 5} {
			w.volumes[v].down, w.volumes[v].fetch = false, nil
		}
		ctx, cancel = context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		m.Run(ctx)
		require.NotContains(t, w.layout().Shards[0].Members, uint32(1))
		w.requireReplicated(ids...)
	})
}

// TestPositionEstimatesTotalBytes checks that position.total is never less than the bytes done, and
// is exact when the copy has finished.
func TestPositionEstimatesTotalBytes(t *testing.T) {
	p := position{}
	require.Zero(t, p.total())
	for n := range 1000 {
		var id object.BlobID
		id[3], id[4] = byte(n>>8), byte(n)
		p = position{after: id, bytes: 1 << 40}
		require.GreaterOrEqual(t, p.total(), p.bytes)
		p.finished = true
		require.Equal(t, p.bytes, p.total())
	}
}
