package coordinator

import (
	"cmp"
	"context"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// enforceLimits refuses, in a store below object.LevelLimits, what Apply refuses or corrects from
// that level on. The rows can change between this check and Apply, so only that level is exact.
func (c *Coordinator) enforceLimits(ctx context.Context, cmd *metapb.Command) error {
	const op = "coordinator.Propose"
	if row := c.node.Cluster(); row == nil || row.Level >= object.LevelLimits || !c.node.Leads() {
		return nil
	}
	if err := c.checkRetentionStart(cmd); err != nil || !meta.NeedsCheck(cmd) {
		return err
	}
	select {
	case c.limitCheckLock <- struct{}{}: // a check takes as much memory as Apply does
		defer func() { <-c.limitCheckLock }()
	case <-ctx.Done():
		return errs.WrapKind(op, errs.NotProposed, ctx.Err())
	}
	err := c.node.CheckLimits(cmd)
	if errs.Is(err, errs.LimitExceeded) {
		return err
	}
	return errs.WrapKind(op, errs.NotProposed, err)
}

// checkRetentionStart refuses a write to a bucket with a default retention while the leader's clock
// has jumped far ahead: Apply would begin the retention at that time, and nobody could shorten it.
func (c *Coordinator) checkRetentionStart(cmd *metapb.Command) error {
	ref := cmp.Or(cmd.GetPutObject().GetBucket(), cmd.GetCopyObject().GetBucket(), cmd.GetBatch().GetBucket(),
		cmd.GetCompleteUpload().GetUpload().GetBucket())
	if ref == nil || !c.localClock().beyondDowntime() {
		return nil
	}
	r := c.readClock()
	if r.majorityAgrees && !r.jumped() {
		return nil // the store may have been off for so long
	}
	a, err := c.node.Peek(&metapb.Query{
		Asker: &metapb.Asker{Level: meta.Level}, Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: ref.Name}},
	})
	if err != nil || a.GetBucket().GetLock() == nil {
		return nil
	}
	return errs.E("coordinator.Propose", errs.NotProposed, "bucket %q has a default retention, and %s", ref.Name, r.warning())
}
