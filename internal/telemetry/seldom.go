package telemetry

import (
	"sync/atomic"
	"time"
)

// Seldom limits a log message that many requests could write to once per minute. The zero value is
// ready to use.
type Seldom struct {
	next    atomic.Int64 // earliest time of the next message, in nanoseconds since started
	omitted atomic.Int64
}

const seldomEvery = time.Minute

var started = time.Now()

// Tell reports whether the message may be logged now. If so, it also returns the number of messages
// that were suppressed since the last one.
func (s *Seldom) Tell() (now bool, omitted int64) {
	t, next := int64(time.Since(started)), s.next.Load()
	if t < next || !s.next.CompareAndSwap(next, t+int64(seldomEvery)) {
		s.omitted.Add(1)
		return false, 0
	}
	return true, s.omitted.Swap(0)
}
