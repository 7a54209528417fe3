package coordinator

import (
	"context"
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
		{Name: "hand over leadership on a full disk", Next: upkeep.Every(spaceEvery), Step: c.handOverIfFull},
		{Name: "count buckets", Next: upkeep.Every(countEvery), Step: c.countBuckets},
		{Name: "replace disks", Next: upkeep.Every(watchEvery), Step: c.retireVolumes},
		c.clockDuty(),
		c.trimDuty(),
		c.feedDuty(),
		c.restoreDuty(),
		c.raiseDuty(),
	}
	if c.cfg.Raft.Transport != nil {
		duties = append(duties, upkeep.Duty{Name: "forget reached goals", Next: upkeep.Every(watchEvery), Step: c.forgetReachedGoals})
	}
	if c.cfg.Measured != nil && c.cfg.StatusOf != nil {
		duties = append(duties, c.bestLeaderDuty())
	}
	return append(duties, c.expiryDuties()...)
}

// epochCheckEvery returns how often the epoch's age is checked and saved, so that little of it is
// lost if the process is killed.
func (c *Coordinator) epochCheckEvery() time.Duration {
	return max(min(c.cfg.EpochInterval/10, time.Minute), time.Millisecond)
}

// untilTick returns the time until the next check of the epoch's age.
func (c *Coordinator) untilTick(time.Time) time.Duration {
	left := c.cfg.EpochInterval - c.epochAge.current(c.cfg.Clock.Elapsed())
	if left <= 0 { // the last attempt has failed, or came a moment too early
		return min(time.Second, c.epochCheckEvery())
	}
	return min(left, c.epochCheckEvery())
}

// TickIfDue increments the epoch if it has lasted for Config.EpochInterval. It forgets old
// completed uploads at the same time, so that idle disks wake up only once for both.
func (c *Coordinator) TickIfDue(ctx context.Context) error {
	l, err := c.layout(ctx)
	if err != nil || len(l.GetCluster().GetId()) == 0 {
		return err
	}
	if c.epochAge.observe(l.Cluster.Epoch, c.cfg.Clock.Elapsed()) < c.cfg.EpochInterval {
		return nil
	}
	if err := c.TickOnce(ctx); err != nil {
		return err
	}
	_, err = upkeep.PruneCompleted(ctx, c, c.expiryTime().Add(-c.cfg.CompletedKeep))
	return err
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
