package raftnet

import (
	"context"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/internal/certs"
	"minikv/internal/cluster/rpc"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
)

// Limits and timeouts of the stream layer. The timeouts scale with the election timeout.
const (
	handshakesMax = 64 // concurrent handshakes; a further one evicts the oldest
	handshakeMax  = 5 * time.Second
	stallTimeout  = 5 * time.Second
	// acceptPause is the pause after a failed Accept, which usually means that the process is out of
	// file descriptors.
	acceptPause = 50 * time.Millisecond
)

// streamLayer implements raft.StreamLayer. It dials and accepts connections, and authenticates
// them.
type streamLayer struct {
	net.Listener
	cfg          Config
	advertise    raft.ServerAddress
	stallTimeout time.Duration // how long an incoming request may stall partway (N5)
	handshakeMax time.Duration
	door         *secure.Door
	refusals     *rpc.Refusals

	ready  chan net.Conn
	ctx    context.Context // canceled by Close
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu     sync.Mutex // guards the fields below
	conns  map[net.Conn]struct{}
	closed bool
}

var _ raft.StreamLayer = (*streamLayer)(nil)

func newLayer(l net.Listener, cfg Config) *streamLayer {
	s := &streamLayer{
		Listener: l, cfg: cfg, refusals: rpc.NewRefusals(cfg.Log),
		handshakeMax: cfg.ElectionTimeout.Scale(handshakeMax), stallTimeout: cfg.ElectionTimeout.Scale(stallTimeout),
		ready: make(chan net.Conn), conns: map[net.Conn]struct{}{},
	}
	s.door = secure.NewDoor(handshakesMax, s.handshakeMax)
	s.advertise = raft.ServerAddress(cfg.Advertise)
	if s.advertise == "" {
		s.advertise = raft.ServerAddress(l.Addr().String())
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.wg.Go(s.listen)
	return s
}

// Addr returns the address that is advertised to other coordinators.
func (s *streamLayer) Addr() net.Addr { return address(s.advertise) }

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

// listen accepts connections. Each handshake runs in its own goroutine, so that a slow one delays
// no other.
func (s *streamLayer) listen() {
	for {
		conn, err := s.Listener.Accept()
		if err != nil {
			select {
			case <-s.ctx.Done():
				return
			case <-time.After(acceptPause):
				s.cfg.Log.Warn("cannot accept connections on the Raft port", zap.Error(err))
				continue
			}
		}
		s.admit(conn)
	}
}

// admit starts a handshake. Connections enter the door in the order of their arrival, so that an
// older one never evicts a newer one.
func (s *streamLayer) admit(conn net.Conn) {
	t := s.track(conn)
	if t == nil {
		return
	}
	guest, err := s.door.Enter(t)
	if err != nil {
		return
	}
	s.wg.Go(func() { s.handshake(t, guest) })
}

func (s *streamLayer) handshake(conn net.Conn, guest *secure.Guest) {
	ctx, cancel := context.WithTimeout(s.ctx, s.handshakeMax)
	defer cancel()
	out, session, err := s.cfg.Security.Server(ctx, conn, secure.Raft, secure.Accept{
		Roles: certs.Roles(certs.Coordinator), Incarnation: string(s.cfg.Incarnation), NeedTarget: true,
	})
	guest.Leave()
	if err != nil {
		if s.ctx.Err() == nil {
			s.refusals.Warn("a connection to Raft's port was refused", zap.Stringer("remote", conn.RemoteAddr()), zap.Error(err))
		}
		return
	}
	select {
	case s.ready <- &stallTimeoutConn{Conn: out, timeout: s.stallTimeout}:
		s.cfg.Log.Debug("a coordinator has connected", zap.Stringer("peer", session.Peer))
	case <-s.ctx.Done():
		out.Close()
	}
}

// Accept returns the next connection that has completed the handshake.
func (s *streamLayer) Accept() (net.Conn, error) {
	select {
	case conn := <-s.ready:
		return conn, nil
	case <-s.ctx.Done():
		return nil, net.ErrClosed
	}
}

// withIncarnation returns the target incarnation@address, in the form that Dial expects.
func withIncarnation(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + addr
}

// Dial connects to a target of the form incarnation@address, and performs the handshake.
func (s *streamLayer) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	const op = "raftnet.Dial"
	incarnation, addr, ok := strings.Cut(string(target), "@")
	if !ok || incarnation == "" {
		return nil, errs.E(op, errs.Invalid, "%s names no incarnation", target)
	}
	if timeout <= 0 || timeout > s.handshakeMax {
		timeout = s.handshakeMax
	}
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
	defer cancel()
	if s.cfg.Resolve != nil {
		addr = s.cfg.Resolve(addr)
	}
	dial := s.cfg.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", addr)
	if err != nil {
		return nil, errs.WrapKind(op, errs.Unavailable, err)
	}
	t := s.track(conn)
	if t == nil {
		return nil, errs.E(op, errs.Unavailable, "closed")
	}
	out, _, err := s.cfg.Security.Client(ctx, t, secure.Raft, secure.Expect{
		Roles: certs.Roles(certs.Coordinator), Target: incarnation,
	})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	return &progressConn{Conn: out, writeMax: writeStallTimeouts * s.cfg.Timeout}, nil
}

// track registers conn so that Close can close it. If the layer is already closed, track closes
// conn and returns nil.
func (s *streamLayer) track(conn net.Conn) net.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		conn.Close()
		return nil
	}
	t := &trackedConn{Conn: conn, layer: s}
	s.conns[t] = struct{}{}
	return t
}

// trackedConn is a connection that is registered in streamLayer.conns until it is closed.
type trackedConn struct {
	net.Conn
	layer *streamLayer
}

func (t *trackedConn) Close() error {
	t.layer.mu.Lock()
	delete(t.layer.conns, t)
	t.layer.mu.Unlock()
	return t.Conn.Close()
}

// CloseWrite half-closes the connection. Package secure needs it to deliver the reason for a
// refused handshake.
func (t *trackedConn) CloseWrite() error {
	if c, ok := t.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return net.ErrClosed
}

// Close closes the listener and all connections, and waits for the goroutines. It may be called
// more than once.
func (s *streamLayer) Close() error {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil
	}
	s.closed = true
	open := s.conns
	s.conns = map[net.Conn]struct{}{}
	s.mu.Unlock()
	s.cancel()
	err := s.Listener.Close()
	for c := range open {
		c.(*trackedConn).Conn.Close()
	}
	s.wg.Wait()
	return errs.Wrap("raftnet.Close", err)
}
