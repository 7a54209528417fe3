package feed

import (
	"context"
	"errors"

	"minikv/gateway/worker"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Kind describes a kind of worker that reads change feeds, such as notification or replication
// workers.
type Kind struct {
	// Name is the part of the workers' names before the slash.
	Name string
	// HasWork, if not nil, reports whether a worker has work other than pending changes, so that a
	// dead holder is replaced in that case too.
	HasWork func(*metapb.WorkerRow) bool
	// CanRun, if not nil, returns an error if this gateway cannot run a worker. See worker.Task.
	CanRun func(*metapb.WorkerRow) error
	// Open returns the Sender for one run of a worker. If it fails, the error is stored in the
	// worker's row, and Open is called again later, possibly on another gateway.
	Open func(ctx context.Context, d *Delivery) (Sender, error)
}

// Sender delivers the changes of one bucket to one target. Only Send is required.
type Sender struct {
	// Send delivers a change. Unless it returns nil or Ignored, it is called again after a pause, and
	// the later changes of the lane wait. Calls for different lanes run concurrently. Send must apply
	// its own timeout.
	Send func(ctx context.Context, c Change) error
	// Configure is called before the first Send. It is called again whenever the bucket has a new
	// revision, before any later change is sent. It may run concurrently with Send. An error ends the
	// run and is handled like an error of Kind.Open.
	Configure func(*Bucket) error
	// Run runs in the background for as long as the sender is open. An error ends the worker's run and
	// is handled like an error of Kind.Open.
	Run func(ctx context.Context) error
	// Checkpoint, if not nil, proposes op instead of the Delivery, and may add its own data to op.
	// Every Send up to the position in op has returned. After an error other than errs.Conflict,
	// Checkpoint is called again.
	Checkpoint func(ctx context.Context, op *metapb.AdvanceWorker) error
	// Close is called after all other functions have returned.
	Close func()
}

// Ignored is the result of Send for a change that is not meant for the target. The change counts as
// done.
//
//lint:ignore ST1012 it is a result, like fs.SkipDir
var Ignored = errors.New("the change is not for this target")

// Change describes one attempt to deliver a change. Its row must not be modified.
type Change struct {
	*metapb.ChangeRow
	Lane     int
	Failures int // number of earlier failed attempts by this holder
	// Alone is true if the target has accepted another change since this change first failed.
	Alone bool
}

// Bucket is a bucket's row with its documents, all of the same revision. It must not be modified.
type Bucket struct {
	Row       *metapb.BucketRow
	Documents []*metapb.Document
	Deleted   bool
}

// Document returns the text of the named document, or nil if the bucket does not have it.
func (b *Bucket) Document(name string) []byte {
	for _, d := range b.Documents {
		if d.Name == name {
			return d.Document
		}
	}
	return nil
}

// Task returns the worker.Task that runs the workers of a kind. A holder keeps running while its
// worker is idle, so that a new change does not have to wait for the next poll of the workers'
// rows.
func (h *Hub) Task(k Kind) worker.Task {
	counts := new(attemptCounts)
	h.mu.Lock()
	h.kinds[k.Name] = counts
	h.mu.Unlock()
	return worker.Task{
		Name: k.Name, CanRun: k.CanRun,
		HasWork: func(row *metapb.WorkerRow, _ *metapb.WorkersAnswer) bool {
			return row.Node == "" || row.Node == h.cfg.Node || row.Head > object.PositionNumber(row.Position) || k.needsHolder(row)
		},
		Run: func(ctx context.Context, t *worker.Turn) error { return newDelivery(h, k, counts, t).run(ctx) },
	}
}

// needsHolder reports whether a worker needs a live holder even if it has no changes to send.
func (k *Kind) needsHolder(row *metapb.WorkerRow) bool {
	return row.Error != "" || (k.HasWork != nil && k.HasWork(row))
}
