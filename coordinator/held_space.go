package coordinator

import (
	"context"
	"sync"
	"time"

	"minikv/coordinator/upkeep"
	"minikv/proto/coordpb"
)

// While space is short, what was deleted is freed as soon as no reader can need it, instead of
// after Config.QueueDelay. Gateways say up to which entry that is: see objects.Unread.

// Bounds of counting what takes room and is in no object.
const (
	heldRowsMax     = 200000      // looked at
	heldCacheFactor = 50          // a count is made again after so many times what the last one took,
	heldAgeMax      = time.Minute // but no later: the process may have stood still
)

// heldCache is the last count.
type heldCache struct {
	mu   sync.Mutex
	last *coordpb.Held
	next time.Time
}

// anyDiskFull reports whether this coordinator's disk or any volume is full. Writes may still work.
func (c *Coordinator) anyDiskFull() bool {
	if c.space.isShort() || c.cfg.VolumeFull != nil && c.cfg.VolumeFull() {
		return true
	}
	now := c.cfg.Clock.Now()
	for _, h := range c.registry.Volumes.All() {
		if h.Last.Full && now.Sub(h.At) < suspectAfter {
			return true
		}
	}
	return false
}

// safeDeleteIndex is an entry up to which no reader needs what was deleted. 0: none is known.
func (c *Coordinator) safeDeleteIndex() uint64 {
	if c.cfg.Unread != nil {
		return c.cfg.Unread(c.node.Applied())
	}
	now := c.cfg.Clock.Now()
	return c.registry.Readers.Unread(now, c.registry.Volumes.Age(now))
}

// CollectIfDue goes through the deletion queue when it is time for that, and at once
// while space is short.
func (c *Coordinator) CollectIfDue(ctx context.Context) error {
	c.collectMu.Lock()
	due := c.cfg.Clock.Elapsed() >= c.collectAt
	c.collectMu.Unlock()
	if !due && !c.skipsQueueDelay() {
		return nil
	}
	_, err := c.CollectOnce(ctx)
	return err
}

// Held is what takes room and is in no object, as counted a moment ago. Only the leader counts;
// nil: it is another one.
func (c *Coordinator) Held() *coordpb.Held {
	if _, err := c.node.Ready(); err != nil {
		return nil
	}
	c.held.mu.Lock()
	defer c.held.mu.Unlock()
	began := time.Now()
	if c.held.last != nil && began.Before(c.held.next) {
		return c.held.last
	}
	h, err := c.node.Held(heldRowsMax)
	if err != nil {
		return nil
	}
	c.held.next = began.Add(min(heldCacheFactor*time.Since(began), heldAgeMax))
	c.held.last = &coordpb.Held{
		DeletedBytes: h.Deleted, UploadBytes: h.Uploads, UploadOldestMs: h.UploadOldest, More: h.More,
	}
	if h.Deleted > 0 {
		delay := c.cfg.QueueDelay + c.cfg.QueueDelay/samplesPerDelay + collectPause(c.cfg.QueueDelay, upkeep.Collected{}, false)
		if h.InParts {
			delay *= 2
		}
		c.held.last.DeletedDueMs = h.DeletedLastMs + delay.Milliseconds()
	}
	return c.held.last
}

// HeldIfShort is Held while a disk is full; else nil.
func (c *Coordinator) HeldIfShort() *coordpb.Held {
	if !c.anyDiskFull() {
		return nil
	}
	return c.Held()
}
