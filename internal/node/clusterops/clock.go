package clusterops

import (
	"context"
	"time"

	"minikv/coordinator"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

func clockOps(c *coordinator.Coordinator) []ops.Handler {
	show := func() *ops.ClockAnswer {
		wall, trusted := c.Times()
		return &ops.ClockAnswer{Leader: wall.UTC(), Trusted: trusted.UTC(), Warning: c.Status().ClockWarning}
	}
	return []ops.Handler{
		ops.Handle(ops.ClockShow, func(context.Context, *ops.None, ops.Progress) (*ops.ClockAnswer, error) { return show(), nil }),
		ops.Handle(ops.ClockAccept, func(ctx context.Context, q *ops.ClockAcceptRequest, _ ops.Progress) (*ops.ClockAnswer, error) {
			if a := show(); !q.Yes && !a.Trusted.IsZero() && a.Leader.Sub(a.Trusted) > time.Minute {
				return nil, errs.E(ops.ClockAccept.Name, errs.Invalid, "this moves the trusted time forward from %s to %s: retentions that end before "+
					"then end now, and objects that are due expire. If the later time is right, repeat the command with --yes",
					a.Trusted.Format(time.RFC3339), a.Leader.Format(time.RFC3339))
			}
			err := c.AcceptClock(ctx)
			return show(), err
		}),
	}
}
