package origin

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/internal/errs"
	"minikv/internal/pace"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

// Copied counts what came from an origin.
type Copied struct {
	Objects, Bytes uint64
	Failed         uint64
	Key, Cause     string // of the last failure
	// OtherETags counts the copies whose ETag differs from the origin's, which was not an MD5.
	OtherETags uint64
}

// copiersMax is how many objects Copy brings at once.
const copiersMax = 16

// Copy is CopyReporting without the losses.
func (s *Store) Copy(ctx context.Context, bucket string, progress func(Copied) error) (total Copied, err error) {
	total, _, err = s.CopyReporting(ctx, bucket, progress)
	return total, err
}

// CopyReporting brings all that is still at the origin of a bucket, and reports its progress; an
// error of tell ends it. Broken off, it goes on where it was: what is here is not copied again. It
// returns the losses of the bucket, also those of earlier copies.
func (s *Store) CopyReporting(ctx context.Context, bucket string, progress func(Copied) error) (total Copied, lost []Loss, err error) {
	d, b, err := s.document(ctx, bucket)
	if err == nil && d == nil {
		err = errs.E("origin.Copy", errs.InvalidRequest, "the bucket %s has no origin", bucket)
	}
	if err != nil {
		return total, nil, err
	}
	var mu sync.Mutex
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(copiersMax)
	try := s.retryWhileUnavailable(gctx, b)
	lost, err = s.eachUncopied(gctx, b, try, func(f listEntry) bool {
		g.Go(func() error {
			var result outcome
			err := try(func() (err error) {
				if result, err = s.fetch(gctx, b, f.Key); err == nil && result == notAtOrigin {
					err = s.confirmDeleted(gctx, b, f.Key)
				}
				return err
			})
			mu.Lock()
			defer mu.Unlock()
			switch {
			case gctx.Err() != nil:
				return gctx.Err()
			case err != nil:
				total.Failed++
				total.Key, total.Cause = f.Key, errs.Plain(err)
			case result == copiedWithOtherETag:
				total.OtherETags++
				fallthrough
			case result == knownLocally:
				total.Objects, total.Bytes = total.Objects+1, total.Bytes+f.Size
			}
			return progress(total)
		})
		return gctx.Err() == nil
	})
	if err = errors.Join(g.Wait(), err); err != nil { // before did is read
		return total, nil, err
	}
	lost, err = s.allLosses(ctx, b, s.retryWhileUnavailable(ctx, b), lost)
	return total, lost, err
}

// confirmDeleted makes sure that a listed key which the origin does not serve was deleted there.
func (s *Store) confirmDeleted(ctx context.Context, b *metapb.BucketRow, key string) error {
	src, err := s.source(ctx, b)
	if err != nil {
		return err
	}
	entry, err := src.listed(ctx, key)
	if entry != nil {
		err = entry.checkMatches(nil)
	}
	return err
}

// retryFunc does something, perhaps more than once.
type retryFunc func(do func() error) error

func noRetry(do func() error) error { return do() }

// An origin that restarts or is busy is asked again for some two minutes.
const retryTriesMax = 14

var retryBackoff = pace.Backoff{First: 100 * time.Millisecond, Max: 20 * time.Second}

// retryWhileUnavailable does again what fails because the origin of a bucket does not answer. What
// it can't give though it answers fails soon.
func (s *Store) retryWhileUnavailable(ctx context.Context, b *metapb.BucketRow) retryFunc {
	return func(do func() error) error {
		refusals := map[string]bool{}
		for try := 1; ; try++ {
			err := do()
			if s3client.Status(err) != 0 && !refusals[err.Error()] && len(refusals) < retryTriesMax {
				refusals[err.Error()], try = true, 1 // a copy takes several requests, and got to another one
			}
			if !errs.Is(err, errs.Unavailable) || try == retryTriesMax {
				return err
			}
			if try >= fetchTriesMax && !errs.Is(s.pingOrigin(ctx, b), errs.Unavailable) {
				return err
			}
			if err := retryBackoff.Wait(ctx, try); err != nil {
				return err
			}
		}
	}
}

// pingOrigin asks the origin for its bucket.
func (s *Store) pingOrigin(ctx context.Context, b *metapb.BucketRow) error {
	src, err := s.source(ctx, b)
	if err != nil {
		return err
	}
	a, err := src.do(ctx, http.MethodHead, "", nil)
	if err != nil {
		return err
	}
	return a.Body.Close()
}
