package worker

import (
	"context"
	"strings"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Turn is a gateway's claim on a worker. It lasts until the worker is released or claimed again. A
// Turn is not safe for concurrent use.
type Turn struct {
	meta metadata.Store
	row  *metapb.WorkerRow // as this gateway last read or changed it
}

// Row returns the worker's row. The caller must not change it.
func (t *Turn) Row() *metapb.WorkerRow { return t.row }

// Advance records that all work up to position is done. A nil position keeps the stored one. The
// call also serves as a heartbeat, which shows other gateways that the holder is alive. It returns
// errs.Conflict if the turn is over.
func (t *Turn) Advance(ctx context.Context, position []byte) error {
	return t.propose(ctx, t.Progress(position))
}

// Heartbeat shows other gateways that the holder is alive. Unlike Advance, it keeps the stored
// error, because the step that failed has not succeeded yet.
func (t *Turn) Heartbeat(ctx context.Context) error {
	op := t.Progress(nil)
	op.Error, op.ErrorKind = t.row.Error, t.row.ErrorKind
	return t.propose(ctx, op)
}

// Progress returns the operation that Advance would propose, so that the caller can include it in
// another command. The caller must call Advanced after that command has succeeded.
func (t *Turn) Progress(position []byte) *metapb.AdvanceWorker {
	return &metapb.AdvanceWorker{BucketId: t.row.BucketId, Name: t.row.Name, Turn: t.row.Turn, Position: position}
}

// Advanced updates the Turn's copy of the worker's row after a command that contains op was
// applied.
func (t *Turn) Advanced(op *metapb.AdvanceWorker) {
	t.row.Error, t.row.ErrorKind = op.Error, op.ErrorKind
	if len(op.Position) > 0 {
		t.row.Position = op.Position
	}
}

// fail stores err in the worker's row, unless the row already has an error of the same kind. A
// holder that keeps failing therefore stops changing the row and becomes stale, so that a gateway
// that may be better connected takes over.
func (t *Turn) fail(ctx context.Context, err error) {
	op := t.Progress(nil)
	SetError(op, err)
	// An InvalidRequest error is not caused by the connection, so a new text replaces the stored one.
	otherCause := errs.Is(err, errs.InvalidRequest) && t.row.Error != op.Error
	if t.row.Error == "" || t.row.ErrorKind != op.ErrorKind || otherCause {
		// If the proposal fails, the task's next failure repeats it.
		_ = t.propose(ctx, op)
	}
}

// SetError sets the fields of op that store err in the worker's row. It truncates a long text.
func SetError(op *metapb.AdvanceWorker, err error) {
	kind, text := errs.KindOf(err), errs.Message(err)
	// An error without a message for users is shown with its full text.
	if text == kind.String() {
		text = err.Error()
	}
	op.Error, op.ErrorKind = strings.ToValidUTF8(text[:min(len(text), errorBytesMax)], ""), uint32(kind)
}

func (t *Turn) propose(ctx context.Context, op *metapb.AdvanceWorker) error {
	_, err := t.meta.Do(ctx, &metapb.Command{Op: &metapb.Command_AdvanceWorker{AdvanceWorker: op}})
	if err == nil {
		t.Advanced(op)
	}
	return err
}
