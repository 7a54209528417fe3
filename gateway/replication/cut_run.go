package replication

import (
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/replication/standbyrpc"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/meta/pairing"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

const (
	// cutStepBytes is the size of the rows and inline objects at which a step of a cut is complete.
	cutStepBytes = 512 << 10
	// cutTriesBeforeError is how often a cut fails in a row before its progress shows the error.
	cutTriesBeforeError = 4
	cutErrorBytesMax    = 1000
)

// runCuts completes the bucket's cut whenever it has one that is running.
func (w *worker) runCuts(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-w.cutDue:
		}
		for failures := 1; ctx.Err() == nil; failures++ {
			l := w.current.Load().link
			run := &cutRun{site: &site{standby: l.standby(), Local: &standbyrpc.Local{Meta: l.meta, Row: l.bucket}}}
			err := run.complete(ctx)
			if err == nil {
				break
			}
			if failures >= cutTriesBeforeError {
				run.storeError(ctx, err)
			}
			s3client.Pause(ctx, min(failures, cutTriesBeforeError))
		}
	}
}

// cutRun is one attempt to complete a cut from its stored progress.
type cutRun struct {
	*site
	stored   *metapb.CutProgress
	step     *metapb.CutKeys // the next step, so far
	size     uint64          // of what that step copies
	storedAt time.Time
}

func (r *cutRun) complete(ctx context.Context) error {
	w, err := r.reloadWithWorker(ctx)
	if err != nil || !object.Cutting(r.Row) {
		return err
	}
	r.startStep(w.Replication.Cut)
	plan, err := newCutPlan(ctx, r.read, r.Row, r.Row.Pair.Cut.TermIndex)
	if err != nil {
		return err
	}
	r.step.Progress.Unsure = r.stored.Unsure || plan.unsure
	if err := plan.run(ctx, r.stored.Cursor, func(c keyCut) error { return r.add(ctx, c) }); err != nil {
		return err
	}
	r.step.Done = true
	return r.commitStep(ctx)
}

func (r *cutRun) startStep(stored *metapb.CutProgress) {
	r.stored, r.storedAt = stored, time.Now()
	r.step, r.size = &metapb.CutKeys{After: stored.Cursor, Progress: proto.CloneOf(stored)}, 0
	r.step.Progress.Error = ""
}

func (r *cutRun) add(ctx context.Context, c keyCut) error {
	c.count(r.step.Progress)
	if c.changes() {
		r.step.Versions = append(r.step.Versions, &metapb.VersionRef{Key: c.key, Version: c.want.GetVersion()})
		r.size += c.size()
	}
	if len(r.step.Versions) < pairing.CutKeysMax && r.size < cutStepBytes && time.Since(r.storedAt) < progressEvery {
		return nil
	}
	return r.commitStep(ctx)
}

func (r *cutRun) commitStep(ctx context.Context) error {
	if err := r.proposeCutKeys(ctx, r.step); err != nil {
		return err
	}
	r.startStep(r.step.Progress)
	return nil
}

// storeError shows why the cut does not advance. If that fails too, the next attempt repeats it.
func (r *cutRun) storeError(ctx context.Context, cause error) {
	text := errorText(cause)
	text = strings.ToValidUTF8(text[:min(len(text), cutErrorBytesMax)], "")
	if r.stored == nil || r.stored.Error == text {
		return
	}
	r.startStep(r.stored)
	r.step.Progress.Error = text
	_ = r.commitStep(ctx)
}

func (t *site) proposeCutKeys(ctx context.Context, op *metapb.CutKeys) error {
	op.Bucket = standbyrpc.Ref(t.Row)
	_, err := t.propose(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_CutKeys{CutKeys: op}})
	return err
}

// tryCutStep returns the error with which the leader would refuse to propose the steps of a cut. It
// sends a step without a progress, which the state machine always refuses.
func (t *site) tryCutStep(ctx context.Context) error {
	err := t.proposeCutKeys(ctx, &metapb.CutKeys{Versions: []*metapb.VersionRef{{}}})
	if errs.Is(err, errs.Conflict) || errs.Is(err, errs.StaleIAM) {
		return nil
	}
	return err
}

// abandonCut ends a running cut where it is. A cut that still advances may finish first.
func (t *site) abandonCut(ctx context.Context) (*ops.PairAnswer, error) {
	for {
		w, err := t.reloadWithWorker(ctx)
		if err != nil {
			return nil, err
		}
		if !object.Cutting(t.Row) {
			a := t.answer()
			a.Notes = []string{"the cut has finished meanwhile; repeat the command with --consistent for its result"}
			if w.Replication.GetCut().GetAbandoned() {
				a.Notes = []string{"the cut was abandoned, so only some keys have gone back"}
			}
			return a, nil
		}
		progress := proto.CloneOf(w.Replication.Cut)
		progress.Abandoned, progress.Error = true, ""
		err = t.proposeCutKeys(ctx, &metapb.CutKeys{After: progress.Cursor, Progress: progress, Done: true})
		if err != nil && !errs.Is(err, errs.Conflict) && !errs.Is(err, errs.StaleIAM) {
			return nil, err
		}
	}
}
