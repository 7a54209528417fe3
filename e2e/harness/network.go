package harness

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"minikv/internal/throttle"
)

// Network simulates the network between the processes of a cluster. Every address that a node
// advertises belongs to one of its TCP proxies. A proxy learns the connecting node's name from the
// first bytes of the handshake (package internal/cluster/rpc/secure), so faults can be set for each
// pair of nodes and each direction.
//
// A cut link loses no data. It holds the data back until the link heals, as TCP retransmission
// would. It also does not close connections, because a FIN or RST packet could not cross the link
// either.
type Network struct {
	t      testing.TB
	ctx    context.Context // canceled when the test ends
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex // guards the fields below
	links map[linkKey]*link
	conns map[net.Conn]struct{}
	ended bool
}

type linkKey struct{ from, to string }

// Fault describes the faults of the link from one node to another. The zero value is a healthy
// link.
type Fault struct {
	Cut       bool          // no data passes
	Delay     time.Duration // added latency
	PerSecond int           // bandwidth limit in bytes per second; 0 means no limit
}

// NewNetwork returns a network without faults, which is closed when the test ends.
func NewNetwork(t testing.TB) *Network {
	n := &Network{t: t, links: map[linkKey]*link{}, conns: map[net.Conn]struct{}{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	t.Cleanup(n.close)
	return n
}

// Listen starts a proxy for target, a listen address of the named node. It returns the proxy's
// address, which the node must advertise.
func (n *Network) Listen(node, target string) string {
	n.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		n.t.Fatalf("proxy of %s: %v", node, err)
	}
	n.wg.Go(func() {
		<-n.ctx.Done()
		_ = l.Close()
	})
	n.wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			n.wg.Go(func() { n.proxy(node, target, c) })
		}
	})
	return l.Addr().String()
}

// Set sets the faults of the link from one node to another.
func (n *Network) Set(from, to string, f Fault) { n.link(from, to).set(f) }

// Between sets the faults of the links between two nodes in both directions.
func (n *Network) Between(a, b string, f Fault) {
	n.Set(a, b, f)
	n.Set(b, a, f)
}

// Heal removes all faults.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range n.links {
		l.set(Fault{})
	}
}

func (n *Network) link(from, to string) *link {
	n.mu.Lock()
	defer n.mu.Unlock()
	k := linkKey{from, to}
	if n.links[k] == nil {
		n.links[k] = &link{changed: make(chan struct{})}
	}
	return n.links[k]
}

func (n *Network) close() {
	n.cancel()
	n.mu.Lock()
	n.ended = true
	for c := range n.conns {
		_ = c.Close()
	}
	n.mu.Unlock()
	n.wg.Wait()
}

// track registers a connection to be closed with the network. If the network is already closed, it
// closes the connection and returns false.
func (n *Network) track(c net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ended {
		_ = c.Close()
		return false
	}
	n.conns[c] = struct{}{}
	return true
}

func (n *Network) untrack(c net.Conn) {
	n.mu.Lock()
	delete(n.conns, c)
	n.mu.Unlock()
	_ = c.Close()
}

// proxy forwards an accepted connection to target, the real address of the node named to.
func (n *Network) proxy(to, target string, in net.Conn) {
	if !n.track(in) {
		return
	}
	defer n.untrack(in)
	from, hello, err := readHello(in)
	if err != nil {
		return
	}
	forward, back := n.link(from, to), n.link(to, from)
	if forward.wait(n.ctx, 0) != nil {
		return
	}
	out, err := net.Dial("tcp", target)
	// The refusal is a packet from the target's machine, so it must cross the link too.
	if err != nil {
		_ = back.wait(n.ctx, 0)
		return
	}
	if !n.track(out) {
		return
	}
	defer n.untrack(out)
	var both sync.WaitGroup
	both.Go(func() { forward.pipe(n.ctx, out, io.MultiReader(bytes.NewReader(hello), in)) })
	both.Go(func() { back.pipe(n.ctx, in, out) })
	both.Wait()
}

// These describe the client's hello in package internal/cluster/rpc/secure: the length of its fixed
// part, and the offset of the byte that holds the length of the node's name.
const (
	helloLen           = 48
	helloNameLenOffset = 11
)

// readHello reads the client's hello from a connection. It returns the name of the connecting node,
// and the bytes that it has read, which the caller must forward.
func readHello(c net.Conn) (name string, hello []byte, err error) {
	hello = make([]byte, helloLen)
	if _, err := io.ReadFull(c, hello); err != nil {
		return "", nil, err
	}
	if string(hello[:8]) != "mkvhello" {
		return "", nil, errors.New("no hello of a node")
	}
	b := make([]byte, hello[helloNameLenOffset])
	_, err = io.ReadFull(c, b)
	return string(b), append(hello, b...), err
}

// link is the connection from one node to another, in one direction.
type link struct {
	mu      sync.Mutex // guards the fields below
	fault   Fault
	changed chan struct{} // closed by the next call of set
	// busyUntil is the time at which all bytes so far will have passed under the bandwidth limit.
	busyUntil time.Time
}

func (l *link) set(f Fault) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fault = f
	close(l.changed)
	l.changed = make(chan struct{})
}

func (l *link) state() (Fault, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.fault, l.changed
}

// wait blocks until the link is not cut and its bandwidth limit lets the given number of bytes
// pass.
func (l *link) wait(ctx context.Context, bytes int) error {
	for {
		f, changed := l.state()
		if !f.Cut {
			return throttle.Sleep(ctx, l.reserve(f.PerSecond, bytes))
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// reserve queues bytes on a link with a bandwidth limit, and returns how long it takes until they
// have passed.
func (l *link) reserve(perSecond, bytes int) time.Duration {
	if perSecond == 0 {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.busyUntil.Before(now) {
		l.busyUntil = now
	}
	l.busyUntil = l.busyUntil.Add(time.Duration(bytes) * time.Second / time.Duration(perSecond))
	return l.busyUntil.Sub(now)
}

// packet is a chunk of data in transit, with the time at which it was sent.
type packet struct {
	bytes []byte
	at    time.Time
}

const (
	packetBytesMax     = 64 << 10
	packetsInFlightMax = 64 // per connection and direction
)

// pipe copies src to dst across the link, and then closes the write side of dst.
func (l *link) pipe(ctx context.Context, dst net.Conn, src io.Reader) {
	pieces := make(chan packet, packetsInFlightMax)
	ctx, cancel := context.WithCancel(ctx)
	var reader sync.WaitGroup
	reader.Go(func() {
		defer close(pieces)
		for {
			b := make([]byte, packetBytesMax)
			m, err := src.Read(b)
			if m > 0 {
				select {
				case pieces <- packet{b[:m], time.Now()}:
				case <-ctx.Done():
					return
				}
			}
			if err != nil {
				return
			}
		}
	})
	for p := range pieces {
		if l.deliver(ctx, dst, p) != nil {
			break
		}
	}
	if l.wait(ctx, 0) == nil {
		closeWrite(dst)
	}
	cancel()
	reader.Wait()
}

func (l *link) deliver(ctx context.Context, dst net.Conn, p packet) error {
	f, _ := l.state()
	if err := throttle.Sleep(ctx, time.Until(p.at.Add(f.Delay))); err != nil {
		return err
	}
	if err := l.wait(ctx, len(p.bytes)); err != nil {
		return err
	}
	_, err := dst.Write(p.bytes)
	return err
}

// closeWrite shuts down the write side of a TCP connection.
func closeWrite(dst net.Conn) {
	if c, ok := dst.(*net.TCPConn); ok {
		_ = c.CloseWrite()
	}
}
