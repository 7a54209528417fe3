package coordinator

import (
	"cmp"
	"context"
	"strings"
	"time"

	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

const (
	restoreEvery    = 250 * time.Millisecond // interval at which the leader checks running restore jobs
	restoreIdle     = time.Second            // the same while there are none
	restoreSteps    = 16                     // steps of one job before the next job gets its turn
	restoreRetry    = 3 * time.Second        // retry interval of a job that a quota or a full disk blocks
	restoreErrorMax = 1024                   // maximum length of a job's error text, in bytes
)

// restoreDuty returns the duty that runs the point-in-time restore jobs. Their whole state is in
// the metadata, so the next leader continues them.
func (c *Coordinator) restoreDuty() upkeep.Duty {
	pause, retryAt := restoreEvery, time.Duration(0)
	step := func(ctx context.Context, _ time.Time) error {
		pause = restoreEvery
		if c.Counts().GetRestoring() == 0 {
			pause = restoreIdle
			return nil
		}
		a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Restores{Restores: &metapb.RestoresQuery{}}})
		if err != nil {
			return err
		}
		retry := c.cfg.Clock.Elapsed() >= retryAt
		if retry {
			retryAt = c.cfg.Clock.Elapsed() + restoreRetry
		}
		var failed error // one job's error does not hold up the others
		for _, job := range a.GetRestores().GetJobs() {
			more := job.EndedMs == 0 && (job.Error == "" || retry)
			for n := 0; more && n < restoreSteps; n++ {
				more, err = c.restoreStep(ctx, job)
				failed = cmp.Or(failed, err)
			}
			if more {
				pause = time.Millisecond
			}
		}
		return failed
	}
	return upkeep.Duty{Name: "run restore jobs", Next: func(time.Time) time.Duration { return pause }, Step: step, Wake: c.restoreStarted}
}

func (c *Coordinator) wakeRestoreDuty() {
	select {
	case c.restoreStarted <- struct{}{}:
	default:
	}
}

// restoreStep plans and proposes one step of a restore job, and reports whether the next step can
// follow immediately.
func (c *Coordinator) restoreStep(ctx context.Context, job *metapb.RestoreRow) (more bool, err error) {
	const op = "coordinator.Restore"
	interrupt := func(why string, end bool) error {
		if why = strings.ToValidUTF8(why[:min(len(why), restoreErrorMax)], ""); why == job.Error && !end {
			return nil
		}
		_, err := upkeep.Propose(ctx, c, op, &metapb.Command{Op: &metapb.Command_InterruptRestore{
			InterruptRestore: &metapb.InterruptRestore{Job: job.Id, Error: why, End: end},
		}})
		return err
	}
	handleFailure := func(err error) error {
		switch errs.KindOf(err) {
		case errs.Conflict: // the job was canceled, or the step must be planned again
			return nil
		case errs.QuotaExceeded, errs.StorageFull, errs.LimitExceeded, errs.AccessDenied, errs.Invalid:
			return interrupt(errs.Message(err), false)
		}
		return err
	}
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_RestorePlan{RestorePlan: &metapb.RestorePlanQuery{Job: job.Id}}})
	plan := a.GetRestorePlan()
	if plan.GetImpossible() != "" {
		return false, interrupt(plan.Impossible, true)
	}
	if err != nil {
		return false, handleFailure(err)
	}
	_, err = upkeep.Propose(ctx, c, op, &metapb.Command{Op: &metapb.Command_PutBack{PutBack: plan.Step}})
	if err != nil {
		return false, handleFailure(err)
	}
	return !plan.Step.Done, nil
}
