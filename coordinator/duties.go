package coordinator

import (
	"context"
	"math"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/upkeep"
)

// runDuties runs the leader's background loops until ctx ends, and waits for them to return.
func (c *Coordinator) runDuties(ctx context.Context) {
	var wg sync.WaitGroup
	if c.locator != nil { // the locator starts first, because other duties wait for it
		c.locator.Start(ctx, &wg)
	}
	for _, d := range c.duties() {
		wg.Go(func() { d.Run(ctx, c.cfg.Clock, c.cfg.Log) })
	}
	if c.cfg.Moves != nil {
		wg.Go(func() { c.runMover(ctx) })
	}
	if c.repair != nil {
		wg.Go(func() { c.repair.Run(ctx) })
		wg.Go(func() { c.comparer.Run(ctx) })
	}
	wg.Wait()
}

// duties returns the leader's periodic tasks.
func (c *Coordinator) duties() []upkeep.Duty {
	duties := []upkeep.Duty{
		{Name: "watch volumes", Next: upkeep.Every(watchEvery), Step: func(ctx context.Context, _ time.Time) error {
			c.watchSettings()
			return c.WatchOnce(ctx)
		}},
		{Name: "tick the epoch", Next: c.untilTick, Step: func(ctx context.Context, _ time.Time) error {
			return c.TickIfDue(ctx)
		}},
		{Name: "collect", Next: c.untilCollect, Step: func(ctx context.Context, _ time.Time) error {
			return c.CollectIfDue(ctx)
		}},
		{Name: "forget completed uploads", Next: upkeep.Every(pruneEvery), Step: func(ctx context.Context, _ time.Time) error {
			_, err := upkeep.PruneCompleted(ctx, c, c.expiryTime().Add(-c.cfg.CompletedKeep))
			return err
		}},
		{Name: "hand over leadership on a full disk", Next: upkeep.Every(spaceEvery), Step: c.handOverIfFull},
		{Name: "count buckets", Next: upkeep.Every(countEvery), Step: c.countBuckets},
		{Name: "replace disks", Next: upkeep.Every(watchEvery), Step: c.retireVolumes},
		c.clockDuty(),
		c.trimDuty(),
		c.feedDuty(),
		c.restoreDuty(),
	}
	return append(duties, c.expiryDuties()...)
}

// untilTick returns the time until the next check of the epoch's age, which is at most a tenth of
// the epoch interval. Each check also saves the age, so little of it is lost if the process is
// killed.
func (c *Coordinator) untilTick(time.Time) time.Duration {
	return max(min(c.cfg.EpochInterval/10, time.Minute), time.Millisecond)
}

// TickIfDue increments the epoch if it has lasted for Config.EpochInterval.
func (c *Coordinator) TickIfDue(ctx context.Context) error {
	l, err := c.layout(ctx)
	if err != nil || len(l.GetCluster().GetId()) == 0 {
		return err
	}
	if c.epochAge.observe(l.Cluster.Epoch, c.cfg.Clock.Elapsed()) < c.cfg.EpochInterval {
		return nil
	}
	return c.TickOnce(ctx)
}

// TickOnce increments the epoch immediately.
func (c *Coordinator) TickOnce(ctx context.Context) error {
	row, err := upkeep.Tick(ctx, c, c.cfg.HorizonLag, c.epochAge.current(c.cfg.Clock.Elapsed()), c.readClock().credible())
	if err == nil {
		c.epochAge.observe(row.GetEpoch(), c.cfg.Clock.Elapsed())
		c.cfg.Log.Info("epoch", zap.Uint64("epoch", row.GetEpoch()), zap.Uint64("horizon", row.GetHorizon()))
	}
	return err
}

// CollectOnce does one step of garbage collection on the deletion queue. A row is due once this
// coordinator applied its log entry Config.QueueDelay ago, by the monotonic clock, so the wall
// clock times in entries do not matter. While space is short, rows whose data no reader needs are
// due too.
func (c *Coordinator) CollectOnce(ctx context.Context) (upkeep.Collected, error) {
	v := c.cfg.Blobs
	if v == nil {
		return upkeep.Collected{}, nil
	}
	now := c.cfg.Clock.Elapsed()
	c.entryAges.record(c.node.Applied(), now)
	upTo := c.entryAges.newestOldEnough(now)
	switch {
	case c.cfg.QueueDelay == 0:
		upTo = math.MaxUint64
	case c.skipsQueueDelay():
		upTo = max(upTo, c.safeDeleteIndex())
	}
	c.collectMu.Lock()
	defer c.collectMu.Unlock()
	if held := c.holdAfter.Load(); held != 0 && !c.skipsQueueDelay() {
		upTo = min(upTo, held)
	}
	c.queuePlace.Full = c.anyDiskFull()
	did, err := upkeep.Collect(ctx, c, v, upTo, &c.queuePlace)
	c.backlog.Store(c.queuePlace.Midway() && did.Runs+did.Parts > did.Waited)
	c.collectAt = c.cfg.Clock.Elapsed() + collectPause(c.cfg.QueueDelay, did, c.queuePlace.Midway())
	return did, err
}

// untilCollect returns the time until the next call of CollectIfDue. It is short even if no step is
// due, so that a full disk is noticed.
func (c *Coordinator) untilCollect(time.Time) time.Duration {
	c.collectMu.Lock()
	defer c.collectMu.Unlock()
	return min(collectSoon, max(c.collectAt-c.cfg.Clock.Elapsed(), time.Millisecond))
}

// collectPause returns the pause between two collection steps. If a step stopped at its limit, the
// next follows soon, unless most of its rows are waiting for volumes. With one step a minute,
// collection could not keep up with more than 273 deleted objects per second.
func collectPause(delay time.Duration, did upkeep.Collected, midway bool) time.Duration {
	pause := min(collectEveryMax, max(delay/4, 100*time.Millisecond))
	if midway && did.Runs+did.Parts > did.Waited {
		return min(collectSoon, pause)
	}
	return pause
}
