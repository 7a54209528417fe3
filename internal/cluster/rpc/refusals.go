package rpc

import (
	"sync"
	"time"

	"go.uber.org/zap"
)

// At most refusalLines refusals are logged in each refusalWindow. Anyone who can reach a port can
// cause refusals as fast as the network allows.
const (
	refusalLines  = 20
	refusalWindow = 10 * time.Second
)

// Refusals is a rate-limited log of refused connections and calls. It logs the first few refusals
// of each time window, and adds the number of suppressed ones to the next line. It is safe for
// concurrent use.
type Refusals struct {
	log *zap.Logger
	now func() time.Time

	mu          sync.Mutex // guards the fields below
	windowStart time.Time
	lines       int // refusals in the current window
	suppressed  int // refusals not logged since the last line
}

// NewRefusals returns a Refusals that writes to log.
func NewRefusals(log *zap.Logger) *Refusals { return &Refusals{log: log, now: time.Now} }

// Warn logs one refusal, unless the rate limit is exceeded.
func (r *Refusals) Warn(msg string, fields ...zap.Field) {
	logIt, suppressed := r.admit()
	if !logIt {
		return
	}
	if suppressed > 0 {
		fields = append(fields, zap.Int("others_not_logged", suppressed))
	}
	r.log.Warn(msg, fields...)
}

// admit counts a refusal and reports whether to log it. If so, it also returns the number of
// refusals that were suppressed since the last line.
func (r *Refusals) admit() (logIt bool, suppressed int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := r.now(); now.Sub(r.windowStart) >= refusalWindow {
		r.windowStart, r.lines = now, 0
	}
	if r.lines++; r.lines > refusalLines {
		r.suppressed++
		return false, 0
	}
	suppressed, r.suppressed = r.suppressed, 0
	return true, suppressed
}
