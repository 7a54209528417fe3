package httpserver

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// watchAfter is how long a request runs before the guard starts to watch its connection for a
// disconnect.
const watchAfter = 100 * time.Millisecond

// watch detects that a client has disconnected while its request runs, and cancels the connection's
// context (D4).
//
// net/http does the same with a background read of one byte during every request. That read treats
// EOF as a disconnect, so a client that half-closes its connection after a request, as `nc -N`
// does, would sometimes lose its response. The read also costs two goroutine switches, which are
// wasted because most requests finish quickly.
//
// The guard therefore returns from net/http's background read immediately, without data, and reads
// from the connection itself only when a request lasts longer than watchAfter. A byte that arrives
// belongs to the next request, and is kept for the next Read.
//
// The guard recognizes the background read by its length, since net/http reads heads and bodies
// through a buffer of several kilobytes. TestShortRequestsCauseNoBackgroundRead fails if a Go
// release changes that.
type watch struct {
	mu sync.Mutex
	// hangUp cancels the connection's context. It is nil if the server does not use ConnContext, and
	// net/http then detects disconnects itself.
	hangUp   context.CancelFunc
	timer    *time.Timer
	state    watchState
	done     chan struct{} // closed when the read in detectHangUp has returned
	early    [1]byte       // the first byte of the next request, if hasEarly
	hasEarly bool
	deadline time.Time // the last read deadline from net/http or the handler
}

type watchState uint8

const (
	unwatched     watchState = iota
	watchPending             // the timer is running
	watched                  // detectHangUp is reading from the connection
	watchStopping            // endWatch is interrupting the read in detectHangUp
	watchClosed              // the connection is closed
)

// ConnContext is the http.Server.ConnContext for listeners from Guard. The returned context is
// canceled when the client disconnects during a request that has run for at least 100 ms, and when
// the connection is closed.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if isSpare(Underlying(c)) {
		ctx = context.WithValue(ctx, spareKey{}, true)
	}
	if limited, ok := Underlying(c).(*limitedConn); ok {
		ctx = context.WithValue(ctx, limitKey{}, limited.l)
	}
	var g *guard
	switch c := c.(type) {
	case *guard:
		g = c
	case tlsGuard:
		g = c.guard
	default:
		return ctx
	}
	ctx, g.watch.hangUp = context.WithCancel(ctx)
	return context.WithValue(ctx, guardKey{}, g)
}

// interceptBackgroundRead reports whether a read into p is net/http's one-byte background read,
// which detects disconnects. If so, the guard takes over that job: it starts the timer for
// detectHangUp, unless a watch is active or the next request has begun to arrive.
func (g *guard) interceptBackgroundRead(p []byte) bool {
	w := &g.watch
	if len(p) != 1 || w.hangUp == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.state != unwatched || w.hasEarly || len(g.buf) > 0 {
		return true
	}
	w.state = watchPending
	if w.timer == nil {
		w.timer = time.AfterFunc(watchAfter, g.detectHangUp)
	} else {
		w.timer.Reset(watchAfter)
	}
	return true
}

// detectHangUp blocks in a read from the connection while a request runs, and cancels the
// connection's context if the client disconnects. It runs on the timer's goroutine, and returns
// when a byte arrives, endWatch interrupts it or the connection is closed.
func (g *guard) detectHangUp() {
	w := &g.watch
	w.mu.Lock()
	if w.state != watchPending {
		w.mu.Unlock()
		return
	}
	w.state = watched
	done := make(chan struct{})
	w.done = done
	w.mu.Unlock()

	n, err := g.Conn.Read(w.early[:])
	w.mu.Lock()
	w.hasEarly = n > 0
	gone := err != nil && w.state == watched && !errors.Is(err, os.ErrDeadlineExceeded)
	w.mu.Unlock()
	if gone {
		w.hangUp()
	}
	close(done)
}

// endWatch stops watching for a disconnect, and moves a byte that detectHangUp has read into buf.
// Read calls it before it reads from the connection.
func (g *guard) endWatch() {
	w := &g.watch
	if w.hangUp == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch w.state {
	case watchPending:
		// If the timer has already fired, detectHangUp sees the new state and returns.
		w.timer.Stop()
		w.state = unwatched
	case watched:
		w.state = watchStopping
		// A deadline in the past interrupts the read. Setting it fails only on a closed connection, which
		// also ends the read.
		_ = g.Conn.SetReadDeadline(time.Unix(1, 0))
		w.mu.Unlock()
		<-w.done
		w.mu.Lock()
		_ = g.Conn.SetReadDeadline(w.deadline)
		if w.state == watchStopping {
			w.state = unwatched
		}
	}
	if w.hasEarly {
		w.hasEarly = false
		g.buf = append(g.buf, w.early[0])
	}
}

// closeWatch stops watching for a disconnect permanently, and cancels the connection's context.
func (g *guard) closeWatch() {
	w := &g.watch
	if w.hangUp == nil {
		return
	}
	w.mu.Lock()
	if w.timer != nil {
		w.timer.Stop()
	}
	w.state = watchClosed
	w.mu.Unlock()
	w.hangUp()
}

// SetReadDeadline records and applies a read deadline from net/http or the handler. A guard with an
// idle timeout replaces the deadline while it reads a body.
func (g *guard) SetReadDeadline(t time.Time) error {
	g.watch.mu.Lock()
	defer g.watch.mu.Unlock()
	g.watch.deadline = t
	if g.watch.state == watchStopping { // endWatch applies the deadline when it finishes
		return nil
	}
	return g.Conn.SetReadDeadline(t)
}
