package rpc

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// Limits of the data connections to one peer.
const (
	dataConnsMax = 256 // further concurrent calls use gRPC
	// dataIdleMax is how long a client keeps an idle connection.
	dataIdleMax = 45 * time.Second
	// dataServerIdle is the server's idle timeout. It is longer than dataIdleMax, so that the client
	// closes first.
	dataServerIdle = 90 * time.Second
	// dataPauseMin is the pause after a failed dial. It doubles with each further failure.
	dataPauseMin = time.Second
	dataPauseMax = 10 * time.Minute
	// After the dial timeout, the call uses gRPC. A dial takes several round trips, so each timeout
	// doubles the next one, up to dataDialDoublings times.
	dataDialMax       = time.Second
	dataDialDoublings = 3
	// dataDrain is how long running calls may continue after the gRPC connection is lost.
	dataDrain = 5 * time.Second
	// dataStallMax limits the time in which a prepare sends one piece, or gets its response after the
	// last one. It is longer than the server waits for its disk.
	dataStallMax = 40 * time.Second
)

// dataConn is the client's end of a data connection.
type dataConn struct {
	net.Conn
	traces bool // the server accepts requests of version 2
	// used is true after the first call. The peer may have closed a used connection while it was idle.
	used       bool
	idleSince  time.Time
	generation int // dataConns.generation at the time of the dial
}

// dataConns is the pool of data connections to one peer. A data connection cannot detect that a
// silent peer is dead, so the connections are closed when the gRPC connection to the peer, which
// sends pings, is lost.
type dataConns struct {
	connect         func(ctx context.Context) (net.Conn, error) // dials and performs the handshake
	ready           func() bool                                 // reports whether gRPC is connected
	awaitDisconnect func()                                      // blocks until gRPC is no longer connected
	dialMax         time.Duration                               // if zero, dataDialMax is used
	now             func() time.Time

	watches sync.WaitGroup

	mu sync.Mutex // guards the fields below
	// free holds the idle connections, the most recently used one last.
	free       []*dataConn
	all        map[*dataConn]struct{}
	dialing    int
	nextDial   time.Time     // no connection is dialed before this time
	pause      time.Duration // the most recent backoff interval
	slowDials  int           // the number of times that the dial timeout was doubled
	sweep      *time.Timer
	watching   bool
	generation int // incremented when the gRPC connection is lost
	drainTimer *time.Timer
	closed     bool
}

// newDataConns returns a pool of data connections to the peer of the gRPC connection conn.
func newDataConns(conn *grpc.ClientConn, connect func(ctx context.Context) (net.Conn, error)) *dataConns {
	return &dataConns{
		connect: connect, now: time.Now,
		ready:           func() bool { return conn.GetState() == connectivity.Ready },
		awaitDisconnect: func() { conn.WaitForStateChange(context.Background(), connectivity.Ready) }, // conn.Close also ends the wait
	}
}

// get returns an idle connection or dials a new one. It returns false if no connection is
// available, and the caller must then use gRPC.
func (d *dataConns) get(ctx context.Context) (*dataConn, bool) {
	d.mu.Lock()
	if n := len(d.free); n > 0 {
		c := d.free[n-1]
		d.free = d.free[:n-1]
		d.mu.Unlock()
		return c, true
	}
	mayDial := !d.closed && len(d.all)+d.dialing < dataConnsMax && !d.now().Before(d.nextDial)
	// After a failed dial, only one runs at a time, because the peer may not support data connections.
	awaitsTrialDial := d.pause > 0 && d.dialing > 0 && len(d.all) == 0
	if !mayDial || !d.watch() || awaitsTrialDial {
		d.mu.Unlock()
		return nil, false
	}
	d.dialing++
	generation, slowDials := d.generation, d.slowDials
	d.mu.Unlock()

	dialCtx, cancel := context.WithTimeout(ctx, cmp.Or(d.dialMax, dataDialMax)<<slowDials)
	conn, err := d.connect(dialCtx)
	timedOut := dialCtx.Err() != nil && ctx.Err() == nil
	cancel()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dialing--
	if timedOut {
		d.slowDials = min(slowDials+1, dataDialDoublings)
	}
	switch {
	case err == nil && (d.closed || d.generation != generation):
		closeNow(conn) // nothing was sent on the connection
		return nil, false
	case err != nil && d.generation != generation:
		// The gRPC connection was lost during the dial, so the failure may be that of the peer's previous
		// process.
		return nil, false
	case errs.Is(err, errs.AccessDenied), errs.Is(err, errs.Conflict):
		d.backOff(dataPauseMax)
		return nil, false
	case err != nil:
		if ctx.Err() == nil {
			d.backOff(dataPauseMin)
		}
		return nil, false
	}
	c := &dataConn{Conn: conn, generation: generation}
	if marked, ok := conn.(acceptsTraces); ok {
		c.Conn, c.traces = marked.Conn, true
	}
	if d.all == nil {
		d.all = map[*dataConn]struct{}{}
	}
	d.all[c] = struct{}{}
	return c, true
}

