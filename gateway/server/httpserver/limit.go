package httpserver

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

// spareTime is the maximum lifetime of a spare connection; see Limits.Spare.
const spareTime = 10 * time.Second

// refusalLogInterval is the minimum time between log messages about client addresses with too many
// connections.
const refusalLogInterval = 10 * time.Second

// Limits bounds the number of connections of a port.
type Limits struct {
	Total int // the most regular connections that may be open
	// Spare is the number of extra connections that are accepted beyond Total, each for one request
	// and a short time. They keep health checks and metrics reachable while clients hold all regular
	// connections. See the function Spare.
	Spare int
	// PerAddress limits the connections of one client address, and is capped at half of Total. Zero
	// means no limit.
	PerAddress int
	// Exempt lists the networks to which PerAddress does not apply, such as loopback and proxies.
	Exempt  []netip.Prefix
	Log     *zap.Logger    // may be nil
	Refused *atomic.Uint64 // if not nil, counts the connections over PerAddress
}

// Limit returns a listener that enforces limits on l, which must be a TCP listener. While the port
// is at its total limit, new connections wait in the kernel's accept queue. A new connection from
// an address that has reached Limits.PerAddress is closed immediately.
func Limit(l net.Listener, limits Limits) net.Listener { return newLimitListener(l, limits) }

// Capacity returns Limits.Total of a listener that Limit created, and 0 for any other listener.
func Capacity(l net.Listener) int {
	if limited, ok := l.(*limitListener); ok {
		return limited.limits.Total
	}
	return 0
}

type spareKey struct{}

// Spare reports whether a request arrived on a spare connection, one beyond Limits.Total. The
// handler should then serve only health checks and metrics, and close the connection.
func Spare(ctx context.Context) bool { return ctx.Value(spareKey{}) != nil }

type limitKey struct{}

// crowded reports whether a request's port has more than three quarters of its connections open.
// The response should then close the connection. Otherwise, clients that keep their connections
// would lock out those that wait in the accept queue.
func crowded(ctx context.Context) bool {
	l, ok := ctx.Value(limitKey{}).(*limitListener)
	return ok && len(l.slots)-1 > l.limits.Total-l.limits.Total/4 // Accept holds one slot in advance
}

// limitListener is the listener that Limit returns.
type limitListener struct {
	net.Listener
	limits Limits
	slots  chan struct{} // a semaphore with one element per open connection
	closed chan struct{}
	once   sync.Once

	mu         sync.Mutex         // guards the fields below
	open       map[netip.Addr]int // open connections per client address
	lastLogged time.Time          // when a refused connection was last logged
}

func newLimitListener(l net.Listener, limits Limits) *limitListener {
	if limits.PerAddress > 0 {
		limits.PerAddress = min(limits.PerAddress, max(limits.Total/2, 1))
	}
	return &limitListener{Listener: l, limits: limits, slots: make(chan struct{}, limits.Total+limits.Spare),
		closed: make(chan struct{}), open: map[netip.Addr]int{}}
}

func (l *limitListener) Accept() (net.Conn, error) {
	for {
		select {
		case l.slots <- struct{}{}:
		case <-l.closed:
			return nil, net.ErrClosed
		}
		c, err := l.Listener.Accept()
		if err != nil {
			<-l.slots
			return nil, err
		}
		tcp, ok := c.(*net.TCPConn)
		if !ok { // not expected, since ports listen only on TCP
			<-l.slots
			return c, nil
		}
		from := l.addressOf(tcp)
		if !l.enter(from) {
			_ = tcp.Close() // nothing was sent, so the error is irrelevant
			<-l.slots
			continue
		}
		lc := &limitedConn{TCPConn: tcp, l: l, from: from}
		if len(l.slots) > l.limits.Total {
			lc.expires = time.Now().Add(spareTime)
			// Setting a deadline fails only on a broken connection, which the first read reports.
			_ = tcp.SetDeadline(lc.expires)
		}
		return lc, nil
	}
}

// addressOf returns the address that a connection counts toward for Limits.PerAddress: the remote
// IPv4 address, or the IPv6 /64 network, which usually belongs to one customer. It returns the zero
// Addr if the limit does not apply.
func (l *limitListener) addressOf(c *net.TCPConn) netip.Addr {
	ap, ok := c.RemoteAddr().(*net.TCPAddr)
	if !ok || l.limits.PerAddress == 0 {
		return netip.Addr{}
	}
	a := ap.AddrPort().Addr().Unmap().WithZone("")
	for _, p := range l.limits.Exempt {
		if p.Contains(a) {
			return netip.Addr{}
		}
	}
	if a.Is6() {
		p, _ := a.Prefix(64) // cannot fail, since 64 is valid for IPv6
		a = p.Addr()
	}
	return a
}

// enter counts a new connection from an address, and reports whether the address was below its
// limit.
func (l *limitListener) enter(from netip.Addr) bool {
	if !from.IsValid() {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[from] < l.limits.PerAddress {
		l.open[from]++
		return true
	}
	if l.limits.Refused != nil {
		l.limits.Refused.Add(1)
	}
	if now := time.Now(); l.limits.Log != nil && now.Sub(l.lastLogged) >= refusalLogInterval {
		l.lastLogged = now
		l.limits.Log.Warn("connections refused: the client address has reached connections.per-address", zap.Stringer("address", from), zap.Int("most", l.limits.PerAddress))
	}
	return false
}

// leave stops counting a closed connection for its address.
func (l *limitListener) leave(from netip.Addr) {
	if from.IsValid() {
		l.mu.Lock()
		if l.open[from]--; l.open[from] == 0 {
			delete(l.open, from)
		}
		l.mu.Unlock()
	}
}

func (l *limitListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// limitedConn is a connection that releases its slot in the limitListener when it is closed.
type limitedConn struct {
	*net.TCPConn
	l       *limitListener
	from    netip.Addr
	expires time.Time // when a spare connection ends; zero for a regular one

	left, leftSlot sync.Once
}

func (c *limitedConn) Close() error {
	err := c.TCPConn.Close()
	c.left.Do(func() { c.l.leave(c.from) })
	leaveSlot(c)
	return err
}

// leaveSlot stops counting a connection toward Limits.Total.
func leaveSlot(c net.Conn) {
	if lc, ok := Underlying(c).(*limitedConn); ok {
		lc.leftSlot.Do(func() { <-lc.l.slots })
	}
}

// capped returns the deadline t, limited to the expiry time of a spare connection.
func (c *limitedConn) capped(t time.Time) time.Time {
	if !c.expires.IsZero() && (t.IsZero() || t.After(c.expires)) {
		return c.expires
	}
	return t
}

func (c *limitedConn) SetDeadline(t time.Time) error { return c.TCPConn.SetDeadline(c.capped(t)) }
func (c *limitedConn) SetReadDeadline(t time.Time) error {
	return c.TCPConn.SetReadDeadline(c.capped(t))
}
func (c *limitedConn) SetWriteDeadline(t time.Time) error {
	return c.TCPConn.SetWriteDeadline(c.capped(t))
}

// isSpare reports whether c is a spare connection, one beyond Limits.Total. c must be the result of
// Underlying.
func isSpare(c net.Conn) bool {
	lc, ok := c.(*limitedConn)
	return ok && !lc.expires.IsZero()
}
