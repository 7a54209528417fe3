package upkeep

import (
	"context"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
)

// Clock is the source of time for background loops. Tests replace it.
type Clock interface {
	// Now returns the wall clock time, which can jump if the clock is set.
	Now() time.Time
	// Elapsed returns the monotonic time since an arbitrary start. Use it to measure delays and
	// intervals.
	Elapsed() time.Duration
	// After is like time.After.
	After(d time.Duration) <-chan time.Time
}

// RealClock is the Clock of the operating system.
type RealClock struct{}

// Now returns time.Now().
func (RealClock) Now() time.Time { return time.Now() }

// Elapsed returns the time since the process started.
func (RealClock) Elapsed() time.Duration { return time.Since(processStart) }

var processStart = time.Now()

// After returns time.After(d).
func (RealClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

// IdleRate replaces the default rate limits of repairs and moves while clients are idle. In bytes
// per second, it is more than several spinning disks can write.
const IdleRate = 1 << 30

// Duty is a periodic background task of the leader.
type Duty struct {
	Name string
	// Next returns how long to wait before the next step. It is called before each step.
	Next func(now time.Time) time.Duration
	Step func(ctx context.Context, now time.Time) error
	// Wake, if not nil, ends a wait early.
	Wake <-chan struct{}
}

// Run repeats the duty's step until ctx ends. It logs errors and continues.
func (d Duty) Run(ctx context.Context, clock Clock, log *zap.Logger) {
	for {
		select {
		case <-clock.After(d.Next(clock.Now())):
		case <-d.Wake:
		case <-ctx.Done():
			return
		}
		err := d.Step(ctx, clock.Now())
		switch {
		case err == nil || ctx.Err() != nil:
		case errs.Is(err, errs.NotLeader), errs.Is(err, errs.Unavailable), errs.Is(err, errs.NotProposed):
			log.Debug("a background task of the leader is postponed", zap.String("duty", d.Name), zap.Error(err))
		default:
			log.Warn("a background task of the leader failed", zap.String("duty", d.Name), zap.Error(err))
		}
	}
}

// Every returns a function for Duty.Next that always waits for d.
func Every(d time.Duration) func(time.Time) time.Duration {
	return func(time.Time) time.Duration { return d }
}
