package payload

import (
	"context"
	"sync"
	"time"
)

// limited is a context that ends after a while, like that of context.WithTimeout, but has a timer
// only once somebody waits for its end. A volume of this process never does, and the timer and its
// ties to the parent are a tenth of what a small read takes.
type limited struct {
	context.Context // the parent
	until           time.Time

	mu     sync.Mutex      // guards what follows
	timed  context.Context // nil: nobody has waited yet
	cancel context.CancelFunc
	ended  bool
}

func limit(parent context.Context, d time.Duration) *limited {
	return &limited{Context: parent, until: time.Now().Add(d)}
}

// Deadline implements context.Context.
func (l *limited) Deadline() (time.Time, bool) {
	if d, ok := l.Context.Deadline(); ok && d.Before(l.until) {
		return d, true
	}
	return l.until, true
}

// Done implements context.Context.
func (l *limited) Done() <-chan struct{} {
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
func (l *limited) Err() error {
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
func (l *limited) Value(key any) any {
	l.mu.Lock()
	timed := l.timed
	l.mu.Unlock()
	if timed != nil {
		return timed.Value(key)
	}
	return l.Context.Value(key)
}

// end is for when nobody needs the context any more.
func (l *limited) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	if l.cancel != nil {
		l.cancel()
	}
}
