package monitor

import (
	"sync"
	"sync/atomic"
	"time"
)

// A node is idle if its storage requests take less than idleBusyMax in each idleWindow.
const (
	idleWindow  = time.Second
	idleBusyMax = 100 * time.Millisecond
)

// idleMeter measures the time that storage requests take.
type idleMeter struct {
	busy atomic.Int64 // nanoseconds of the requests that have ended in the current window

	mu      sync.Mutex
	began   time.Time // of the current window
	wasBusy bool      // in the previous window
}

// Idle reports whether clients leave this node nearly unused. It must be called about once a
// second, or more often.
func (r *Requests) Idle() bool {
	m := &r.idle
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.began) >= idleWindow {
		m.began = time.Now()
		m.wasBusy = time.Duration(m.busy.Swap(0)) >= idleBusyMax
	}
	if m.wasBusy {
		return false
	}
	busy := time.Duration(m.busy.Load())
	for _, e := range r.runningNow() {
		if e.Storage {
			busy += e.Took
		}
	}
	return busy < idleBusyMax
}
