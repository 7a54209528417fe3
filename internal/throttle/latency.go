package throttle

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// OverlapGap is the shortest time between the starts of overlapping calls. It limits their cost
	// to that of 200 calls a second.
	OverlapGap = 5 * time.Millisecond
	// OverlapMax is the maximum number of overlapping calls. Half of them fill the least latency, and
	// the rest are for calls that take longer.
	OverlapMax = 64
	// SlowFrom is the least latency at which calls may overlap.
	SlowFrom = 2 * OverlapGap
	// Latency remembers the last two periods that had a call.
	latencyPeriod, latencyPeriods = time.Second, 2
)

// Latency tracks the least time that a recent call took. A busy machine delays some calls, but a
// long link or a slow disk delays all of them. Only then is it worth starting a batch before the
// previous one has ended, because smaller batches cost more CPU time.
//
// The zero value is ready to use, and counts calls as quick. It is safe for concurrent use.
type Latency struct {
	least atomic.Int64

	mu     sync.Mutex
	recent Minimum
}

// Observe records the duration of a successful call.
func (l *Latency) Observe(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recent.Add(took, time.Now(), latencyPeriod, latencyPeriods)
	if l.recent.Periods() == latencyPeriods {
		l.least.Store(int64(l.recent.Value()))
	}
}

// Least returns the least duration of a recent call.
func (l *Latency) Least() time.Duration { return time.Duration(l.least.Load()) }

// Overlap reports whether another call may start beside the given number of running ones, and how
// long after the start of the latest.
func (l *Latency) Overlap(running int) (gap time.Duration, ok bool) {
	least := l.Least()
	if least < SlowFrom {
		return 0, false
	}
	gap = max(OverlapGap, least/(OverlapMax/2))
	return gap, running < 2*int(least/gap)
}
