package objects

import (
	"context"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// cachedPermitWatch is a write whose permit came from a row that the gateway remembered (Allow). If
// its bytes take longer than such a row is good for, the row is read after all. A client of a
// gateway that reaches no coordinator so hears of it as soon as if it had been read first, not when
// the volumes have timed out.
type cachedPermitWatch struct {
	context.Context
	cancel   context.CancelCauseFunc
	timer    *time.Timer
	finished atomic.Bool // nobody ends the context any more
}

// watchCachedPermit begins to watch a write; written ends it.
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

// finish takes the error of the write and gives its cause. The context lasts as long as its
// parent: the slowest replicas still take their blobs.
func (s *cachedPermitWatch) finish(err error) error {
	s.timer.Stop()
	if s.finished.Swap(true) && err != nil {
		return context.Cause(s.Context)
	}
	return err
}
