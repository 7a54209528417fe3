package convert

import (
	"cmp"
	"context"
	"math"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/worker"
	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

const workerName = "convert"

// A step converts at most stepRuns runs. It ends after the run with which it reaches stepBytes,
// which is what a pause or a crash wastes.
const (
	stepRuns  = 256
	stepBytes = 64 << 20
)

// Task returns the worker that runs the conversion.
func (c *Converter) Task() worker.Task {
	return worker.Task{Name: workerName, Store: true, Run: c.run, HasWork: func(w *metapb.WorkerRow, all *metapb.WorkersAnswer) bool {
		c.polled.Store(all.Conversion)
		// After a pause, one more run clears the worker's error.
		return c.admin != nil && (stateOf(all.Conversion) == ops.ConvertRunning || w.Error != "")
	}}
}

func (c *Converter) run(ctx context.Context, turn *worker.Turn) error {
	limit := throttle.New(nil, 0)
	for {
		all, err := c.workers(ctx)
		row := all.GetConversion()
		if err != nil || stateOf(row) != ops.ConvertRunning {
			return err
		}
		limit.Set(int64(min(row.Limit, math.MaxInt64)))
		err = c.whileUnchanged(ctx, turn, row, func(ctx context.Context) error { return c.step(ctx, row, limit) })
		if err != nil {
			return err
		}
		if err := turn.Advance(ctx, nil); err != nil {
			return err
		}
	}
}

// whileUnchanged runs a step, which can take long, and keeps the turn meanwhile. It cancels the
// step if an operator changes the conversion.
func (c *Converter) whileUnchanged(ctx context.Context, turn *worker.Turn, row *metapb.ConversionRow, step func(context.Context) error) error {
	running, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	done := make(chan error, 1)
	go func() { done <- step(running) }()
	tick := time.NewTicker(2 * c.every)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			if err != nil {
				err = cmp.Or(context.Cause(running), err)
			}
			return err
		case <-tick.C:
			if err := turn.Heartbeat(ctx); errs.Is(err, errs.Conflict) || c.polled.Load().GetRevision() > row.Revision {
				cancel(errs.E("convert", errs.Conflict, "the conversion or its worker has changed"))
			}
		}
	}
}

// step converts the next page of a walk over all objects. Objects can be renamed or written behind
// the cursor, so the walks repeat until one finds nothing.
func (c *Converter) step(ctx context.Context, row *metapb.ConversionRow, limit *throttle.Pace) error {
	op := &metapb.MoveRuns{Revision: row.Revision, Walk: cmp.Or(proto.CloneOf(row.Walk), new(metapb.ConversionWalk))}
	var runs []*metapb.Convertible
	var err error
	switch walk := op.Walk; {
	case walk.Waiting != "":
		walk.Waiting, err = "", c.reclaim(ctx, row.Revision)
	case string(walk.Cursor) == endOfWalk && walk.Again:
		op.Walk = new(metapb.ConversionWalk)
	case string(walk.Cursor) == endOfWalk:
		op.End, c.round = true, round{}
	default:
		runs, err = c.advance(ctx, row, walk)
	}
	if err != nil {
		return err
	}
	return c.objects.ConvertRuns(ctx, runs, limit, op)
}

// endOfWalk is the cursor of a walk that has seen its last page. It is shorter than any other.
const endOfWalk = "end"

// advance returns the runs of the next page, and moves the walk past them. If there is no room for
// them, it makes the walk wait instead.
func (c *Converter) advance(ctx context.Context, row *metapb.ConversionRow, walk *metapb.ConversionWalk) ([]*metapb.Convertible, error) {
	size := max(1, min(stepBytes, c.round.free/16, cmp.Or(row.Limit, stepBytes)))
	page, err := c.page(ctx, &metapb.ConvertibleQuery{Bucket: row.Bucket, Cursor: walk.Cursor, Bytes: size})
	if errs.Is(err, errs.NoSuchBucket) { // it was deleted meanwhile
		page, err = new(metapb.ConvertibleAnswer), nil
	}
	if err != nil {
		return nil, err
	}
	// Only a copied part with many slices makes a page too long. The next walk finds the rest.
	page.Runs = page.Runs[:min(len(page.Runs), stepRuns)]
	if fits, err := c.reserve(ctx, page); !fits {
		walk.Waiting = "the space of the converted objects, which returns after queue.delay or a running backup"
		return nil, err
	}
	walk.SharedBytes += page.SharedBytes
	walk.HeldBytes += page.HeldBytes
	walk.Cursor = []byte(cmp.Or(string(page.Next), endOfWalk))
	return page.Runs, nil
}
