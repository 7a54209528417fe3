// Package memnet is a TCP network in memory, whose hosts can be cut off and whose links can be
// disturbed. It has no names: addresses are IP:PORT.
package memnet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"syscall"
	"time"
)

const (
	backlog       = 128 // connections that wait for Accept
	firstFreePort = 32768
)

// Network connects its hosts. The zero value is an empty network. Safe for concurrent use.
type Network struct {
	mu        sync.Mutex // guards the network and all its hosts
	hosts     int
	listeners map[netip.AddrPort]*listener
	conns     map[*conn]bool
	rules     []*Rule
	changed   chan struct{} // closed when a rule is removed; nil: nobody waits
}

// Host is one machine of a Network.
type Host struct {
	IP netip.Addr

	network *Network
	ports   uint16 // how many free ports were given out
	cut     bool
}

// NewHost adds a host. Its address is in 127.0.0.0/8, so that code which bypasses this network by
// mistake cannot reach another machine.
func (n *Network) NewHost() *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts++
	return &Host{IP: netip.AddrFrom4([4]byte{127, 77, byte(n.hosts >> 8), byte(n.hosts)}), network: n}
}

// Address returns the address of one of the host's ports.
func (h *Host) Address(port uint16) string { return netip.AddrPortFrom(h.IP, port).String() }

// freePort returns a port that nobody listens on. The caller holds the network's lock.
func (h *Host) freePort() netip.AddrPort {
	for {
		h.ports++
		if at := netip.AddrPortFrom(h.IP, firstFreePort|h.ports); h.network.listeners[at] == nil {
			return at
		}
	}
}

// Listen opens a port of the host, or a free one for port 0.
func (h *Host) Listen(_ context.Context, _, address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, fmt.Errorf("memnet: %w", err)
	}
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case at.Addr() != h.IP:
		return nil, opError("listen", at, syscall.EADDRNOTAVAIL)
	case at.Port() == 0:
		at = h.freePort()
	case n.listeners[at] != nil:
		return nil, opError("listen", at, syscall.EADDRINUSE)
	}
	l := &listener{host: h, at: at, waiting: make(chan *conn, backlog), closed: make(chan struct{})}
	if n.listeners == nil {
		n.listeners = map[netip.AddrPort]*listener{}
	}
	n.listeners[at] = l
	return l, nil
}

// Dial connects from the host to a port of any host.
func (h *Host) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, fmt.Errorf("memnet: %w", err)
	}
	n := h.network
	if err := n.awaitLink(ctx, h.IP, to.Addr()); err != nil {
		return nil, opError("dial", to, err)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[to]
	switch {
	case h.cut:
		return nil, opError("dial", to, syscall.ENETUNREACH)
	case l == nil || l.host.cut || len(l.waiting) == backlog:
		return nil, opError("dial", to, syscall.ECONNREFUSED)
	}
	from := h.freePort()
	up, down := newPipe(), newPipe()
	client, server := &conn{down, up, h, from, to}, &conn{up, down, l.host, to, from}
	if n.conns == nil {
		n.conns = map[*conn]bool{}
	}
	n.conns[client], n.conns[server] = true, true
	n.applyRules(client)
	l.waiting <- server
	return client, nil
}

// Client returns an HTTP client on the host.
func (h *Host) Client() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: h.Dial}}
}

// Cut closes the host's connections, and refuses new ones in both directions until Reconnect.
func (h *Host) Cut() {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.cut = true
	h.closeConns()
}

// Reset closes the host's connections, as a router that has forgotten them would.
func (h *Host) Reset() {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.closeConns()
}

// closeConns needs the network's lock.
func (h *Host) closeConns() {
	for c := range h.network.conns {
		if c.host == h {
			c.closePipes()
			delete(h.network.conns, c)
		}
	}
}

// Reconnect ends a Cut.
func (h *Host) Reconnect() {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.cut = false
}

// Replace cuts the host off for good, and returns a new one with its address and no open ports.
// What still runs on the old host cannot disturb the new one.
func (h *Host) Replace() *Host {
	h.Cut()
	n := h.network
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.listeners, func(_ netip.AddrPort, l *listener) bool { return l.host == h })
	return &Host{IP: h.IP, network: n}
}

func opError(op string, at netip.AddrPort, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: net.TCPAddrFromAddrPort(at), Err: err}
}

type conn struct {
	in, out       *pipe
	host          *Host
	local, remote netip.AddrPort
}

func (c *conn) Read(b []byte) (int, error) { return c.in.Read(b) }

// Write fails if the peer has closed the connection. As in TCP, reads then no longer wait: gRPC
// retries without a pause until its reader has noticed the end.
func (c *conn) Write(b []byte) (int, error) {
	n, err := c.out.Write(b)
	if errors.Is(err, syscall.EPIPE) {
		c.in.update(c.in.deliver)
	}
	return n, err
}

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.update(func() { c.in.reader.deadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.update(func() { c.out.writer.deadline = t })
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) Close() error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	delete(c.host.network.conns, c)
	c.closePipes()
	return nil
}

func (c *conn) closePipes() {
	c.in.update(func() { c.in.reader.closed = true })
	c.out.update(func() { c.out.writer.closed = true })
}

type listener struct {
	host    *Host
	at      netip.AddrPort
	waiting chan *conn
	closing sync.Once
	closed  chan struct{}
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.waiting:
		return c, nil
	case <-l.closed:
		return nil, opError("accept", l.at, net.ErrClosed)
	}
}

func (l *listener) Close() error {
	n := l.host.network
	n.mu.Lock()
	if n.listeners[l.at] == l {
		delete(n.listeners, l.at)
	}
	open := false
	l.closing.Do(func() { open = true; close(l.closed) })
	n.mu.Unlock()
	if !open {
		return opError("close", l.at, net.ErrClosed)
	}
	for {
		select {
		case c := <-l.waiting:
			_ = c.Close() // it cannot fail
		default:
			return nil
		}
	}
}
