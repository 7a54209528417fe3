package objects

import (
	"context"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// quotaCheckBytes is the size of a body from which its quotas are asked before it is read.
const quotaCheckBytes = 8 << 20

// checkQuota refuses a body that is larger than all that its bucket or account may hold, before it
// is read. What they hold already is counted by Apply: the object may take the place of another.
func (o *Objects) checkQuota(ctx context.Context, p *Permit, size int64) error {
	if size < quotaCheckBytes || o.meta.Layout().GetCluster().GetLevel() < object.LevelIdentity {
		return nil
	}
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{
		Account: p.Bucket().Owner, Prefix: string(p.ask.Bucket), Limit: 1, // the first is the bucket itself
	}}})
	if err != nil {
		return err
	}
	quota := func(what string, u *metapb.UsageRow) error {
		if q := u.GetQuotaBytes(); q > 0 && uint64(size) > q {
			return errs.E("", errs.QuotaExceeded, "the quota of the %s is %d bytes; the body has %d", what, q, size)
		}
		return nil
	}
	for _, b := range a.GetUsage().GetBuckets() {
		if b.Bucket.GetName() == string(p.ask.Bucket) {
			if err := quota("bucket", b.Usage); err != nil {
				return err
			}
		}
	}
	return quota("account", a.GetUsage().GetAccount())
}
