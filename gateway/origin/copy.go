package origin

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Copied reports the progress of copying a bucket from its origin.
type Copied struct {
	Objects, Bytes uint64
	Failed         uint64
	Key, Cause     string // key and error message of the last failure
	// OtherETags counts the copies whose ETag differs from the origin's, for example because the
	// origin's ETag is not an MD5.
	OtherETags uint64
}

// copiersMax is the number of objects that CopyReporting copies in parallel.
const copiersMax = 16

// Copy is like CopyReporting, but does not return the losses.
func (s *Store) Copy(ctx context.Context, bucket string, progress func(Copied) error) (total Copied, err error) {
	total, _, err = s.CopyReporting(ctx, bucket, progress)
	return total, err
}

// CopyReporting copies all objects that are still only at the bucket's origin. It calls progress
// after each object, and stops if progress returns an error. An interrupted copy can be resumed,
// because keys that are known locally are skipped. It returns all losses of the bucket, including
// those of earlier copies.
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
	if err = errors.Join(g.Wait(), err); err != nil { // wait for the goroutines before total is read
		return total, nil, err
	}
	lost, err = s.allLosses(ctx, b, s.retryWhileUnavailable(ctx, b), lost)
	return total, lost, err
}

// confirmDeleted handles a key that the origin has listed but then not found. It returns nil if the
// key has since been deleted there, and an error if the origin still lists it.
func (s *Store) confirmDeleted(ctx context.Context, b *metapb.BucketRow, key string) error {
	src, err := s.server(ctx, b)
	if err != nil {
		return err
	}
	entry, err := src.listed(ctx, key)
	if entry != nil {
		err = entry.checkMatches(nil)
	}
	return err
}

// A retryFunc calls do, and may call it again if it fails.
type retryFunc func(do func() error) error

func noRetry(do func() error) error { return do() }

// retryTriesMax and retryBackoff retry an origin that is restarting or busy for about two minutes.
const retryTriesMax = 14

var retryBackoff = throttle.Backoff{First: 100 * time.Millisecond, Max: 20 * time.Second}

// retryWhileUnavailable returns a retryFunc that retries with backoff while the bucket's origin is
// unavailable. If the origin is reachable and only this request fails, it gives up after a few
// attempts.
func (s *Store) retryWhileUnavailable(ctx context.Context, b *metapb.BucketRow) retryFunc {
	return func(do func() error) error {
		refusals := map[string]bool{}
		for try := 1; ; try++ {
			err := do()
			if s3client.Status(err) != 0 && !refusals[err.Error()] && len(refusals) < retryTriesMax {
				// A new error response may mean that the copy, which takes several requests, has made progress,
				// so restart the count.
				refusals[err.Error()], try = true, 1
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

// pingOrigin checks that the origin responds to a HEAD request for its bucket.
func (s *Store) pingOrigin(ctx context.Context, b *metapb.BucketRow) error {
	src, err := s.server(ctx, b)
	if err != nil {
		return err
	}
	a, err := src.do(ctx, http.MethodHead, "", nil)
	if err != nil {
		return err
	}
	return a.Body.Close()
}
