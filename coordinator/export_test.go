package coordinator

import (
	"context"
	"time"
)

func (c *Coordinator) ExpiryTime() time.Time { return c.expiryTime() }

// CheckClock runs one step of the leader's clockDuty.
func (c *Coordinator) CheckClock(ctx context.Context) error {
	return c.clockDuty().Step(ctx, c.cfg.Clock.Now())
}

func (c *Coordinator) ExpireDue(ctx context.Context) error {
	return c.expireDue(ctx, c.expiryTime().UnixMilli())
}

// Trimmer returns the step function of a new trimmer.
func (c *Coordinator) Trimmer() func(context.Context, time.Time) error { return c.trimDuty().Step }
