package coordinator

import (
	"context"
	"math"
	"time"

	"minikv/coordinator/upkeep"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// skipsQueueDelay reports whether deleted data is freed without waiting for Config.QueueDelay,
// because space is short.
func (c *Coordinator) skipsQueueDelay() bool {
	return c.cfg.Clock.Elapsed() < c.reclaiming.status().SkipDelayUntil || c.anyDiskFull()
}

// CollectIfDue does a step of garbage collection if one is due, or if space is short.
func (c *Coordinator) CollectIfDue(ctx context.Context) error {
	now := c.cfg.Clock.Elapsed()
	c.collectMu.Lock()
	due := now >= c.collectAt
	// Rows that had to stay are tried again only once a second, however often this is called.
	onlyNew := now < c.retryKeptAt && c.reclaiming.status().Hurry
	c.collectMu.Unlock()
	if !due && !c.skipsQueueDelay() {
		return nil
	}
	_, err := c.collect(ctx, onlyNew)
	return err
}

// CollectOnce does one step of garbage collection on the deletion queue. A row is due once this
// coordinator applied its log entry Config.QueueDelay ago, by the monotonic clock, so the wall
// clock times in entries do not matter. While space is short, rows whose data no reader needs are
// due too.
func (c *Coordinator) CollectOnce(ctx context.Context) (upkeep.Collected, error) {
	return c.collect(ctx, false)
}

// collect implements CollectOnce. If onlyNew is set, it skips the rows that it has passed before.
func (c *Coordinator) collect(ctx context.Context, onlyNew bool) (upkeep.Collected, error) {
	if c.cfg.Blobs == nil {
		return upkeep.Collected{}, nil
	}
	c.collectMu.Lock()
	defer c.collectMu.Unlock()
	applied, place := c.node.Applied(), &c.queuePlace
	backupYields := c.reclaiming.backupYields.Swap(false)
	switch {
	case place.Midway():
	case onlyNew && !backupYields:
		place.SkipTo(c.reclaiming.collected.Load())
	default:
		c.retryKeptAt = c.cfg.Clock.Elapsed() + collectSoon
	}
	short := c.skipsQueueDelay()
	upTo, keep := c.dueRows(applied, short, backupYields)
	place.Full, place.Keep = short, keep
	did, err := upkeep.Collect(ctx, c, c.cfg.Blobs, upTo, place)
	if !place.Midway() && short {
		c.reclaiming.collected.Store(min(upTo, applied))
	} else if !short { // rows that had to stay may have become free since
		c.reclaiming.collected.Store(0)
	}
	c.backlog.Store(place.Midway() && did.Runs+did.Parts > did.Waited)
	c.collectAt = c.cfg.Clock.Elapsed() + collectPause(c.cfg.QueueDelay, did, place.Midway())
	return did, err
}

// dueRows returns the log index up to which the rows of the deletion queue are due, and a function
// that selects those among them that a reader or a backup still needs.
func (c *Coordinator) dueRows(applied uint64, short, backupYields bool) (upTo uint64, keep func(uint64, *metapb.QueueRow) bool) {
	now := c.cfg.Clock.Elapsed()
	c.entryAges.record(applied, now)
	oldEnough := c.entryAges.newestOldEnough(now)
	if c.cfg.QueueDelay == 0 {
		oldEnough = math.MaxUint64
	}
	hold := c.backupHold.Load()
	if !short {
		return min(oldEnough, hold.from()), nil
	}
	if backupYields || (c.anyDiskFull() && !hold.isNarrow()) {
		hold = nil
	}
	reads := c.openReads()
	return max(oldEnough, reads.Unread), func(index uint64, row *metapb.QueueRow) bool {
		isRead := index > oldEnough && reads.Data[object.DataIDOf(row.Run, row.BodyId)]
		return isRead || hold.keeps(index, row)
	}
}

// untilCollect returns the time until the next call of CollectIfDue. It is short even if no step is
// due, so that a full disk is noticed.
func (c *Coordinator) untilCollect(time.Time) time.Duration {
	if c.reclaiming.status().Hurry {
		return reclaimAheadEvery
	}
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
