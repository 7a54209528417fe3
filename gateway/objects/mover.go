package objects

import (
	"bytes"
	"context"
	"slices"

	"minikv/gateway/payload"
	"minikv/gateway/worker"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

// moveObjectsMax is the number of staged objects that one command moves. It is large enough to
// amortize the volume calls and syncs, and small enough that applying the command takes only a few
// milliseconds.
const moveObjectsMax = 512

// Mover returns the worker that moves staged objects to volumes. It runs regardless of
// Options.Staging, so that objects staged earlier, or by other gateways, are moved too.
func (o *Objects) Mover() worker.Task {
	return worker.Task{Name: object.Mover, Store: true, HasWork: o.hasStaged, Run: o.moveStaged}
}

// hasStaged reports whether any object waits to be moved. It also records the size of the backlog
// and whether the mover found the volumes full, which a gateway that stages nothing would not
// otherwise learn.
func (o *Objects) hasStaged(row *metapb.WorkerRow, all *metapb.WorkersAnswer) bool {
	o.staging.backlogBytes.Store(all.StagedBytes)
	if all.StagedObjects > 0 && errs.Kind(row.ErrorKind) == errs.StorageFull {
		o.staging.volumesFull.Store(true)
	}
	return all.StagedObjects > 0
}

// moveStaged moves pages of staged objects until it has moved the last page. Objects that are
// staged after that accumulate for the next call.
func (o *Objects) moveStaged(ctx context.Context, turn *worker.Turn) error {
	// Starting at the worker's saved position avoids scanning the deleted rows before it. Only objects
	// that could not be moved remain before that position.
	page, err := o.stagedAfter(ctx, turn.Row().Position)
	if err == nil && len(page.Objects) == 0 {
		page, err = o.stagedAfter(ctx, nil)
	}
	for err == nil && len(page.Objects) > 0 {
		if err = o.movePage(ctx, turn, page.Objects); err != nil || !page.Truncated {
			break
		}
		page, err = o.stagedAfter(ctx, page.Objects[len(page.Objects)-1].Version)
	}
	return err
}

func (o *Objects) stagedAfter(ctx context.Context, version []byte) (*metapb.StagedAnswer, error) {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Staged{Staged: &metapb.StagedQuery{After: version, Limit: moveObjectsMax}}})
	return a.GetStaged(), err
}

// movePage writes staged objects to a quorum of volumes, and only then proposes their move (O1).
// It leaves out damaged objects, and reports them after it has moved the others.
func (o *Objects) movePage(ctx context.Context, turn *worker.Turn, page []*metapb.StagedObject) (err error) {
	const op = "objects.Move"
	ctx, span := tracing.StartRoot(ctx, "staging.move")
	defer func() { span.Int("minikv.objects", int64(len(page))).End(err) }()
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	var damaged error
	writes, items := make([]*payload.Write, 0, len(page)), make([]*metapb.MoveItem, 0, len(page))
	for _, s := range page {
		w, err := o.store.Stored(s.Inline)
		if err != nil {
			damaged = errs.E(op, errs.Corrupt, "a staged object is damaged: minikv verify names it")
			continue
		}
		writes, items = append(writes, w), append(items, &metapb.MoveItem{Version: s.Version})
	}
	progress := turn.Progress(slices.MaxFunc([][]byte{turn.Row().Position, page[len(page)-1].Version}, bytes.Compare))
	if len(items) == 0 && bytes.Equal(progress.Position, turn.Row().Position) {
		return damaged
	}
	if err := o.writeMany(ctx, writes); err != nil {
		return errs.Wrap(op, err)
	}
	_, err = o.publish(ctx, op, writes, func(written []*metapb.Written) *metapb.Command {
		for i, item := range items {
			item.Written = written[i]
		}
		return &metapb.Command{Op: &metapb.Command_MoveStaged{MoveStaged: &metapb.MoveStaged{Advance: progress, Items: items}}}
	})
	if err != nil {
		return err
	}
	turn.Advanced(progress)
	return damaged
}

// writeMany writes small bodies to the volumes, and records whether the volumes are full.
func (o *Objects) writeMany(ctx context.Context, writes []*payload.Write) error {
	if len(writes) == 0 {
		return nil
	}
	err := o.store.WriteMany(ctx, writes)
	o.staging.recordVolumeWrite(err)
	return err
}
