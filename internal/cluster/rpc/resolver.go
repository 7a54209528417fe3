package rpc

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Limits on resolving a peer's host name again.
const (
	lookupEvery = time.Second // minimum interval between lookups
	// lookupMax is the timeout of a lookup.
	lookupMax = 2 * time.Second
)

// hostResolver detects that a peer's host name has moved to another machine. gRPC resolves the name
// only when it connects, and keeps a connection for as long as it works. A connection that was
// dialed before the name moved therefore leads to the wrong node until it is closed.
type hostResolver struct {
	host   string // empty if the peer's address is an IP address
	lookup func(ctx context.Context, host string) ([]netip.Addr, error)

	mu         sync.Mutex // guards the fields below
	conn       net.Conn   // the most recently dialed connection
	lastLookup time.Time
	lookups    sync.WaitGroup
	closed     bool
}

func newHostResolver(addr string, lookup func(context.Context, string) ([]netip.Addr, error)) *hostResolver {
	w := &hostResolver{lookup: lookup}
	if host, _, err := net.SplitHostPort(addr); err == nil {
		if _, err := netip.ParseAddr(host); err != nil {
			w.host = host
		}
	}
	return w
}

// wrapDial returns a dial function that records each connection that dial returns.
func (w *hostResolver) wrapDial(dial func(context.Context, string) (net.Conn, error)) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial(ctx, addr)
		if err == nil {
			w.mu.Lock()
			w.conn = conn
			w.mu.Unlock()
		}
		return conn, err
	}
}

// recheckAsync is called when an unexpected node may have responded. It resolves the host name in
// the background and closes the connection if the name has moved, so that the next call dials the
// new address.
func (w *hostResolver) recheckAsync() {
	if conn := w.beginLookup(); conn != nil {
		go func() {
			defer w.lookups.Done()
			w.closeIfMoved(context.Background(), conn)
		}()
	}
}

// recheck is like recheckAsync, but waits for the lookup. It reports whether the connection was
// closed.
func (w *hostResolver) recheck(ctx context.Context) bool {
	conn := w.beginLookup()
	if conn == nil {
		return false
	}
	defer w.lookups.Done()
	return w.closeIfMoved(ctx, conn)
}

// beginLookup returns the current connection if a lookup is due, and nil otherwise. After a non-nil
// result, the caller must call w.lookups.Done.
func (w *hostResolver) beginLookup() net.Conn {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.host == "" || w.conn == nil || w.closed || time.Since(w.lastLookup) < lookupEvery {
		return nil
	}
	w.lastLookup = time.Now()
	w.lookups.Add(1)
	return w.conn
}

// closeIfMoved resolves the host name, and closes conn if its remote address is not among the
// results. It reports whether it closed conn.
func (w *hostResolver) closeIfMoved(ctx context.Context, conn net.Conn) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupMax)
	defer cancel()
	addrs, err := w.lookup(ctx, w.host)
	if err != nil || connectedToAny(conn, addrs) {
		return false
	}
	_ = conn.Close() // gRPC notices this and reconnects
	return true
}

func connectedToAny(conn net.Conn, addrs []netip.Addr) bool {
	to, ok := conn.RemoteAddr().(*net.TCPAddr)
	if !ok {
		return true
	}
	at := to.AddrPort().Addr().Unmap().WithZone("")
	return slices.ContainsFunc(addrs, func(a netip.Addr) bool { return a.Unmap().WithZone("") == at })
}

func (w *hostResolver) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.lookups.Wait()
}

func lookupHost(ctx context.Context, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
}
