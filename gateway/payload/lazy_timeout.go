package payload

import (
	"context"
	"sync"
	"time"
)

// lazyTimeoutContext is like the result of context.WithTimeout, but creates its timer only when
// Done is called. A volume in the same process never calls Done, and the timer and its registration
// with the parent would be a noticeable part of the cost of a small read.
type lazyTimeoutContext struct {
	context.Context // the parent
	until           time.Time

	mu     sync.Mutex      // guards the fields below
	timed  context.Context // the context with the timer; nil until Done is called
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

// Value implements context.Context. It delegates to the timed context if that exists, so that
// package context can link derived contexts to it without starting a goroutine.
func (l *lazyTimeoutContext) Value(key any) any {
	l.mu.Lock()
	timed := l.timed
	l.mu.Unlock()
	if timed != nil {
		return timed.Value(key)
	}
	return l.Context.Value(key)
}

// end cancels the context and releases its timer, like a context.CancelFunc.
func (l *lazyTimeoutContext) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	if l.cancel != nil {
		l.cancel()
	}
}
