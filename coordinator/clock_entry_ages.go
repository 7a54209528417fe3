package coordinator

import (
	"context"
	"sync"
	"time"
)

// entryAges tracks which log entries this coordinator applied at least delay ago, by the monotonic
// clock. Garbage collection uses it to find the rows of the deletion queue that are due. Followers
// track it too, so that a new leader has the information. After a restart no entry is old yet, so
// deletions wait a little longer.
type entryAges struct {
	delay time.Duration

	mu      sync.Mutex // guards samples
	samples []indexSample
}

// indexSample records that the log was applied up to index at the monotonic time at.
type indexSample struct {
	index uint64
	at    time.Duration
}

// samplesPerDelay is how many times the applied index is sampled within one delay.
const samplesPerDelay = 8

func (a *entryAges) sampleInterval() time.Duration {
	return max(a.delay/samplesPerDelay, 50*time.Millisecond)
}

// record notes that all entries up to index have been applied by the time now.
func (a *entryAges) record(index uint64, now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if n := len(a.samples); n > 0 && now-a.samples[n-1].at < a.sampleInterval() {
		return
	}
	old := 0 // of the samples that are old enough, only the newest is kept
	for old+1 < len(a.samples) && now-a.samples[old+1].at >= a.delay {
		old++
	}
	a.samples = append(a.samples[old:], indexSample{index, now})
}

// newestOldEnough returns the highest index that is known to have been applied at least delay ago,
// or 0 if there is none.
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

// watchEntryAges samples the applied index periodically until ctx ends.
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
