package replication

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"minikv/gateway/events/feed"
	"minikv/internal/errs"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Limits of the pause between two rounds of retrying the parked changes. A pause is never shorter
// than the preceding round, even if that exceeds retryMax.
const (
	retryMin = 250 * time.Millisecond
	retryMax = 10 * time.Second
)

const (
	retryConcurrency = 8
	keyPageSize      = 100 // parked changes of one key that are read at a time
	// parkingUnits is the capacity of the semaphore worker.parking. It is far above the number of
	// changes that are parked concurrently.
	parkingUnits = 1 << 30
)

// parkedOf returns the first page of a key's parked changes, oldest first, without the skipped
// ones.
func (w *worker) parkedOf(ctx context.Context, key string) ([]*metapb.ParkedRow, error) {
	if !w.someParked.Load() {
		return nil, nil
	}
	a, err := w.query(ctx, &metapb.ReplicationQuery{BucketId: w.bucketID(), Worker: w.name(), Key: key, Limit: keyPageSize})
	return slices.DeleteFunc(a.GetParked(), func(p *metapb.ParkedRow) bool { return p.Skipped }), err
}

// parkChange parks a change: it stores the change in the metadata to be retried later, so that the
// feed can advance. cause is the change's error, or nil if the change only waits behind a parked
// change of the same key.
func (w *worker) parkChange(ctx context.Context, c *metapb.ChangeRow, cause error) error {
	c = proto.CloneOf(c)
	// These fields are not needed, because the retry reads the version again.
	c.Attributes, c.Client = nil, nil
	return w.park(ctx, &metapb.ParkedRow{Key: c.Key, Number: c.Number, Version: c.Version}, c, cause)
}

func (w *worker) park(ctx context.Context, row *metapb.ParkedRow, what proto.Message, cause error) (err error) {
	if row.Change, err = proto.Marshal(what); err != nil {
		return err
	}
	if cause != nil {
		row.Error = errorText(cause)
	}
	if err := w.parking.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.parking.Release(1)
	if !w.someParked.Swap(true) {
		defer w.retryNow()
	}
	return w.storeParked(ctx, &metapb.ParkChange{Row: row})
}

func (w *worker) storeParked(ctx context.Context, op *metapb.ParkChange) error {
	op.BucketId, op.Worker = w.bucketID(), w.name()
	op.Turn = w.delivery.Turn()
	_, err := w.propose(ctx, &metapb.Command{Op: &metapb.Command_ParkChange{ParkChange: op}})
	return err
}

func (w *worker) retryNow() {
	select {
	case w.retry <- struct{}{}:
	default:
	}
}

// retryParked retries the parked changes in rounds, and idles while there are none. It runs until
// ctx or the worker's turn ends.
func (w *worker) retryParked(ctx context.Context) error {
	for pause := retryMin; ; {
		var due <-chan time.Time
		if w.someParked.Load() {
			due = time.After(pause)
		}
		select {
		case <-due:
		case <-w.retry:
			pause = 0
			if throttle.Sleep(ctx, retryMin) != nil || !w.someParked.Load() {
				continue
			}
		case <-ctx.Done():
			return nil
		}
		began := time.Now()
		if err := w.retryRound(ctx); errs.Is(err, errs.Conflict) {
			// The turn is over. After other errors, the next round tries again.
			return err
		}
		pause = max(throttle.Backoff{First: retryMin, Max: retryMax}.Next(pause), time.Since(began))
	}
}

// retryRound retries the parked changes of every key once. It does nothing if the remote is down.
func (w *worker) retryRound(ctx context.Context) error {
	now := w.current.Load()
	if now == nil {
		return nil
	}
	if err := now.probe(ctx); err != nil {
		return nil
	}
	q := &metapb.ReplicationQuery{BucketId: w.bucketID(), Worker: w.name(), Limit: pageSize}
	for more := true; more; {
		a, err := w.query(ctx, q)
		if err != nil {
			return err
		}
		group, running := errgroup.WithContext(ctx)
		group.SetLimit(retryConcurrency)
		for _, p := range a.Parked {
			if p.Key == q.After {
				continue
			}
			q.After = p.Key
			if w.costly.waits(p.Key) {
				continue
			}
			group.Go(func() error {
				return w.delivery.InLane(running, p.Key, func(ctx context.Context, lane int) error { return w.retryKey(ctx, lane, p.Key) })
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		more = a.Truncated
	}
	w.delivery.Checkpoint()
	if err := w.parking.Acquire(ctx, parkingUnits); err != nil {
		return err
	}
	defer w.parking.Release(parkingUnits)
	a, err := w.query(ctx, &metapb.ReplicationQuery{BucketId: q.BucketId, Worker: q.Worker, Limit: 1})
	w.someParked.Store(err != nil || len(a.Parked) > 0)
	return err
}

// retryKey sends the parked changes of a key in order, and stops at the first one that fails.
func (w *worker) retryKey(ctx context.Context, lane int, key string) error {
	for {
		rows, err := w.parkedOf(ctx, key)
		if err != nil || len(rows) == 0 {
			return err
		}
		for _, p := range rows {
			op := &metapb.ParkChange{Row: &metapb.ParkedRow{Key: key, Number: p.Number}}
			err := w.sendParked(ctx, lane, p)
			w.costly.note(key, err)
			if err == nil || errors.Is(err, feed.Ignored) {
				op.Delivered = true
				op.Held = w.state.snapshot().Held
			} else {
				op.Retried = true
				op.Row.Error = errorText(err)
				// The parked row is not updated if it already shows this error, or shows an earlier error and
				// the new one is transient.
				keepsEarlier := p.Error != "" && isTransient(err)
				if keepsEarlier || op.Row.Error == p.Error {
					return ctx.Err()
				}
			}
			if err := w.storeParked(ctx, op); err != nil || op.Retried {
				return err
			}
		}
	}
}

func (w *worker) sendParked(ctx context.Context, lane int, p *metapb.ParkedRow) error {
	if p.Number == 0 {
		walk := new(metapb.ReplicationWalk)
		if err := proto.Unmarshal(p.Change, walk); err != nil {
			return err
		}
		return w.current.Load().repair(ctx, lane, p.Key, walk)
	}
	c := new(metapb.ChangeRow)
	if err := proto.Unmarshal(p.Change, c); err != nil {
		return err
	}
	return w.current.Load().send(ctx, lane, c)
}
