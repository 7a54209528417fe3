package objects

import (
	"context"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// cachedPermitWatch is the context of a write whose permit came from the bucket cache. If the write
// takes longer than bucketCacheTTL, the watch reads the bucket's row, and cancels the write if no
// coordinator is available. The client of a partitioned gateway thus gets an error about as soon as
// it would without the cache, instead of after the volume timeouts.
type cachedPermitWatch struct {
	context.Context
	cancel   context.CancelCauseFunc
	timer    *time.Timer
	finished atomic.Bool // set by the first of finish and the cancellation
}

// watchCachedPermit starts the watch for a write to a bucket. Call finish when the write has
// returned.
func (o *Objects) watchCachedPermit(ctx context.Context, bucket object.Bucket) *cachedPermitWatch {
	s := new(cachedPermitWatch)
	s.Context, s.cancel = context.WithCancelCause(ctx)
	s.timer = time.AfterFunc(bucketCacheTTL, func() {
		if _, err := o.bucket(ctx, bucket); errs.Is(err, errs.Unavailable) && !s.finished.Swap(true) {
			s.cancel(err)
		}
	})
	return s
}

// finish stops the watch and returns the write's error, or the reason for the cancellation if the
// watch canceled the write. It does not cancel the context, because the slowest replicas may still
// be receiving their blobs.
func (s *cachedPermitWatch) finish(err error) error {
	s.timer.Stop()
	if s.finished.Swap(true) && err != nil {
		return context.Cause(s.Context)
	}
	return err
}
