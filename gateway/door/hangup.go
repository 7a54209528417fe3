package door

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// watchAfter is how long a request runs before somebody looks whether its client is still there.
const watchAfter = 100 * time.Millisecond

// watch notices that a client hung up while its request runs, and ends the connection's context.
//
// net/http does that by a read of one byte in a goroutine beside every request. That read finds the
// end of what a client sends, and takes it for the end of the client: one that closes its sending
// side behind a request, as `nc -N` does, would lose the race for its answer now and then. It also
// costs two goroutine switches for nothing, since most requests are over at once.
//
// So that read is answered with nothing, as if nobody asked, and only the connection of a request
// that lasts is read from. What comes then, of a next request, is kept for the next reader.
//
// The read is told by its length: net/http reads heads and bodies through a buffer of kilobytes.
// TestShortRequestsCauseNoBackgroundRead fails when a release of Go does it in another way.
type watch struct {
	mu       sync.Mutex
	hangUp   context.CancelFunc // nil: nobody asked for a watch, net/http does it itself
	timer    *time.Timer
	state    watchState
	done     chan struct{} // closed when the reading has ended
	early    [1]byte
	hasEarly bool
	deadline time.Time // that net/http set last
}

type watchState uint8

const (
	unwatched     watchState = iota
	watchPending             // the timer runs
	watched                  // the connection is read from
	watchStopping            // and is to be let go
	watchClosed              // the connection is closed
)

// ConnContext is http.Server.ConnContext for listeners of Guard: the context ends when the client
// hangs up during a request that lasts longer than a moment, and when the connection is closed.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if isSpare(Underlying(c)) {
		ctx = context.WithValue(ctx, spareKey{}, true)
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

// interceptBackgroundRead says whether a read is net/http's looking out for the client, for which
// the watch stands in from now on.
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

// detectHangUp reads from the connection while its request runs. The timer's goroutine ends with
// endWatch, or with the connection.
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

// endWatch comes before the next head is read: it ends the watch and takes what it read.
func (g *guard) endWatch() {
	w := &g.watch
	if w.hangUp == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	switch w.state {
	case watchPending:
		w.timer.Stop() // should it run already, it finds the state changed
		w.state = unwatched
	case watched:
		w.state = watchStopping
		_ = g.Conn.SetReadDeadline(time.Unix(1, 0)) // fails only on a closed connection, which ends the reading too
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

// closeWatch ends the watch for good, and the connection's context.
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

// SetReadDeadline is for net/http's use of it; while a body is read the guard sets its own.
func (g *guard) SetReadDeadline(t time.Time) error {
	g.watch.mu.Lock()
	defer g.watch.mu.Unlock()
	g.watch.deadline = t
	if g.watch.state == watchStopping { // endWatch sets it in a moment
		return nil
	}
	return g.Conn.SetReadDeadline(t)
}
