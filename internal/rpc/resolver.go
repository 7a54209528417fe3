package rpc

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Times of looking a name up again.
const (
	lookupEvery = time.Second // at most
	lookupMax   = 2 * time.Second
)

// hostResolver is how a peer is reached. gRPC looks a name up when it connects, and keeps a
// connection that works for ever: one that was made while the name was of another machine leads to
// the wrong node until it is closed.
type hostResolver struct {
	host   string // empty: an address, which needs no looking up
	lookup func(ctx context.Context, host string) ([]netip.Addr, error)

	mu         sync.Mutex // guards what follows
	conn       net.Conn   // the latest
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

// wrapDial notes the connections that dial makes.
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

// recheckAsync says that who answers may not be who was meant. If the name is of other machines by
// now, the connection is closed, so that the next call makes one to them.
func (w *hostResolver) recheckAsync() {
	if conn := w.beginLookup(); conn != nil {
		go func() {
			defer w.lookups.Done()
			w.closeIfMoved(context.Background(), conn)
		}()
	}
}

// recheck is doubt, and waits. true: the next call goes elsewhere.
func (w *hostResolver) recheck(ctx context.Context) bool {
	conn := w.beginLookup()
	if conn == nil {
		return false
	}
	defer w.lookups.Done()
	return w.closeIfMoved(ctx, conn)
}

// beginLookup gives the connection if it is time to look the name up; looking.Done must follow.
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

func (w *hostResolver) closeIfMoved(ctx context.Context, conn net.Conn) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupMax)
	defer cancel()
	addrs, err := w.lookup(ctx, w.host)
	if err != nil || connectedToAny(conn, addrs) {
		return false
	}
	_ = conn.Close() // whoever uses it hears of it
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
