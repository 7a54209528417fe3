// Package memnet is an in-memory TCP network whose hosts can be disconnected and whose links can be
// delayed, limited or blocked. It has no name resolution, so addresses have the form IP:PORT.
//
// Begin with Network.NewHost. A Host listens and dials, Network.Disturb injects delays and faults,
// and Network.Limit sets rates.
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
	"sync/atomic"
	"syscall"
	"time"
)

const (
	backlog       = 128 // the most connections that can wait for Accept
	firstFreePort = 32768
)

// Network connects its hosts. The zero value is an empty network. It is safe for concurrent use.
type Network struct {
	mu        sync.Mutex // guards the network and all its hosts
	hosts     int
	listeners map[netip.AddrPort]*listener
	conns     map[*conn]bool
	rules     []*Rule
	routers   []*router
	sent      map[[2]netip.Addr]*atomic.Int64 // bytes, by sender and receiver
	changed   chan struct{}                   // closed when the rules change; nil if no Dial is waiting
}

// Host is one machine of a Network.
type Host struct {
	IP netip.Addr

	network *Network
	ports   uint16 // the number of ephemeral ports assigned so far
	cut     bool
}

// NewHost adds a host. Its address is in 127.0.0.0/8, so that code that bypasses this network by
// mistake cannot reach another machine.
func (n *Network) NewHost() *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts++
	return &Host{IP: netip.AddrFrom4([4]byte{127, 77, byte(n.hosts >> 8), byte(n.hosts)}), network: n}
}

// Sent returns how many bytes one host has sent to another so far, without the headers of packets.
func (n *Network) Sent(from, to netip.Addr) int64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.counter(from, to).Load()
}

// counter returns the counter behind Sent. The caller must hold n.mu.
func (n *Network) counter(from, to netip.Addr) *atomic.Int64 {
	if n.sent == nil {
		n.sent = map[[2]netip.Addr]*atomic.Int64{}
	}
	pair := [2]netip.Addr{from, to}
	if n.sent[pair] == nil {
		n.sent[pair] = new(atomic.Int64)
	}
	return n.sent[pair]
}

// Address returns the address of one of the host's ports.
func (h *Host) Address(port uint16) string { return netip.AddrPortFrom(h.IP, port).String() }

// freePort returns an ephemeral port that has no listener. The caller must hold the network's lock.
func (h *Host) freePort() netip.AddrPort {
	for {
		h.ports++
		if at := netip.AddrPortFrom(h.IP, firstFreePort|h.ports); h.network.listeners[at] == nil {
			return at
		}
	}
}

// Listen listens on a port of the host. For port 0, it chooses a free port.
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
	up, down := newPipe(n.counter(h.IP, to.Addr())), newPipe(n.counter(to.Addr(), h.IP))
	client, server := &conn{down, up, h, from, to}, &conn{up, down, l.host, to, from}
	if n.conns == nil {
		n.conns = map[*conn]bool{}
	}
	n.conns[client], n.conns[server] = true, true
	n.applyRules(client)
	l.waiting <- server
	return client, nil
}

// Client returns an HTTP client that connects from the host.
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

// Reset closes the host's connections, as if a router had dropped their state. New connections
// still work.
func (h *Host) Reset() {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.closeConns()
}

// closeConns closes the host's connections. The caller must hold the network's lock.
func (h *Host) closeConns() {
	for c := range h.network.conns {
		if c.host == h {
			c.closePipes()
			delete(h.network.conns, c)
		}
	}
}

// Reconnect undoes Cut, so that the host can open and accept connections again.
func (h *Host) Reconnect() {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.cut = false
}

// Replace disconnects the host permanently, and returns a new host with the same address and no
// listeners. Goroutines that still use the old host cannot affect the new one.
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

// Write fails if the peer has closed the connection. As in TCP, reads then stop waiting for delayed
// data. That matters because gRPC retries in a busy loop until its reader has seen the end of the
// connection.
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
			_ = c.Close() // never fails
		default:
			return nil
		}
	}
}
