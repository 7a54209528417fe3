package replication

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/internal/feed"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/internal/s3client"
	"minikv/proto/metapb"
)

const (
	walkPollEvery  = 250 * time.Millisecond // at the worker's row as the feed knows it, which costs no request
	keyConcurrency = 16                     // of a walk or a verification; fewer than the lanes, so that new changes pass
)

// runWalks carries out the walks that the worker's row asks for, and starts one after changes
// were lost.
func (w *worker) runWalks(ctx context.Context) error {
	var done, missed uint64 // the row may be older than what this worker has done
	for pace.Sleep(ctx, walkPollEvery) == nil {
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

// walk goes on from the cursor until the walk has ended, or another one has replaced it.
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
		failures, walk.Cursor, walk.Examined = 0, page.last, walk.Examined+uint64(page.examined)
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
	// The feed may not have noticed the rules yet that have started the walk.
	b := w.delivery.Bucket().Row
	c, err := w.config(ctx, b.Name)
	if err == nil && string(c.bucket.Id) != string(b.Id) {
		err = errs.E("replication.walk", errs.NoSuchBucket, "the bucket %s was deleted", b.Name)
	}
	if err == nil {
		err = w.configure(ctx, c)
	}
	if err != nil {
		return keyPage{}, err
	}
	now := w.current.Load()
	quick := isPeer(c.bucket, now.link.remote) && !walk.Deep // the listings of a pair show everything but the data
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

// repairOrPark repairs a key, or parks it. It waits while the remote is down.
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
			return w.park(ctx, &metapb.ParkedRow{Key: key}, &metapb.ReplicationWalk{Id: walk.Id, Overwrite: walk.Overwrite, Delete: walk.Delete, Deep: walk.Deep}, err)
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
