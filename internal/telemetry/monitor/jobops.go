package monitor

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
)

// cancelWait is how long a node waits for a canceled job to end. It must be less than askTimeout.
const cancelWait = 3 * time.Second

var callJobs = newNodeCall("job/list", func(m *Monitor, _ context.Context, q *ops.JobListRequest) (*[]ops.JobInfo, error) {
	return new(m.Jobs.list(q.ID)), nil
})

var callCancel = newNodeCall("job/cancel", func(m *Monitor, ctx context.Context, q *ops.JobCancelRequest) (*[]ops.JobInfo, error) {
	if err := q.Check(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, cancelWait)
	defer cancel()
	m.Jobs.stop(ctx, q.ID, errCanceled)
	return new(m.Jobs.list(q.ID)), nil
})

func (o *operations) listJobs(ctx context.Context, q *ops.JobListRequest, _ ops.Progress) (*ops.JobListAnswer, error) {
	replies, missing := callJobs.askEach(ctx, o, o.allNodes(ctx), q)
	a := &ops.JobListAnswer{Jobs: jobsOf(replies), Missing: missing}
	if q.ID != "" && len(a.Jobs) == 0 {
		return nil, noSuchJob(ops.JobList.Name, q.ID, missing)
	}
	if ops.Viewer(ctx) != "" {
		for i := range a.Jobs {
			hideKeys(&a.Jobs[i])
		}
	}
	return a, nil
}

// hideKeys removes the object keys from a record, since they may belong to other accounts.
func hideKeys(job *ops.JobInfo) {
	job.Findings = nil
	for _, totals := range []*json.RawMessage{&job.Progress, &job.Result} {
		var c ops.OriginCopied
		if job.Operation == ops.OriginCopy.Name && json.Unmarshal(*totals, &c) == nil {
			c.Key = ""
			c.Cause = ""
			c.Losses = nil
			*totals, _ = json.Marshal(c)
		}
	}
}

func (o *operations) cancelJob(ctx context.Context, q *ops.JobCancelRequest, _ ops.Progress) (*ops.JobInfo, error) {
	replies, missing := callCancel.askEach(ctx, o, o.allNodes(ctx), q)
	jobs := jobsOf(replies)
	if len(jobs) == 0 {
		return nil, noSuchJob(ops.JobCancel.Name, q.ID, missing)
	}
	switch job := &jobs[0]; job.State {
	case ops.JobCanceled:
		return job, nil
	case ops.JobRunning:
		return nil, errs.E(ops.JobCancel.Name, errs.Timeout, "the job %s was told to stop, but has not ended yet", job.ID)
	default:
		return nil, errs.E(ops.JobCancel.Name, errs.Conflict, "the job %s has already ended: its state is %s", job.ID, job.State)
	}
}

// jobsOf returns the jobs of all nodes, newest first.
func jobsOf(replies []reply[[]ops.JobInfo]) []ops.JobInfo {
	jobs := []ops.JobInfo{}
	for _, r := range replies {
		jobs = append(jobs, *r.answer...)
	}
	slices.SortStableFunc(jobs, func(a, b ops.JobInfo) int { return b.Started.Compare(a.Started) })
	return jobs
}

func noSuchJob(op, id string, missing []ops.MissingNode) error {
	if len(missing) == 0 {
		return errs.E(op, errs.NoSuchKey, "there is no job %.64q; minikv job list lists the jobs", id)
	}
	var names []string
	for _, m := range missing {
		names = append(names, m.Node)
	}
	return errs.E(op, errs.Unavailable, "the job %.64q was not found, but it may be on a node that did not answer: %s", id, strings.Join(names, ", "))
}
