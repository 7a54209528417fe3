package payload

import (
	"context"
	"sync"
	"time"
)

// lazyTimeoutContext is a context that ends after a while, like that of context.WithTimeout, but
// has a timer only once somebody waits for its end. A volume of this process never does, and the
// timer and its ties to the parent are a tenth of what a small read takes.
type lazyTimeoutContext struct {
	context.Context // the parent
	until           time.Time

	mu     sync.Mutex      // guards what follows
	timed  context.Context // nil: nobody has waited yet
	cancel context.CancelFunc
	ended  bool
}

func withLazyTimeout(parent context.Context, d time.Duration) *lazyTimeoutContext {
	return &lazyTimeoutContext{Context: parent, until: time.Now().Add(d)}
}

// Deadline implements context.Context.
func (l *lazyTimeoutContext) Deadline() (time.Time, bool) {
	if d, ok := l.Context.Deadline(); ok && d.Before(l.until) {
		return d, true
	}
	return l.until, true
}

// Done implements context.Context.
func (l *lazyTimeoutContext) Done() <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timed == nil {
		l.timed, l.cancel = context.WithDeadline(l.Context, l.until)
		if l.ended {
			l.cancel()
		}
	}
	return l.timed.Done()
}

// Err implements context.Context.
func (l *lazyTimeoutContext) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.timed != nil:
		return l.timed.Err()
	case l.Context.Err() != nil:
		return l.Context.Err()
	case l.ended:
		return context.Canceled
	case !time.Now().Before(l.until):
		return context.DeadlineExceeded
	}
	return nil
}

// Value implements context.Context. Contexts that are made of this one find the timed one by it, so
// that they need no goroutine to hear of its end.
func (l *lazyTimeoutContext) Value(key any) any {
	l.mu.Lock()
	timed := l.timed
	l.mu.Unlock()
	if timed != nil {
		return timed.Value(key)
	}
	return l.Context.Value(key)
}

// end is for when nobody needs the context any more.
func (l *lazyTimeoutContext) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	if l.cancel != nil {
		l.cancel()
	}
}
