package coordinator

import (
	"context"
	"time"

	"minikv/coordinator/expiry"
	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/lifecycle"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Times of the duties by which objects expire.
const (
	walkPause         = 100 * time.Millisecond // between two pages of 1,000 rows: 100 million take 3 hours, and 1 % of a core
	walkBacklogFactor = 10                     // times walkPause while the deletion queue has a backlog
	walkIdle          = time.Minute            // until the leader looks again whether a day has begun
	dueEvery          = time.Second            // for objects with a time of their own
	// ClockAhead is how far the clock may be ahead of the trusted time: past that, objects expire by
	// the trusted time.
	ClockAhead = 48 * time.Hour
)

// expiryDuties is what has objects go by themselves.
func (c *Coordinator) expiryDuties() []upkeep.Duty {
	w := &expiry.Walker{Metadata: c, Day: lifecycle.Day(c.cfg.Day)}
	idle, pause := min(walkIdle, c.cfg.Day/10), min(walkPause, c.cfg.Day/100)
	next := pause
	return []upkeep.Duty{
		{Name: "expire objects by rules", Next: func(time.Time) time.Duration { return next }, Step: func(ctx context.Context, _ time.Time) error {
			if c.node.Cluster().GetLevel() >= object.LevelSoftDelete {
				w.By = object.LifecycleActor
			}
			more, err := w.Step(ctx, c.expiryTime())
			next = idle
			if more && err == nil {
				next = pause
				if c.backlog.Load() {
					next *= walkBacklogFactor
				}
			}
			return err
		}},
		{Name: "expire objects in their time", Next: upkeep.Every(dueEvery), Step: func(ctx context.Context, _ time.Time) error {
			return c.expireDue(ctx, c.expiryTime().UnixMilli())
		}},
	}
}

// Unsure is how far a clock is ahead of the trusted time, if that is too far for objects to expire
// by that clock; else 0.
func Unsure(c *metapb.ClusterRow, now time.Time) time.Duration {
	if ahead := now.Sub(time.UnixMilli(c.GetSureMs())); c.GetSureMs() > 0 && ahead > ClockAhead {
		return ahead
	}
	return 0
}

// expireDue has those removed whose own time has come.
func (c *Coordinator) expireDue(ctx context.Context, now int64) error {
	for {
		if s := c.Counts(); s.GetNextDueMs() == 0 || s.NextDueMs > now || meta.ExpiryPaused(s) {
			return nil
		}
		r, err := upkeep.Propose(ctx, c, "coordinator.ExpireDue", &metapb.Command{Op: &metapb.Command_ExpireDue{ExpireDue: &metapb.ExpireDue{BeforeMs: now}}})
		if err != nil || r.GetReleased().GetDone() {
			return err
		}
	}
}
