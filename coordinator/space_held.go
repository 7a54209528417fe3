package coordinator

import (
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/upkeep"
	"minikv/internal/object"
	"minikv/proto/coordpb"
)

// While space is short, deleted data is freed as soon as no reader can need it, instead of after
// Config.QueueDelay. Each gateway reports the log index up to which that is so; see Objects.Unread
// in gateway/objects.

// These constants limit the cost of Held.
const (
	heldRowsMax     = 200000 // the most rows that one count reads
	heldCacheFactor = 50     // a count is cached for this multiple of the time that it took
	// heldAgeMax caps the time for which a count is cached, since a paused process can make a count
	// seem very slow.
	heldAgeMax = time.Minute
)

// heldCache caches the last result of Held.
type heldCache struct {
	mu   sync.Mutex
	last *coordpb.Held
	next time.Time
}

// anyDiskFull reports whether this coordinator's disk or any volume is full. Writes may still
// succeed on other volumes.
func (c *Coordinator) anyDiskFull() bool {
	if c.space.isShort() || (c.cfg.VolumeFull != nil && c.cfg.VolumeFull()) {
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

// safeDeleteIndex returns a log index such that no reader needs the data that entries up to it have
// deleted, or 0 if none is known.
func (c *Coordinator) safeDeleteIndex() uint64 {
	if c.cfg.Unread != nil {
		return c.cfg.Unread(c.node.Applied())
	}
	now := c.cfg.Clock.Now()
	return c.registry.Readers.Unread(now, c.registry.Volumes.Age(now))
}

// openReads is like safeDeleteIndex, but names the data of downloads instead of waiting for them.
func (c *Coordinator) openReads() object.OpenReads {
	switch {
	case c.cfg.OpenReads != nil:
		return c.cfg.OpenReads(c.node.Applied())
	case c.cfg.Unread != nil:
		return object.OpenReads{Unread: c.safeDeleteIndex()}
	}
	now := c.cfg.Clock.Now()
	writesWait := c.reclaiming.status().Rooms.WritesWait()
	return c.registry.Readers.OpenReads(now, c.registry.Volumes.Age(now), writesWait)
}

// Held returns the space that deleted data and open uploads occupy, from a recent count. It returns
// nil if this coordinator is not the leader.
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

// HeldIfShort returns Held while any disk is full, and nil otherwise.
func (c *Coordinator) HeldIfShort() *coordpb.Held {
	if !c.anyDiskFull() {
		return nil
	}
	held := proto.CloneOf(c.Held())
	if held != nil {
		c.explainShortage(held)
	}
	return held
}

// explainShortage adds to held the most bytes that any full disk lacks, and the known causes.
func (c *Coordinator) explainShortage(held *coordpb.Held) {
	_, held.LackingBytes = c.space.state()
	held.Quota = c.space.shortfall().Quota
	add := func(r *coordpb.VolumeRoom) {
		held.LackingBytes = max(held.LackingBytes, uint64(r.GetLackingBytes()))
		held.Quota = held.Quota || r.GetQuota()
		held.NotFreeing = held.NotFreeing || (r.GetNotFreeing() && r.GetBytes() < 0)
	}
	if c.cfg.VolumeRoom != nil {
		add(c.cfg.VolumeRoom())
	}
	now := c.cfg.Clock.Now()
	for _, h := range c.registry.Volumes.All() {
		if now.Sub(h.At) < suspectAfter {
			add(h.Last.GetRoom())
		}
	}
}
