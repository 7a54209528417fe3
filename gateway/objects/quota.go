package objects

import (
	"context"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// quotaCheckBytes is the body size from which quotas are checked before the body is read.
const quotaCheckBytes = 8 << 20

// checkQuota refuses a body that exceeds the entire quota of its bucket or account, before the body
// is read. It ignores the current usage, because the object may replace another one. The
// coordinator enforces the exact quota when it applies the write.
func (o *Objects) checkQuota(ctx context.Context, p *Permit, size int64) error {
	if size < quotaCheckBytes {
		return nil
	}
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{
		Account: p.Bucket().Owner, Prefix: string(p.ask.Bucket), Limit: 1, // the bucket sorts first among the names with this prefix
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
