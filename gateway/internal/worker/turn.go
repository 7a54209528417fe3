package worker

import (
	"context"
	"strings"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Turn is a gateway's hold on a worker. Not for concurrent use.
type Turn struct {
	meta metadata.Store
	row  *metapb.WorkerRow // as this gateway last read or changed it
}

// Row returns the worker's row. The caller must not change it.
func (t *Turn) Row() *metapb.WorkerRow { return t.row }

// Advance records that everything up to position is done; nil keeps the position. It also shows
// other gateways that the holder is alive. errs.Conflict: the turn is over.
func (t *Turn) Advance(ctx context.Context, position []byte) error {
	return t.propose(ctx, t.Progress(position))
}

// Progress is Advance as a part of another command. Once that has succeeded, call Advanced.
func (t *Turn) Progress(position []byte) *metapb.AdvanceWorker {
	return &metapb.AdvanceWorker{BucketId: t.row.BucketId, Name: t.row.Name, Turn: t.row.Turn, Position: position}
}

// Advanced notes that a command with this progress was applied.
func (t *Turn) Advanced(op *metapb.AdvanceWorker) {
	t.row.Error, t.row.ErrorKind = op.Error, op.ErrorKind
	if len(op.Position) > 0 {
		t.row.Position = op.Position
	}
}

// fail shows an error in the worker's row. It does not repeat one of the same kind, so a holder
// that keeps failing becomes stale, and a gateway that may be better connected takes over.
func (t *Turn) fail(ctx context.Context, err error) {
	op := t.Progress(nil)
	SetError(op, err)
	otherCause := errs.Is(err, errs.InvalidRequest) && t.row.Error != op.Error // these are not about the connection
	if t.row.Error == "" || t.row.ErrorKind != op.ErrorKind || otherCause {
		_ = t.propose(ctx, op) // the next failure tries again
	}
}

// SetError makes op show an error in the worker's row.
func SetError(op *metapb.AdvanceWorker, err error) {
	kind, text := errs.KindOf(err), errs.Message(err)
	if text == kind.String() { // it has no message for people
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
