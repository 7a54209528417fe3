package coordinator

import (
	"context"
	"math"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/upkeep"
)

// runDuties runs the leader's loops until ctx ends, and waits for them.
func (c *Coordinator) runDuties(ctx context.Context) {
	var wg sync.WaitGroup
	if c.locator != nil { // first, because other duties wait for it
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

// untilTick looks at least every tenth of an interval, and often enough to remember most of it when
// the process is killed.
func (c *Coordinator) untilTick(time.Time) time.Duration {
	return max(min(c.cfg.EpochInterval/10, time.Minute), time.Millisecond)
}

// TickIfDue ticks the epoch when it has lasted for the interval.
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

// TickOnce ticks the epoch now.
func (c *Coordinator) TickOnce(ctx context.Context) error {
	row, err := upkeep.Tick(ctx, c, c.cfg.HorizonLag, c.epochAge.current(c.cfg.Clock.Elapsed()), c.readClock().credible())
	if err == nil {
		c.epochAge.observe(row.GetEpoch(), c.cfg.Clock.Elapsed())
		c.cfg.Log.Info("epoch", zap.Uint64("epoch", row.GetEpoch()), zap.Uint64("horizon", row.GetHorizon()))
	}
	return err
}

// CollectOnce goes through the deletion queue once. What is due was queued by an entry that this
// coordinator applied a delay ago by its own clock: what the wall clocks say, which leaders stamp
// entries with, does not matter. While space is short, what no reader needs is due, too.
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
	c.queuePlace.Full = c.anyDiskFull()
	did, err := upkeep.Collect(ctx, c, v, upTo, &c.queuePlace)
	c.backlog.Store(c.queuePlace.Midway() && did.Runs+did.Parts > did.Waited)
	c.collectAt = c.cfg.Clock.Elapsed() + collectPause(c.cfg.QueueDelay, did, c.queuePlace.Midway())
	return did, err
}

// untilCollect looks often enough to notice that space is short.
func (c *Coordinator) untilCollect(time.Time) time.Duration {
	c.collectMu.Lock()
	defer c.collectMu.Unlock()
	return min(collectSoon, max(c.collectAt-c.cfg.Clock.Elapsed(), time.Millisecond))
}

// collectPause is the time from a step to the next. One that ended at its bound is followed soon,
// unless most of what it saw must wait for volumes: at a step a minute, a store that replaces more
// than 273 objects a second would never catch up.
func collectPause(delay time.Duration, did upkeep.Collected, midway bool) time.Duration {
	pause := min(collectEveryMax, max(delay/4, 100*time.Millisecond))
	if midway && did.Runs+did.Parts > did.Waited {
		return min(collectSoon, pause)
	}
	return pause
}
