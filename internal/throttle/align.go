package throttle

import (
	"sync"
	"time"
)

// Align shortens a pause of whole seconds so that it ends on a full second of the clock. Periodic
// tasks that wait like this wake an idle process once, instead of once each. All other pauses are
// returned unchanged.
func Align(pause time.Duration) time.Duration {
	if pause <= 0 || pause%time.Second != 0 {
		return pause
	}
	return pause - time.Duration(time.Now().Nanosecond())
}

// Ticker is like time.Ticker, but its ticks are aligned as by Align.
type Ticker struct {
	C <-chan time.Time

	mu    sync.Mutex
	timer *time.Timer // nil after Stop
}

// NewTicker returns a running Ticker. The caller must stop it.
func NewTicker(every time.Duration) *Ticker {
	ticks := make(chan time.Time, 1)
	t := &Ticker{C: ticks}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(Align(every), func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.timer == nil {
			return
		}
		t.timer.Reset(Align(every))
		select {
		case ticks <- time.Now():
		default:
		}
	})
	return t
}

// Stop ends the ticks.
func (t *Ticker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
	}
}
