package objects

import (
	"context"
	"slices"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// batchOfGets serves a batch that has only gets with one linearizable read, which includes the
// inline data. It returns nil and no error if the batch must be proposed instead: if it has other
// operations or if objects may have to be fetched from the
// bucket's origin.
func (o *Objects) batchOfGets(ctx context.Context, ask Ask, ops []BatchOp) (*BatchResult, error) {
	if slices.ContainsFunc(ops, func(op BatchOp) bool { return !op.Get }) {
		return nil, nil
	}
	q := &metapb.Batch{Bucket: &metapb.BucketRef{Name: string(ask.Bucket)}, Ops: make([]*metapb.BatchOp, len(ops))}
	gets := make([]metapb.BatchOp, len(ops))
	get := &metapb.BatchOp_Get{Get: true}
	for i := range ops {
		gets[i] = metapb.BatchOp{Key: string(ops[i].Key), Conditions: ops[i].Conditions, Version: ops[i].Version, Op: get}
		q.Ops[i] = &gets[i]
	}
	answer, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_GetObjects{GetObjects: q}})
	a := answer.GetGetObjects()
	switch {
	case a.GetBucket().GetOrigin() != 0:
		return nil, nil
	case err != nil:
		return nil, errs.Wrap("objects.Batch", err)
	}
	bucket, err := o.loadAccess(ctx, a.GetBucket())
	if err != nil {
		return nil, err
	}
	if err := mayBatch(&ask, bucket, ops); err != nil {
		return nil, err
	}
	if no := a.Refused; no != nil {
		return nil, &BatchError{Op: int(no.FailedOp), Err: errs.E("objects.Batch", errs.Kind(no.Kind), "%s", no.Message)}
	}
	res := &BatchResult{BatchResult: &metapb.BatchResult{Results: make([]*metapb.BatchOpResult, len(a.Objects))}, Bucket: a.Bucket}
	results, entries := make([]metapb.BatchOpResult, len(a.Objects)), make([]ListEntry, len(a.Objects))
	for i, found := range a.Objects {
		results[i].Found, results[i].Row = found.Row != nil, found.Row
		res.Results[i] = &results[i]
		entries[i] = ListEntry{Row: found.Row, Inline: found.Inline}
	}
	res.entries = &entries
	return res, nil
}

// fetchValues loads the inline data of the objects that a batch's gets returned, in as few queries
// as possible.
func (o *Objects) fetchValues(ctx context.Context, res *BatchResult) {
	if res.entries == nil {
		if !slices.ContainsFunc(res.Results, func(r *metapb.BatchOpResult) bool { return r.Row.GetInline() }) {
			return
		}
		res.entries = new(make([]ListEntry, len(res.Results)))
		for i, r := range res.Results {
			(*res.entries)[i].Row = r.Row
		}
	}
	for o.fetchInline(ctx, *res.entries) {
	}
}

// Entry returns the object that the get at index i found at key, in the form that OpenRow takes.
func (r *BatchResult) Entry(i int, key string) ListEntry {
	e := ListEntry{Row: r.Results[i].Row}
	if r.entries != nil {
		e = (*r.entries)[i]
	}
	e.Key = key
	return e
}
