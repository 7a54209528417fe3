package payload

import (
	"bytes"
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

func (v *fakeVolume) blobCount() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.blobs)
}

// P10: once a replica is known to be far, writes return at their quorum, and it still gets the
// blob.
func TestFarReplicaFinishesInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const far = 150 * time.Millisecond
		c := newCluster(3, 3, 4, 1<<20)
		c.moveAway(3, far)
		s := zoneStore(t, c, Options{})
		for range latenessUsual {
			mustWrite(t, s, body(100))
		}

		request, end := context.WithCancel(t.Context())
		began := time.Now()
		w, err := s.Write(request, bytes.NewReader(body(100)), WriteOptions{Size: 100})
		require.NoError(t, err)
		written, err := w.Written(request)
		require.NoError(t, err)
		var held atomic.Bool
		w.WhileLate(func() func() {
			held.Store(true)
			return func() { held.Store(false) }
		})
		w.Commit()
		end()
		require.Zero(t, time.Since(began))
		require.Equal(t, []uint32{1, 2}, written.Shards[0].Confirmations[0].Volumes)
		require.Equal(t, []uint32{3}, written.Shards[0].Confirmations[0].Late)
		require.True(t, held.Load())

		time.Sleep(far + 2*hintsLinger)
		require.False(t, held.Load())
		require.Equal(t, latenessUsual+1, c.fakes[3].blobCount())
		c.forEachVolume(func(_ uint32, v *fakeVolume) { require.Len(t, v.committed, 1) })
	})
}

func TestOnePauseOfAReplicaIsAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3, 3, 4, 1<<20)
		s := zoneStore(t, c, Options{})
		for i := range 20 {
			c.moveAway(3, time.Duration(i%2)*100*time.Millisecond)
			_, written := mustWrite(t, s, body(100))
			require.Len(t, written.Shards[0].Confirmations[0].Volumes, 3)
			time.Sleep(latenessSampleEvery)
		}
	})
}

// P10: a replica that hangs holds a limited part of the memory, and costs a far one no blobs.
func TestHangingReplicaLosesItsLateCallsFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget, writes = 32 << 20, 40
		c := newCluster(5, 5, 4, 1<<20)
		c.moveAway(4, 50*time.Millisecond)
		c.fakes[5].prepare = hanging
		s := zoneStore(t, c, Options{BudgetBytes: budget})
		for range writes {
			mustWrite(t, s, body(1<<20))
			time.Sleep(20 * time.Millisecond)
			require.LessOrEqual(t, s.Memory().Writes, int64(budget/lateBudgetDivisor))
		}
		time.Sleep(time.Second)
		require.Equal(t, writes, c.fakes[4].blobCount())
	})
}

func TestCloseLetsLateCallsFinishBriefly(t *testing.T) {
	for transfer, want := range map[time.Duration]int{lateCloseWait: 1, time.Minute: 0} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(3, 3, 4, 1<<20)
			c.moveAway(3, transfer)
			s := NewStore(c, Options{})
			mustWrite(t, s, body(100))
			began := time.Now()
			s.Close()
			require.LessOrEqual(t, time.Since(began), lateCloseWait)
			require.Equal(t, want, c.fakes[3].blobCount())
			require.Zero(t, s.Memory().Writes)
		})
	}
}

func TestBatchReachesAFarReplicaInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(3, 3, 4, 1<<20)
		c.moveAway(3, time.Second)
		s := zoneStore(t, c, Options{})
		w, err := s.Small(body(100), WriteOptions{})
		require.NoError(t, err)
		request, end := context.WithCancel(t.Context())
		require.NoError(t, s.WriteMany(request, []*Write{w}))
		written, err := w.Written(request)
		require.NoError(t, err)
		end()
		require.Equal(t, []uint32{3}, written.Shards[0].Confirmations[0].Late)
		time.Sleep(time.Second)
		require.Equal(t, 1, c.fakes[3].blobCount())
	})
}

// A move ends only at a moment when no replica that stays has a missing row. Under a steady load,
// that moment would never come if each write left a row for a far replica.
func TestWritesToAMovingShardWaitForAFarReplica(t *testing.T) {
	const far = 2 * stragglerWait
	single := func(t *testing.T, s *Store) *Write {
		w, _ := mustWrite(t, s, body(100))
		return w
	}
	batch := func(t *testing.T, s *Store) *Write {
		w, err := s.Small(body(100), WriteOptions{})
		require.NoError(t, err)
		require.NoError(t, s.WriteMany(t.Context(), []*Write{w}))
		return w
	}
	for name, tc := range map[string]struct {
		joining, leaving []uint32
		awaited          bool
	}{
		"it stays":         {joining: []uint32{4}, leaving: []uint32{1}, awaited: true},
		"it leaves":        {joining: []uint32{4}, leaving: []uint32{3}},
		"the move is over": {leaving: []uint32{4}},
	} {
		for _, write := range []func(*testing.T, *Store) *Write{single, batch} {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(4, 3, 1, 1<<20)
				c.Layout().Shards[0] = &metapb.ShardRow{Epoch: 3, Members: []uint32{1, 2, 3}, Joining: tc.joining, Leaving: tc.leaving}
				c.moveAway(3, far)
				c.moveAway(4, time.Millisecond) // its longer wait must not apply to volume 3
				s := zoneStore(t, c, Options{})
				for range 3 {
					written, err := write(t, s).Written(t.Context())
					require.NoError(t, err)
					require.Equal(t, tc.awaited, slices.Contains(written.Shards[0].Confirmations[0].Volumes, 3), name)
				}
			})
		}
	}
}

func TestHangingReplicaOfAMovingShardDelaysOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(4, 3, 1, 1<<20)
		c.Layout().Shards[0] = &metapb.ShardRow{Epoch: 3, Members: []uint32{1, 2, 3}, Joining: []uint32{4}, Leaving: []uint32{1}}
		c.fakes[3].prepare = hanging
		s := zoneStore(t, c, Options{})
		began := time.Now()
		for range 3 {
			mustWrite(t, s, body(100))
		}
		require.Equal(t, time.Second, time.Since(began))
	})
}
