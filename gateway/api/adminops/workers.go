package adminops

import (
	"context"
	"slices"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// workerCall holds the state of one request to list, skip or acknowledge the workers of buckets.
type workerCall struct {
	*ops.WorkerRequest
	ctx    context.Context
	meta   metadata.Store
	op     string
	root   string // canonical ID of root's account
	answer *ops.WorkersAnswer
}

func (g *Operations) workerOps() []ops.Handler {
	handle := func(op ops.Op[ops.WorkerRequest, ops.WorkersAnswer], do func(workerCall) (uint64, error)) ops.Handler {
		return ops.Handle(op, func(ctx context.Context, q *ops.WorkerRequest, _ ops.Progress) (*ops.WorkersAnswer, error) {
			c := workerCall{WorkerRequest: q, ctx: ctx, meta: g.Origins, op: op.Name, root: g.Root, answer: new(ops.WorkersAnswer)}
			changes, err := do(c)
			if err != nil {
				return nil, err
			}
			rows, err := c.selectedWorkers()
			if err == nil && op.Name == ops.WorkerList.Name {
				err = c.addOldestChangesOfFailing(rows)
			}
			c.answer.Workers, c.answer.Changes = ops.DescribeWorkers(rows), changes
			return c.answer, err
		})
	}
	return []ops.Handler{
		handle(ops.WorkerList, workerCall.list), handle(ops.WorkerSkip, workerCall.skip), handle(ops.WorkerAcknowledge, workerCall.acknowledge),
	}
}

// selectedWorkers reads the workers that match the request, including those of deleted buckets.
func (c workerCall) selectedWorkers() ([]*metapb.WorkerRow, error) {
	a, err := c.meta.Read(c.ctx, &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{}}})
	if err != nil {
		return nil, err
	}
	rows := slices.DeleteFunc(a.GetWorkers().GetWorkers(), func(w *metapb.WorkerRow) bool {
		otherBucket := c.Bucket != "" && w.Bucket != c.Bucket
		otherWorker := c.Worker != "" && w.Name != c.Worker
		return len(w.BucketId) == 0 || otherBucket || otherWorker
	})
	if len(rows) > 0 {
		return rows, nil
	}
	// Nothing matches. That is an error only if the request names a missing bucket or worker.
	if c.Bucket != "" {
		if _, err := metaquery.GetBucket(c.ctx, c.meta.Read, c.Bucket); err != nil {
			return nil, err
		}
	}
	if c.Worker != "" {
		return nil, errs.E(c.op, errs.NoSuchKey, "there is no worker %q; minikv worker ls shows the names", c.Worker)
	}
	return nil, nil
}

func (c workerCall) list() (uint64, error) {
	if c.All {
		return 0, errs.E(c.op, errs.Invalid, "all has no meaning here: leave it out")
	}
	return 0, nil
}

func (c workerCall) addOldestChangesOfFailing(rows []*metapb.WorkerRow) (err error) {
	for _, w := range rows {
		if err == nil && w.Error != "" {
			err = c.addOldestChange(w)
		}
	}
	return err
}

// addOldestChange adds the oldest change that a worker has not delivered to the response. It does
// so only for root and root's own buckets, because the change reveals a key, and the permission to
// manage workers does not include listing keys.
func (c workerCall) addOldestChange(w *metapb.WorkerRow) error {
	q := &metapb.ChangesQuery{BucketId: w.BucketId, Worker: w.Name, Limit: 1}
	a, err := c.meta.Read(c.ctx, &metapb.Query{Q: &metapb.Query_Changes{Changes: q}})
	if err != nil {
		return err
	}
	for _, change := range a.GetChanges().GetChanges() {
		if ops.Viewer(c.ctx) == "" && c.root == a.GetChanges().GetBucket().GetOwner() {
			c.answer.Oldest = append(c.answer.Oldest, ops.PendingChange{Bucket: w.Bucket, Worker: w.Name, Key: change.Key, TimeMs: change.TimeMs})
		}
	}
	return nil
}

func (c workerCall) skip() (skipped uint64, err error) {
	if c.Bucket == "" || c.Worker == "" {
		return 0, errs.E(c.op, errs.Invalid, "name the bucket and the worker; minikv worker ls shows them")
	}
	rows, err := c.selectedWorkers()
	if err != nil {
		return 0, err
	}
	// There can be several rows if the bucket was deleted and recreated. The deleted bucket's worker
	// comes first.
	for _, w := range rows {
		at := object.PositionNumber(w.Position)
		skippedEnough := skipped > 0 && !c.All
		if at == w.Head || skippedEnough {
			continue
		}
		// A healthy worker may already have delivered the change without having recorded its position
		// yet.
		if !c.All && w.Error == "" {
			return 0, errs.E(c.op, errs.Conflict, "the worker %s does not fail, so nothing was skipped; --all skips its changes anyway", w.Name)
		}
		if err := c.addOldestChange(w); err != nil {
			return 0, err
		}
		now, err := c.update(w, &metapb.UpdateWorker{Skip: at + 1, SkipAll: c.All})
		if err != nil {
			return 0, err
		}
		skipped += now.Skipped - w.Skipped
	}
	return skipped, nil
}

func (c workerCall) acknowledge() (lost uint64, err error) {
	if (c.Bucket == "") != c.All {
		return 0, errs.E(c.op, errs.Invalid, "name either a bucket or --all")
	}
	rows, err := c.selectedWorkers()
	for _, w := range rows {
		if w.Lost == 0 {
			continue
		}
		now, err := c.update(w, &metapb.UpdateWorker{Acknowledge: true})
		if err != nil {
			return 0, err
		}
		lost += w.Lost + now.LostTotal - w.LostTotal
	}
	return lost, err
}

func (c workerCall) update(w *metapb.WorkerRow, op *metapb.UpdateWorker) (*metapb.WorkerRow, error) {
	op.BucketId, op.Name = w.BucketId, w.Name
	res, err := c.meta.Do(c.ctx, &metapb.Command{Op: &metapb.Command_UpdateWorker{UpdateWorker: op}})
	return res.GetWorker(), err
}
