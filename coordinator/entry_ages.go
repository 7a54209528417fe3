package coordinator

import (
	"context"
	"sync"
	"time"
)

// entryAges knows which entries were applied here long enough ago, by a clock that is never set.
// Every coordinator keeps it, leading or not, so that a new leader knows; one that has just started
// knows of none yet, and what waits for its age waits a little longer.
type entryAges struct {
	delay time.Duration

	mu      sync.Mutex // guards seen
	samples []indexSample
}

// indexSample was applied at a time of the clock, or before.
type indexSample struct {
	index uint64
	at    time.Duration
}

// samplesPerDelay is how many looks there are in a delay.
const samplesPerDelay = 8

func (a *entryAges) sampleInterval() time.Duration {
	return max(a.delay/samplesPerDelay, 50*time.Millisecond)
}

// record says that all up to index is applied now.
func (a *entryAges) record(index uint64, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.samples); n > 0 && now-a.samples[n-1].at < a.sampleInterval() {
		return
	}
	old := 0 // of those that are old enough only the newest counts
	for old+1 < len(a.samples) && now-a.samples[old+1].at >= a.delay {
		old++
	}
	a.samples = append(a.samples[old:], indexSample{index, now})
}

// newestOldEnough is the newest entry known to have been applied for the delay; 0: none is.
func (a *entryAges) newestOldEnough(now time.Duration) uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	index := uint64(0)
	for _, s := range a.samples {
		if now-s.at >= a.delay {
			index = max(index, s.index)
		}
	}
	return index
}

// watchEntryAges notes what is applied until ctx ends.
func (c *Coordinator) watchEntryAges(ctx context.Context) {
	for {
		c.entryAges.record(c.node.Applied(), c.cfg.Clock.Elapsed())
		select {
		case <-c.cfg.Clock.After(c.entryAges.sampleInterval()):
		case <-ctx.Done():
			return
		}
	}
}
