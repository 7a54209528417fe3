package coordinator

import (
	"context"
	"time"

	"minikv/coordinator/expiry"
	"minikv/coordinator/meta"
	"minikv/coordinator/upkeep"
	"minikv/internal/meta/lifecycle"
	"minikv/internal/meta/storesettings"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These constants set the timing of the duties that expire objects.
const (
	// walkPause is the pause after a full page of 1,000 rows in the lifecycle scan; less work gives a
	// shorter one. It keeps the CPU cost low, and 100 million rows take about 3 hours.
	walkPause         = 100 * time.Millisecond
	walkBacklogFactor = 10          // multiplies walkPause while the deletion queue has a backlog
	walkIdle          = time.Minute // pause between checks for the start of a new day
	dueEvery          = time.Second // interval of the check for objects whose time to live has ended
	// ClockAhead is how far the wall clock may be ahead of the trusted time. Beyond that, objects
	// expire by the trusted time instead.
	ClockAhead = 48 * time.Hour
)

// expiryDuties returns the duties that apply lifecycle rules, times to live and the expiry of
// uploads.
func (c *Coordinator) expiryDuties() []upkeep.Duty {
	w := &expiry.Walker{Metadata: c, Day: lifecycle.Day(c.cfg.Day)}
	idle, pause := min(walkIdle, c.cfg.Day/10), min(walkPause, c.cfg.Day/100)
	next := pause
	applyRules := func(ctx context.Context, _ time.Time) error {
		more, err := w.Step(ctx, c.expiryTime())
		next = idle
		if more && err == nil {
			next = time.Duration(w.Work() * float64(pause))
			if c.backlog.Load() {
				next *= walkBacklogFactor
			}
		}
		return err
	}
	return []upkeep.Duty{
		{Name: "expire objects by rules", Next: func(time.Time) time.Duration { return next }, Step: applyRules},
		{Name: "expire objects in their time", Next: upkeep.Every(dueEvery), Step: func(ctx context.Context, _ time.Time) error {
			return c.expireDue(ctx, c.expiryTime().UnixMilli())
		}},
		c.uploadExpiryDuty(),
	}
}

// uploadExpiryDuty returns the duty that applies storesettings.Settings.UploadExpiry. It reads the
// setting from the local metadata, so that an idle cluster exchanges no messages for it.
func (c *Coordinator) uploadExpiryDuty() upkeep.Duty {
	peek := func(_ context.Context, q *metapb.Query) (*metapb.Answer, error) { return c.node.Peek(q) }
	var lastScan time.Time
	step := func(ctx context.Context, now time.Time) error {
		if s := c.Counts(); s.GetUploads() == 0 || meta.ExpiryPaused(s) {
			return nil
		}
		settings, err := storesettings.Read(ctx, peek)
		after := settings.OrZero().UploadExpiry
		if err != nil || after == 0 || now.Sub(lastScan).Abs() < expiry.UploadScanInterval(after) {
			return err
		}
		lastScan = now
		return expiry.AbortIdleUploads(ctx, c, c.expiryTime().Add(-after), object.LifecycleActor, c.cfg.Log)
	}
	return upkeep.Duty{Name: "expire abandoned uploads", Next: upkeep.Every(dueEvery), Step: step}
}

// Unsure returns how far now is ahead of the cluster's trusted time if that exceeds ClockAhead, so
// that objects must not expire by that clock. Otherwise it returns 0.
func Unsure(c *metapb.ClusterRow, now time.Time) time.Duration {
	if ahead := now.Sub(time.UnixMilli(c.GetSureMs())); c.GetSureMs() > 0 && ahead > ClockAhead {
		return ahead
	}
	return 0
}

// expireDue deletes the objects whose time to live has ended by now, which is in Unix milliseconds.
func (c *Coordinator) expireDue(ctx context.Context, now int64) error {
	for {
		if s := c.Counts(); s.GetNextDueMs() == 0 || s.NextDueMs > now || meta.ExpiryPaused(s) {
			return nil
		}
		cmd := &metapb.Command{Op: &metapb.Command_ExpireDue{ExpireDue: &metapb.ExpireDue{BeforeMs: now}}}
		r, err := upkeep.Propose(ctx, c, "coordinator.ExpireDue", cmd)
		if err != nil || r.GetReleased().GetDone() {
			return err
		}
	}
}
