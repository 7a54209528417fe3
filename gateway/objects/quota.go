package objects

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/meta/metacmd"
	"minikv/internal/ops"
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
	bucket, account, err := o.usageOf(ctx, p)
	if err != nil {
		return err
	}
	quota := func(what string, u *metapb.UsageRow) error {
		if q := u.GetQuotaBytes(); q > 0 && uint64(size) > q {
			return errs.E("", errs.QuotaExceeded, "the quota of the %s is %s; the body has %s", what, ops.BytesText(q), ops.BytesText(uint64(size)))
		}
		return nil
	}
	if err := quota("bucket", bucket); err != nil {
		return err
	}
	return quota("account", account)
}

// usageOf reads the usage of a permit's bucket and of its account. Either may be nil.
func (o *Objects) usageOf(ctx context.Context, p *Permit) (bucket, account *metapb.UsageRow, err error) {
	a, err := o.readUsage(ctx, p.Bucket())
	for _, b := range a.GetBuckets() {
		if b.Bucket.GetName() == p.Bucket().Name {
			bucket = b.Usage
		}
	}
	return bucket, a.GetAccount(), err
}

// explainQuota replaces the coordinator's refusal of a command by one that says what fills each
// quota. Callers from other accounts learn only the limits.
func (o *Objects) explainQuota(ctx context.Context, refusal error, cmd *metapb.Command, permits []*Permit) error {
	target := metacmd.Of(cmd).Bucket.GetName()
	i := slices.IndexFunc(permits, func(p *Permit) bool { return p.bucket.BucketRow != nil && p.Bucket().Name == target })
	if i < 0 {
		return refusal
	}
	p := permits[i]
	bucket, account, err := o.usageOf(ctx, p)
	if err != nil || (bucket.GetQuotaBytes() == 0 && account.GetQuotaBytes() == 0) { // A count of objects needs no explanation.
		return refusal
	}
	isOwner := p.ask.Who.CanonicalID == p.Bucket().Owner
	limits := slices.Concat(quotaLimits("bucket", bucket, isOwner), quotaLimits("account", account, isOwner))
	return errs.E("", errs.QuotaExceeded, "the write would exceed %s", strings.Join(limits, "; or "))
}

func quotaLimits(of string, u *metapb.UsageRow, withContents bool) (limits []string) {
	if u.GetQuotaBytes() > 0 {
		text := fmt.Sprintf("the %s's quota of %s", of, ops.BytesText(u.QuotaBytes))
		if withContents {
			text += ", of which " + quotaContents(u)
		}
		limits = append(limits, text)
	}
	if u.GetQuotaObjects() > 0 {
		text := fmt.Sprintf("the %s's quota of %d objects", of, u.QuotaObjects)
		if withContents {
			text += fmt.Sprintf(", of which it has %d", u.Objects)
		}
		limits = append(limits, text)
	}
	return limits
}

func quotaContents(u *metapb.UsageRow) string {
	text := "objects and their versions take " + ops.BytesText(u.Bytes)
	if u.UploadBytes > 0 {
		text += ", and incomplete uploads " + ops.BytesText(u.UploadBytes) + " (see minikv ls --incomplete)"
	}
	if u.SnapshotBytes > 0 {
		text += ", and snapshots " + ops.BytesText(u.SnapshotBytes)
	}
	return text
}

// Totals returns the number and the size of a bucket's objects, if the stored totals are exactly
// those of a listing. Otherwise it returns nil. The caller must have authorized a listing.
func (o *Objects) Totals(ctx context.Context, bucket *metapb.BucketRow) (*metapb.UsageRow, error) {
	a, err := o.readUsage(ctx, bucket)
	for _, b := range a.GetBuckets() {
		isSame := bytes.Equal(b.Bucket.GetId(), bucket.Id) && bucket.Alias == ""
		isPlain := b.Bucket.GetVersioning() == metapb.Versioning_UNVERSIONED && b.Bucket.GetOrigin() == 0
		if isSame && isPlain && len(b.Usage.GetSince()) == 0 {
			return b.Usage, nil
		}
	}
	return nil, err
}

func (o *Objects) readUsage(ctx context.Context, bucket *metapb.BucketRow) (*metapb.UsageAnswer, error) {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Usage{Usage: &metapb.UsageQuery{
		Account: bucket.Owner, Prefix: bucket.Name, Limit: 1, // the bucket sorts first among the names with this prefix
	}}})
	return a.GetUsage(), err
}
