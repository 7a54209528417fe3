package coordinator

import (
	"context"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/metacmd"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// enforceLimits makes the leader of a store below object.LevelLimits refuse the commands that Apply
// refuses or corrects from that level on. The check is not exact, because rows can change before
// the command is applied.
func (c *Coordinator) enforceLimits(ctx context.Context, cmd *metapb.Command) error {
	const op = "coordinator.Propose"
	if row := c.node.Cluster(); row == nil || row.Level >= object.LevelLimits || !c.node.Leads() {
		return nil
	}
	rules := metacmd.Of(cmd)
	if err := c.checkRetentionStart(rules.RetentionBucket); err != nil || !rules.NeedsCheck {
		return err
	}
	select {
	case c.limitCheckLock <- struct{}{}: // one check at a time, since each needs as much memory as Apply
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
// has jumped far ahead. Apply would begin the retention at that wrong time, and nobody could
// shorten it. ref is nil for a command that starts no retention.
func (c *Coordinator) checkRetentionStart(ref *metapb.BucketRef) error {
	if ref == nil || !c.localClock().beyondDowntime() {
		return nil
	}
	r := c.readClock()
	if r.majorityAgrees && !r.jumped() {
		return nil // the store may simply have been switched off that long
	}
	a, err := c.node.Peek(&metapb.Query{
		Asker: &metapb.Asker{Level: meta.Level}, Q: &metapb.Query_GetBucket{GetBucket: &metapb.GetBucketQuery{Name: ref.Name}},
	})
	if err != nil || a.GetBucket().GetLock() == nil {
		return nil
	}
	return errs.E("coordinator.Propose", errs.NotProposed, "bucket %q has a default retention, and %s", ref.Name, r.warning())
}
