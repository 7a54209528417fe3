package volume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// TestFence checks that raising a fence immediately refuses prepares of older epochs, and returns
// only when the running ones have ended.
func TestFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 4
		f := &fences{}
		id := object.NewRunBase(0, [12]byte{1}).Blob(3)
		shard := id.Shard(shards)
		end, err := f.begin(id, 7)
		require.NoError(t, err)
		end() // prepares are not tracked until the number of shards is known

		all, err := f.setShardCount(shards)
		require.NoError(t, err)
		_, err = f.setShardCount(8)
		require.Equal(t, errs.Conflict, errs.KindOf(err))
		x := all[shard]
		end1, err := f.begin(id, 1)
		require.NoError(t, err)
		end2, err := f.begin(id, 1)
		require.NoError(t, err)
		up := make(chan error, 1)
		go func() { up <- x.raise(t.Context(), 2) }()
		synctest.Wait()
		_, err = f.begin(id, 1)
		require.Equal(t, errs.StaleShardEpoch, errs.KindOf(err))
		end3, err := f.begin(id, 2)
		require.NoError(t, err, "those of the new epoch are not held up")
		end1()
		synctest.Wait()
		require.Empty(t, up)
		done, err := x.runIfIdle(2, func() error { return nil })
		require.False(t, done)
		require.NoError(t, err)
		end2()
		require.NoError(t, <-up)
		end3()
		require.NoError(t, x.raise(t.Context(), 2), "again")
		require.Equal(t, errs.StaleShardEpoch, errs.KindOf(x.raise(t.Context(), 1)))
		done, _ = x.runIfIdle(1, func() error { return nil })
		require.False(t, done, "a later epoch is known")
		done, _ = x.runIfIdle(2, func() error { return nil })
		require.True(t, done)

		end4, err := f.begin(id, 5) // a prepare announces a new epoch before the fence is raised
		require.NoError(t, err)
		require.Equal(t, errs.StaleShardEpoch, errs.KindOf(x.raise(t.Context(), 3)))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, x.raise(ctx, 6), context.DeadlineExceeded)
		end4()
		other := object.NewRunBase(0, [12]byte{2})
		for n := range uint32(100) {
			if b := other.Blob(n); b.Shard(shards) != shard {
				_, err := f.begin(b, 1)
				require.NoError(t, err, "other shards")
				return
			}
		}
		t.Fatal("no blob in another shard")
	})
}
