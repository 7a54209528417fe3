package races

import (
	"time"

	"minikv/coordinator/upkeep"
)

// startedClock is a clock whose monotonic time begins at zero. That of upkeep.RealClock counts from
// the start of the process, and is negative in simulated time.
type startedClock struct {
	upkeep.RealClock
	started time.Time
}

func newClock() startedClock { return startedClock{started: time.Now()} }

func (c startedClock) Elapsed() time.Duration { return time.Since(c.started) }
