package throttle

import (
	"slices"
	"time"
)

// Minimum is the least of recent durations. It remembers the last few periods that had a sample,
// so without samples it keeps its value. The zero value has no sample.
type Minimum struct {
	periods []time.Duration // the least sample of each, oldest first
	began   time.Time       // of the newest period
}

// Add records a sample, and keeps at most the given number of periods.
func (m *Minimum) Add(d time.Duration, now time.Time, period time.Duration, periods int) {
	if last := len(m.periods) - 1; last >= 0 && now.Sub(m.began) < period {
		m.periods[last] = min(m.periods[last], d)
		return
	}
	m.periods = append(m.periods[max(0, len(m.periods)+1-periods):], d)
	m.began = now
}

// Value returns the minimum, or 0 if there was no sample.
func (m *Minimum) Value() time.Duration {
	if len(m.periods) == 0 {
		return 0
	}
	return slices.Min(m.periods)
}

// Periods returns the number of periods that Value covers.
func (m *Minimum) Periods() int { return len(m.periods) }
