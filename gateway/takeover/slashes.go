package takeover

import (
	"context"
	"fmt"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// adoptSlashRule makes the buckets of a takeover, and all later ones, drop leading slashes as MinIO
// does. A bucket whose policy prevents that keeps the policy, and is added to the losses in result.
func (t *Takeover) adoptSlashRule(ctx context.Context, result *ops.TakeoverLosses) error {
	buckets, err := t.Origins.Buckets(ctx)
	if err != nil {
		return err
	}
	var refusals []string
	for _, b := range buckets {
		bucket := b.Name
		err := t.Origins.SetLeadingSlashes(ctx, bucket, true)
		if errs.Is(err, errs.InvalidBucketState) {
			t.Log.Warn("unlike in MinIO, the bucket keeps leading slashes", zap.String("bucket", bucket), zap.Error(err))
			refusals = append(refusals, fmt.Sprintf("%s, and run minikv bucket %s --leading-slashes drop", errs.Message(err), bucket))
		} else if err != nil {
			return errs.Wrap("bucket "+bucket, err)
		}
	}
	if len(refusals) > 0 {
		loss := ops.OriginLoss{Property: object.SettingSlashes, Reason: refusals[0]}
		if len(refusals) > 1 {
			loss.Reason += fmt.Sprintf("; the log of the first start names all %d such buckets", len(refusals))
		}
		result.Losses = append(result.Losses, loss)
	}
	return t.Origins.SetLeadingSlashes(ctx, "", true)
}
