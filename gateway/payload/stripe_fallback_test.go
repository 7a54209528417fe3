package payload

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
)

// lateCluster returns a store with the code 2+2, in which a piece counts as late almost immediately
// but never as hung. The first prepare on any volume blocks in release, which is called with that
// volume's number.
func lateCluster(t *testing.T, volumes int, opt Options, release func(ctx context.Context, s *Store, late uint32)) *Store {
	c := codedCluster(0x22, volumes, 256<<10)
	s := codedStore(t, c, opt)
	s.stripeWait = time.Millisecond
	var taken atomic.Bool
	c.forEachVolume(func(number uint32, v *fakeVolume) {
		v.prepare = func(ctx context.Context, _ object.BlobID, _ object.Epochs) error {
			if taken.CompareAndSwap(false, true) {
				release(ctx, s, number)
			}
			return ctx.Err()
		}
	})
	return s
}

func untilSuspected(ctx context.Context, s *Store, volume uint32) {
	for !s.suspected(volume) && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
}

func TestAStripeWaitsForASlowVolumeWithoutASpare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := lateCluster(t, 4, Options{}, untilSuspected)
		for range 2 {
			put(t, s, randomBytes(256<<10), WriteOptions{Code: 0x22})
		}
		require.Equal(t, Counts{Stripes: 2}, s.Counts())
	})
}

func TestAStripeAvoidsASlowVolumeWithSpares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := lateCluster(t, 12, Options{}, func(ctx context.Context, _ *Store, _ uint32) { <-ctx.Done() })
		s.opt.VolumeTimeout = time.Hour
		put(t, s, randomBytes(256<<10), WriteOptions{Code: 0x22})
		require.Equal(t, Counts{Stripes: 1}, s.Counts())
	})
}

func TestAStripeStopsWaitingForAVolumeThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Uint32
		opt := Options{VolumeTimeout: time.Hour, Away: func(v uint32) bool { return v == down.Load() }}
		s := lateCluster(t, 4, opt, func(ctx context.Context, s *Store, late uint32) {
			untilSuspected(ctx, s, late)
			down.Store(late)
			<-ctx.Done()
		})
		put(t, s, randomBytes(256<<10), WriteOptions{Code: 0x22})
		require.Equal(t, Counts{Fallbacks: 1}, s.Counts())
	})
}

// A blob of the full blob size is erasure-coded even if it is smaller than stripe.BlobMin.
// Otherwise, a store with a small blob size would never use its erasure-coded pool.
func TestFullBlobsAreStripesHoweverSmallTheBlobSize(t *testing.T) {
	const code = object.Code(0x62)
	c, b := codedCluster(code, 8, 64<<10), text(128<<10+5000)
	s := codedStore(t, c, Options{})
	for _, opt := range []WriteOptions{{Code: code}, {Code: code, Key: storageKey, Size: -1}} {
		_, run := put(t, s, b, opt)
		require.Equal(t, []object.Code{code, code, 0}, pools(run))
		v, id := pieceOf(c, run, 1)
		delete(v.blobs, id)
		requireRange(t, s, run, b, 0, len(b))
	}
	_, run := put(t, s, b[:64<<10], WriteOptions{Code: code})
	require.Equal(t, []object.Code{0}, pools(run), "a small body takes only one buffer (P6)")
}
