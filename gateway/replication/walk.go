package replication

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/events/feed"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

const (
	// walkPollEvery is how often a worker checks its cached row while that requests a walk.
	walkPollEvery = 250 * time.Millisecond
	// keyConcurrency limits the keys that a walk or a verification processes concurrently. It is below
	// feed.Lanes, so that new changes still get through.
	keyConcurrency = 16
)

// runWalks runs the walks (full scans) that the worker's row requests. It also starts a walk after
// changes were lost or skipped.
func (w *worker) runWalks(ctx context.Context) error {
	// These variables keep work from being repeated, because the cached row may be older than this
	// worker's own progress.
	var done, missed uint64
	for w.awaitWalkRequest(ctx) {
		row := w.delivery.Worker()
		switch walk := row.GetReplication().GetWalk(); {
		case object.NeedsWalk(row) && row.LostTotal+row.Skipped > missed:
			if now, err := w.update(ctx, &metapb.UpdateReplication{BucketId: row.BucketId, Worker: row.Name, Walk: true}); err == nil {
				missed = now.Replication.Missed
			}
		case object.Walking(row) && walk.Id > done:
			if err := w.walk(ctx, proto.CloneOf(walk)); err != nil && ctx.Err() == nil {
				return err
			}
			done = walk.Id
		}
	}
	return nil
}

// awaitWalkRequest waits until the worker's row shows a walk or the need for one. It returns false
// if ctx ends first.
func (w *worker) awaitWalkRequest(ctx context.Context) bool {
	for {
		if walkPending(w.delivery.Worker()) {
			return throttle.Sleep(ctx, walkPollEvery) == nil
		}
		select {
		case <-w.delivery.RowRead():
		case <-ctx.Done():
			return false
		}
	}
}

// walkPending reports whether a worker is in a walk, or has yet to begin one.
func walkPending(w *metapb.WorkerRow) bool { return object.Walking(w) || object.NeedsWalk(w) }

// walk continues a walk from its cursor until the walk has ended or a newer walk has replaced it.
func (w *worker) walk(ctx context.Context, walk *metapb.ReplicationWalk) error {
	defer w.delivery.Report(nil)
	for failures := 0; w.delivery.Worker().GetReplication().GetWalk().GetId() == walk.Id; {
		page, err := w.walkPage(ctx, walk)
		switch {
		case errs.Is(err, errs.Conflict) || ctx.Err() != nil:
			return err
		case errs.Is(err, errs.NoSuchBucket):
			page.done = true
		case err != nil:
			failures++
			w.delivery.Report(err)
			s3client.Pause(ctx, failures)
			continue
		}
		failures = 0
		walk.Cursor = page.last
		walk.Examined += uint64(page.examined)
		w.state.recordWalk(walk, page.done)
		w.delivery.Report(nil)
		w.delivery.Checkpoint()
		if page.done {
			break
		}
	}
	return nil
}

func (w *worker) walkPage(ctx context.Context, walk *metapb.ReplicationWalk) (keyPage, error) {
	// The configuration is read again, because the feed may not yet have seen the rules that started
	// the walk.
	b := w.delivery.Bucket().Row
	c, err := w.config(ctx, b.Name)
	if err != nil {
		return keyPage{}, err
	}
	if string(c.bucket.Id) != string(b.Id) {
		return keyPage{}, errs.E("replication.walk", errs.NoSuchBucket, "the bucket %s was deleted", b.Name)
	}
	if err := w.configure(ctx, c); err != nil {
		return keyPage{}, err
	}
	now := w.current.Load()
	// The listings of a pair show everything except the data, so equal entries need no further
	// comparison.
	quick := isPeer(c.bucket, now.link.remote) && !walk.Deep
	page, err := now.page(ctx, walk.Cursor, quick)
	if err != nil && !errs.Is(err, errs.NoSuchBucket) {
		err = w.blockingError(ctx, outageError{err}, 0)
	}
	if err != nil {
		return keyPage{}, err
	}
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(keyConcurrency)
	for _, key := range page.keys {
		group.Go(func() error { return w.repairOrPark(running, key, walk) })
	}
	return page, group.Wait()
}

// repairOrPark repairs a key at the remote, or parks the key if only it fails. It keeps retrying
// while the remote is down.
func (w *worker) repairOrPark(ctx context.Context, key string, walk *metapb.ReplicationWalk) error {
	for failures := 0; ; failures++ {
		err := w.delivery.InLane(ctx, key, func(ctx context.Context, lane int) error {
			err := w.current.Load().repair(ctx, lane, key, walk)
			if err == nil || errors.Is(err, feed.Ignored) {
				return nil
			}
			if err := w.blockingError(ctx, err, failures); err != nil {
				return err
			}
			w.costly.note(key, err)
			options := &metapb.ReplicationWalk{Id: walk.Id, Overwrite: walk.Overwrite, Delete: walk.Delete, Deep: walk.Deep}
			return w.park(ctx, &metapb.ParkedRow{Key: key}, options, err)
		})
		if err == nil && failures > 0 {
			w.delivery.Report(nil)
		}
		if err == nil || errs.Is(err, errs.Conflict) || ctx.Err() != nil {
			return err
		}
		w.delivery.Report(err)
		s3client.Pause(ctx, failures+2)
	}
}
