package throttle

import (
	"context"
	"slices"
	"sync"
	"time"
)

// windowIdleMax is how long an unused Window keeps its size. The link may have changed since.
const windowIdleMax = 10 * time.Second

// WindowLimits configures a Window.
type WindowLimits struct {
	// Target is the time that a transfer should take at most. It must be well above a round trip.
	Target time.Duration
	// Min and Max bound the size in bytes, and Start is the size until a transfer was measured.
	Min, Start, Max int64
}

// Window limits the bytes in flight on a link to those that it has recently carried in the target
// time. Further transfers wait in line, so the first ones finish early instead of all finishing
// late. A transfer may exceed the size if the window is not full yet. It is safe for concurrent
// use.
type Window struct {
	limits WindowLimits

	mu        sync.Mutex
	size      int64
	inFlight  int64
	delivered int64     // the bytes of all measured transfers
	released  time.Time // when the last transfer ended
	line      []*queuedTransfer
}

// Transfer is a share of a Window.
type Transfer struct {
	w         *Window
	bytes     int64
	began     time.Time
	delivered int64 // Window.delivered when the transfer began
}

type queuedTransfer struct {
	bytes    int64
	urgent   func() bool
	admitted chan Transfer // has room for one
}

// NewWindow returns an empty window.
func NewWindow(limits WindowLimits) *Window { return &Window{limits: limits, size: limits.Start} }

// Size returns the bytes that may be in flight.
func (w *Window) Size() int64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forgetIfIdle(time.Now())
	return w.size
}

// BeginAnyway begins a transfer even if the window is full, for a caller that limits itself to
// Size. The caller must call Release.
func (w *Window) BeginAnyway(bytes int64) Transfer {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.admit(bytes, time.Now())
}

// Begin waits until the window has room for a transfer. After success, the caller must call
// Release. The transfer passes others in line while urgent returns true. That function may be nil.
// It is called with the window locked, and must not block.
func (w *Window) Begin(ctx context.Context, bytes int64, urgent func() bool) (Transfer, error) {
	w.mu.Lock()
	now := time.Now()
	w.forgetIfIdle(now)
	if w.inFlight < w.size { // the line is then empty
		defer w.mu.Unlock()
		return w.admit(bytes, now), nil
	}
	q := &queuedTransfer{bytes: bytes, urgent: urgent, admitted: make(chan Transfer, 1)}
	w.line = append(w.line, q)
	w.mu.Unlock()
	select {
	case t := <-q.admitted:
		return t, nil
	case <-ctx.Done():
	}
	if !w.leaveLine(q) {
		(<-q.admitted).Release()
	}
	return Transfer{}, ctx.Err()
}

// leaveLine returns false if the transfer has already been admitted.
func (w *Window) leaveLine(q *queuedTransfer) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(w.line, q)
	if i >= 0 {
		w.line = slices.Delete(w.line, i, i+1)
	}
	return i >= 0
}

// admit begins a transfer. The caller must hold w.mu.
func (w *Window) admit(bytes int64, now time.Time) Transfer {
	w.inFlight += bytes
	return Transfer{w: w, bytes: bytes, began: now, delivered: w.delivered}
}

// forgetIfIdle keeps a burst from trusting an old measurement. The caller must hold w.mu.
func (w *Window) forgetIfIdle(now time.Time) {
	if w.inFlight == 0 && now.Sub(w.released) > windowIdleMax {
		w.size = min(w.size, w.limits.Start)
	}
}

// admitWaiting fills the window from the line. The caller must hold w.mu.
func (w *Window) admitWaiting(now time.Time) {
	for len(w.line) > 0 && w.inFlight < w.size {
		i := max(slices.IndexFunc(w.line, (*queuedTransfer).isUrgent), 0)
		w.line[i].admitted <- w.admit(w.line[i].bytes, now)
		w.line = slices.Delete(w.line, i, i+1)
	}
}

func (q *queuedTransfer) isUrgent() bool { return q.urgent != nil && q.urgent() }

// Measure records that the transfer's bytes have arrived, and returns how long that took. It must
// be called at most once, and before Release.
func (t Transfer) Measure() time.Duration {
	w := t.w
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	took := max(now.Sub(t.began), time.Microsecond)
	w.delivered += t.bytes
	carried := float64(w.delivered-t.delivered) * float64(w.limits.Target) / float64(took)
	size := max(int64(min(carried, float64(w.limits.Max))), w.limits.Min)
	// A quick transfer shows only a lower bound, because the link may have been partly idle.
	if took > w.limits.Target || size > w.size {
		w.size = size
	}
	w.admitWaiting(now)
	return took
}

// Release ends the transfer.
func (t Transfer) Release() {
	w := t.w
	w.mu.Lock()
	defer w.mu.Unlock()
	w.inFlight -= t.bytes
	w.released = time.Now()
	w.admitWaiting(w.released)
}
