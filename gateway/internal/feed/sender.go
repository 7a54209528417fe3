package feed

import (
	"context"
	"errors"

	"minikv/gateway/internal/worker"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Kind is one kind of worker, such as that of notifications.
type Kind struct {
	// Name is the part of the workers' names before the slash.
	Name string
	// HasWork reports work other than changes, so that a dead holder is replaced. It may be nil.
	HasWork func(*metapb.WorkerRow) bool
	// CanRun is that of worker.Task. It may be nil.
	CanRun func(*metapb.WorkerRow) error
	// Open begins to serve a worker. An error shows in the worker's row, and Open is called again
	// later, perhaps on another gateway.
	Open func(ctx context.Context, d *Delivery) (Sender, error)
}

// Sender takes the changes of one bucket to one target. Only Send is required.
type Sender struct {
	// Send delivers a change. Unless it returns nil or Ignored, it is called again after a pause, and
	// the lane waits. Calls for different lanes run at the same time. It must have a timeout.
	Send func(ctx context.Context, c Change) error
	// Configure is called before the first Send, and whenever the bucket has a new revision, before
	// any later change is sent. It may run beside Send. An error is handled like one of Open.
	Configure func(*Bucket) error
	// Run runs in the background for as long as the sender is open. An error is handled like one of
	// Open.
	Run func(ctx context.Context) error
	// Checkpoint proposes op, to which it may add, in place of the Delivery. Every Send up to the
	// position has returned. After an error other than errs.Conflict, it is called again.
	Checkpoint func(ctx context.Context, op *metapb.AdvanceWorker) error
	// Close is called after all other functions have returned.
	Close func()
}

// Ignored is what Send returns for a change that is not meant for its target.
//
//lint:ignore ST1012 it is a result, like fs.SkipDir
var Ignored = errors.New("the change is not for this target")

// Change is one attempt to deliver a change. The row must not be modified.
type Change struct {
	*metapb.ChangeRow
	Lane     int
	Failures int  // earlier attempts of this holder
	Alone    bool // the target has taken another change since this one first failed
}

// Bucket is a bucket with its documents, all of one revision. It must not be modified.
type Bucket struct {
	Row       *metapb.BucketRow
	Documents []*metapb.Document
	Deleted   bool
}

// Document returns the text of a document, or nil.
func (b *Bucket) Document(name string) []byte {
	for _, d := range b.Documents {
		if d.Name == name {
			return d.Document
		}
	}
	return nil
}

// Task returns the task that serves the workers of a kind. A holder keeps running while its worker
// is idle, so that a change does not wait for the next reading of all workers.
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

// needsHolder reports whether a worker needs a living holder even if it has no changes to send.
func (k *Kind) needsHolder(row *metapb.WorkerRow) bool {
	return row.Error != "" || k.HasWork != nil && k.HasWork(row)
}
