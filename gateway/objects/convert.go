package objects

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// rewritesMax is the number of runs that a conversion copies at once. It leaves most of the memory
// budget and of the disks' time to clients.
const rewritesMax = 4

// ConvertRuns copies runs to their pools, and only then proposes op with their moves (O1). It adds
// the runs that cannot be read to op.Walk.
func (o *Objects) ConvertRuns(ctx context.Context, runs []*metapb.Convertible, limit *throttle.Pace, op *metapb.MoveRuns) error {
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	writes := make([]*payload.Write, len(runs))
	var copies errgroup.Group
	copies.SetLimit(rewritesMax)
	for i, c := range runs {
		copies.Go(func() (err error) {
			writes[i], err = o.store.Rewrite(ctx, c.Run, object.Code(c.Pool), limit)
			if errs.Is(err, errs.Corrupt) || errs.Is(err, errs.BlobMissing) {
				return nil
			}
			return err
		})
	}
	err := copies.Wait()
	copied := slices.DeleteFunc(slices.Clone(writes), func(w *payload.Write) bool { return w == nil })
	if err != nil {
		abort(copied)
		return err
	}
	for i, c := range runs {
		if writes[i] != nil {
			op.Moves = append(op.Moves, &metapb.RunMove{Row: c.Row, Base: c.Run.Base})
			// Another walk follows: a conversion ends only after a walk that moved nothing.
			op.Walk.Again = true
		} else if err := o.countUnreadable(ctx, c.Run, op.Walk); err != nil {
			abort(copied)
			return err
		}
	}
	_, err = o.publish(ctx, "objects.ConvertRuns", copied, func(written []*metapb.Written) *metapb.Command {
		for i, move := range op.Moves {
			move.Written = written[i]
		}
		return &metapb.Command{Op: &metapb.Command_MoveRuns{MoveRuns: op}}
	})
	return err
}

// countUnreadable counts a run that could not be read, unless its object was deleted meanwhile.
func (o *Objects) countUnreadable(ctx context.Context, run *metapb.Run, walk *metapb.ConversionWalk) error {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_RunStates{RunStates: &metapb.RunStatesQuery{Bases: [][]byte{run.Base}}}})
	if states := a.GetRunStates().GetStates(); len(states) == 1 && object.RunLife(states[0].State) == object.RunAlive {
		_, length := object.StoredRun(run)
		walk.UnreadableBytes += length
	}
	return err
}

// successorIn returns the function for payload.Options.Successor.
func successorIn(meta Metadata) func(context.Context, object.RunBase) *metapb.Run {
	return func(ctx context.Context, base object.RunBase) *metapb.Run {
		q := &metapb.SuccessorQuery{Base: base[:]}
		// After an error, the read fails for its own reason.
		a, _ := meta.Read(object.WithCaller(ctx, nil), &metapb.Query{Q: &metapb.Query_Successor{Successor: q}})
		return a.GetSuccessor()
	}
}
