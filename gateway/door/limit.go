package door

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
)

// spareTime is how long a spare connection lives.
const spareTime = 10 * time.Second

// refusalLogInterval is how often the log tells of addresses with too many connections.
const refusalLogInterval = 10 * time.Second

// Limits are how many connections a port may have.
type Limits struct {
	Total int
	// Spare connections are taken beyond Total, each for one request and not for long, so that
	// clients that hold connections can't hide a server from those who watch it. See Spare.
	Spare      int
	PerAddress int            // 0: no bound; never more than half of Total
	Exempt     []netip.Prefix // addresses without a bound of their own: this machine, proxies
	Log        *zap.Logger    // nil: silent
	Refused    *atomic.Uint64 // counts connections closed at once; nil: uncounted
}

// Limit puts limits on a listener, which must be one of TCP. While a port has all that it may have,
// the next connections wait in the kernel's queue. Those of an address that has its own bound full
// are closed.
func Limit(l net.Listener, limits Limits) net.Listener { return newLimitListener(l, limits) }

// Capacity returns Limits.Total of a listener that Limit has made, and 0 for any other.
func Capacity(l net.Listener) int {
	if limited, ok := l.(*limitListener); ok {
		return limited.limits.Total
	}
	return 0
}

type spareKey struct{}

// Spare says that a request came on a spare connection: only questions after health and metrics
// should be answered, and the connection closed.
func Spare(ctx context.Context) bool { return ctx.Value(spareKey{}) != nil }

// limitListener is what Limit gives.
type limitListener struct {
	net.Listener
	limits Limits
	slots  chan struct{} // a value per open connection
	closed chan struct{}
	once   sync.Once

	mu         sync.Mutex // guards what follows
	open       map[netip.Addr]int
	lastLogged time.Time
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
		if !ok { // nothing else is listened on
			<-l.slots
			return c, nil
		}
		from := l.addressOf(tcp)
		if !l.enter(from) {
			_ = tcp.Close() // it was told nothing
			<-l.slots
			continue
		}
		lc := &limitedConn{TCPConn: tcp, l: l, from: from}
		if len(l.slots) > l.limits.Total {
			lc.expires = time.Now().Add(spareTime)
			_ = tcp.SetDeadline(lc.expires) // fails only on a broken connection, which the first read finds
		}
		return lc, nil
	}
}

// addressOf is what a connection counts for: the remote address, of IPv6 the network that one
// customer has. Zero: exempt.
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
		p, _ := a.Prefix(64) // 64 is in range
		a = p.Addr()
	}
	return a
}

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

func (l *limitListener) leave(from netip.Addr) {
	if from.IsValid() {
		l.mu.Lock()
		if l.open[from]--; l.open[from] == 0 {
			delete(l.open, from)
		}
		l.mu.Unlock()
	}
	<-l.slots
}

func (l *limitListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// limitedConn gives its place back when it is closed.
type limitedConn struct {
	*net.TCPConn
	l       *limitListener
	from    netip.Addr
	expires time.Time // of a spare connection: its end; zero: none
	once    sync.Once
}

func (c *limitedConn) Close() error {
	err := c.TCPConn.Close()
	c.once.Do(func() { c.l.leave(c.from) })
	return err
}

// capped is a deadline that is not after the end of a spare connection.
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

// isSpare says that a connection, taken out of its guard and TLS, is beyond Limits.Total.
func isSpare(c net.Conn) bool {
	lc, ok := c.(*limitedConn)
	return ok && !lc.expires.IsZero()
}