// backOff suspends dialing for a pause of least or longer. The pause grows with each failure until
// a call succeeds or the gRPC connection is lost, because the peer may run a release that does not
// support data connections and logs each attempt. The caller must hold d.mu.
func (d *dataConns) backOff(least time.Duration) {
	if now := d.now(); !now.Before(d.nextDial) {
		d.pause = throttle.Backoff{First: least, Max: dataPauseMax}.Next(d.pause)
		d.nextDial = now.Add(d.pause)
	}
}

// watch starts a goroutine, unless one is running, that calls onDisconnect when the gRPC connection
// is lost. It returns false if gRPC is not connected. The caller must hold d.mu.
func (d *dataConns) watch() bool {
	if !d.watching && d.ready() {
		d.watching = true
		d.watches.Go(func() {
			d.awaitDisconnect()
			d.onDisconnect()
		})
	}
	return d.watching
}

// onDisconnect is called when the gRPC connection is lost, which means that the peer is dead,
// silent or about to stop. It closes the idle connections immediately, and the busy ones after
// dataDrain.
func (d *dataConns) onDisconnect() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watching = false
	d.generation++
	d.nextDial, d.pause = time.Time{}, 0
	d.dropFree()
	if len(d.all) > 0 && !d.closed {
		generation := d.generation
		d.drainTimer = time.AfterFunc(dataDrain, func() { d.dropOlder(generation) })
	}
}

func (d *dataConns) dropOlder(generation int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for c := range d.all {
		if c.generation < generation {
			d.drop(c)
		}
	}
}

// dropFree closes the idle connections. The caller must hold d.mu.
func (d *dataConns) dropFree() {
	for _, c := range d.free {
		d.drop(c)
	}
	d.free = nil
}

// put returns a connection to the pool after a call that received a response.
func (d *dataConns) put(c *dataConn) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed || c.generation != d.generation {
		d.drop(c)
		return
	}
	c.used, c.idleSince = true, time.Now()
	d.pause = 0
	d.free = append(d.free, c)
	if d.sweep == nil {
		d.sweep = time.AfterFunc(dataIdleMax, d.expire)
	}
}

// discard closes a connection that broke or whose call was abandoned. If a reused connection broke,
// it also closes all idle connections, because the peer may have restarted.
func (d *dataConns) discard(c *dataConn, broken bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.drop(c)
	switch {
	case broken && c.used:
		d.dropFree()
	case broken && c.generation == d.generation: // a new connection broke, so the peer accepts no more
		d.backOff(dataPauseMin)
	}
}

// drop closes c and removes it from d.all. The caller must hold d.mu.
func (d *dataConns) drop(c *dataConn) {
	delete(d.all, c)
	closeNow(c.Conn)
}

// closeNow closes a connection without sending the TLS close_notify alert, for which Close would
// wait 5 s if the peer is not reading.
func closeNow(c net.Conn) {
	if marked, ok := c.(acceptsTraces); ok {
		c = marked.Conn
	}
	if t, ok := c.(secure.TLSConn); ok {
		c = t.NetConn()
	}
	_ = c.Close() // the connection is abandoned, so the error is irrelevant
}

// expire closes the connections that have been idle for dataIdleMax.
func (d *dataConns) expire() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sweep = nil
	old := 0
	for old < len(d.free) && time.Since(d.free[old].idleSince) >= dataIdleMax {
		d.drop(d.free[old])
		old++
	}
	d.free = append(d.free[:0], d.free[old:]...)
	if len(d.free) > 0 && !d.closed {
		d.sweep = time.AfterFunc(dataIdleMax, d.expire)
	}
}

// close closes all connections, which makes running calls fail. The gRPC connection must already be
// closed.
func (d *dataConns) close() {
	d.mu.Lock()
	d.closed = true
	for _, t := range []*time.Timer{d.sweep, d.drainTimer} {
		if t != nil {
			t.Stop()
		}
	}
	for c := range d.all {
		d.drop(c)
	}
	d.free = nil
	d.mu.Unlock()
	d.watches.Wait()
}

// brokenConn converts an I/O error of a data connection into the status that gRPC returns for the
// same failure of its own connection.
func brokenConn(err error) error {
	code := codes.Unavailable
	if errors.Is(err, os.ErrDeadlineExceeded) {
		code = codes.DeadlineExceeded
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return status.Error(code, err.Error())
}
