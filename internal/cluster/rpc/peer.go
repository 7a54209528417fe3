package rpc

import (
	"context"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/protobuf/proto"

	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
)

// The dial timeout, and the backoff between attempts to reconnect.
const (
	dialTimeout    = 3 * time.Second
	reconnectMin   = 50 * time.Millisecond
	reconnectMax   = time.Second
	reconnectScale = 1.6
)

// Pool holds the connections to other nodes, with one Peer for each address and expected identity.
// It is safe for concurrent use.
type Pool struct {
	security *secure.Config
	dial     func(ctx context.Context, addr string) (net.Conn, error)
	lookup   func(ctx context.Context, host string) ([]netip.Addr, error)

	// Observe, if not nil, is called after each call with the peer's address, the method, the
	// duration, the error, and the trace id if the call is sampled. It must be set before the first
	// call.
	Observe func(peer, method string, took time.Duration, err error, traceID string)

	mu     sync.Mutex // guards the fields below
	peers  map[peerKey]*Peer
	closed bool
}

type peerKey struct {
	addr   string
	expect secure.Expect
	probes bool // the connection carries only the probes of VolumeClient.Progress
}

// NewPool returns an empty pool. Connections are dialed on first use.
func NewPool(security *secure.Config) (*Pool, error) {
	const op = "rpc.NewPool"
	if security == nil {
		return nil, errs.E(op, errs.Invalid, "no security")
	}
	if err := security.Check(); err != nil {
		return nil, errs.Wrap(op, err)
	}
	p := &Pool{security: security, lookup: lookupHost, peers: map[peerKey]*Peer{}}
	p.SetDialer(new(net.Dialer).DialContext)
	return p, nil
}

// SetDialer replaces the function that dials connections. It must be called before the first RPC.
func (p *Pool) SetDialer(dial func(ctx context.Context, network, address string) (net.Conn, error)) {
	p.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return dial(ctx, "tcp", addr)
	}
}

// Peer returns the Peer for the node at addr (host:port). The handshake checks the node's identity
// against e.
func (p *Pool) Peer(addr string, e secure.Expect) (*Peer, error) {
	return p.peer(peerKey{addr: addr, expect: e})
}

func (p *Pool) peer(k peerKey) (*Peer, error) {
	const op = "rpc.Peer"
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errs.E(op, errs.Unavailable, "closed")
	}
	addr, e := k.addr, k.expect
	if peer := p.peers[k]; peer != nil {
		return peer, nil
	}
	peer := &Peer{addr: addr, resolver: newHostResolver(addr, p.lookup), circuit: circuit{now: time.Now}, observe: p.Observe}
	conn, err := grpc.NewClient("passthrough:///"+addr, p.options(peer, e)...)
	if err != nil {
		return nil, errs.WrapKind(op, errs.Invalid, err)
	}
	peer.conn = conn
	peer.data = newDataConns(conn, func(ctx context.Context) (net.Conn, error) { return p.connectData(ctx, addr, e) })
	p.peers[k] = peer
	return peer, nil
}

// connectData dials a data connection, which carries large blobs, and performs the handshake.
func (p *Pool) connectData(ctx context.Context, addr string, e secure.Expect) (net.Conn, error) {
	conn, err := p.dial(ctx, addr)
	if err != nil {
		return nil, errs.WrapKind("rpc.connect", errs.Unavailable, err)
	}
	out, session, err := p.security.Client(ctx, conn, secure.Data, e)
	if err == nil && session.Features&secure.FeatureTraces != 0 {
		out = acceptsTraces{out}
	}
	return out, err
}

func (p *Pool) options(peer *Peer, e secure.Expect) []grpc.DialOption {
	onHandshake := func(err error) {
		if !errs.Is(err, errs.AccessDenied) {
			err = nil
		}
		peer.authErr.Store(&err)
	}
	return []grpc.DialOption{
		grpc.WithTransportCredentials(&creds{cfg: p.security, expect: e, onHandshake: onHandshake, features: &peer.features}),
		grpc.WithPerRPCCredentials(callProof{}),
		grpc.WithContextDialer(peer.resolver.wrapDial(p.dial)),
		grpc.WithNoProxy(), grpc.WithDisableServiceConfig(), grpc.WithDisableRetry(), grpc.WithDisableHealthCheck(),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(codec{}), grpc.MaxCallRecvMsgSize(answerMax), grpc.MaxCallSendMsgSize(requestMax)),
		grpc.WithStaticStreamWindowSize(windowStream), grpc.WithStaticConnWindowSize(windowConn),
		grpc.WithReadBufferSize(bufferSize), grpc.WithWriteBufferSize(bufferSize),
		grpc.WithMaxHeaderListSize(headersMax),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: reconnectMin, Multiplier: reconnectScale, Jitter: 0.2, MaxDelay: reconnectMax},
			MinConnectTimeout: dialTimeout,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveEvery, Timeout: keepaliveTimeout, PermitWithoutStream: true}),
		experimental.WithBufferPool(&buffers),
	}
}

// Close closes all connections, which makes running calls fail.
func (p *Pool) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	var first error
	for k, peer := range p.peers {
		if err := peer.conn.Close(); err != nil && first == nil {
			first = err
		}
		peer.data.close()
		peer.resolver.close()
		delete(p.peers, k)
	}
	return errs.Wrap("rpc.Close", first)
}

// Peer is the client side of a remote node: its gRPC connection, its data connections and its
// circuit breaker.
type Peer struct {
	addr     string
	resolver *hostResolver
	conn     *grpc.ClientConn
	circuit  circuit
	observe  func(peer, method string, took time.Duration, err error, traceID string)
	authErr  atomic.Pointer[error] // the last handshake's error, if that was errs.AccessDenied
	lastErr  atomic.Pointer[error] // the error of the last call that got no response
	data     *dataConns

	features atomic.Uint32 // secure.Features of the latest connection
	streams  streamPool
}

func (p *Peer) lastFailure() string {
	if err := p.lastErr.Load(); err != nil && *err != nil {
		return ": " + errs.Message(*err)
	}
	return ""
}

// awaitConnected starts the gRPC connection if necessary, and reports whether it had to wait for
// it. It returns once the attempt has succeeded or failed.
func (p *Peer) awaitConnected(ctx context.Context) (waited bool) {
	for {
		state := p.conn.GetState()
		if state != connectivity.Idle && state != connectivity.Connecting {
			return waited
		}
		p.conn.Connect()
		if !p.conn.WaitForStateChange(ctx, state) {
			return waited
		}
		waited = true
	}
}

// Addr returns the peer's address as host:port.
func (p *Peer) Addr() string { return p.addr }

// SilentText begins the error message of calls that the open circuit breaker refuses. The error of
// the last failed call follows it.
const SilentText = "the peer has not responded recently"

// Open reports whether the circuit breaker is open, so that calls fail immediately.
func (p *Peer) Open() bool { return p.circuit.isOpen() }

// authError returns errs.AccessDenied with the reason if the last handshake failed to authenticate,
// and nil otherwise. Calls that were not sent return it, so that a wrong secret or certificate is
// reported even while the circuit breaker is open.
func (p *Peer) authError(method string) error {
	if why := p.authErr.Load(); why != nil && *why != nil {
		return errs.WrapKind(opOf(method)+" "+p.addr, errs.AccessDenied, *why)
	}
	return nil
}

// call is the client's state of one running call.
type call struct {
	p      *Peer
	method string
	ctx    context.Context
	cancel context.CancelFunc
	began  time.Time
	stream grpc.ClientStream
	sent   bool // a message may have reached the peer
}

// start begins a call with a deadline (R2) and opens its stream. If it succeeds, the caller must
// call finish.
func (p *Peer) start(ctx context.Context, method string, d *grpc.StreamDesc) (*call, error) {
	c, err := p.admit(ctx, method)
	if err != nil {
		return nil, err
	}
	if err := c.open(d); err != nil {
		_, err = c.finish(err)
		return nil, err
	}
	return c, nil
}

// open opens a new gRPC stream for the call.
func (c *call) open(d *grpc.StreamDesc) (err error) {
	c.stream, err = c.p.conn.NewStream(withTrace(c.ctx), d, c.method, grpc.MaxRetryRPCBufferSize(1))
	return err
}

// admit begins a call if the circuit breaker allows it.
func (p *Peer) admit(ctx context.Context, method string) (*call, error) {
	if err := ctx.Err(); err != nil {
		return nil, errs.Wrap(opOf(method), err)
	}
	if !p.allow(method) {
		if why := p.authError(method); why != nil {
			return nil, why
		}
		return nil, errs.E(opOf(method)+" "+p.addr, errs.Unavailable, "%s%s", SilentText, p.lastFailure())
	}
	return p.begin(ctx, method), nil
}

// allow reports whether the circuit breaker lets a call through. After its pause, it admits one
// call at a time, but any number of prepares and reads: one of them can take minutes, and the
// others would meanwhile leave their blobs out of a zone that has recovered, or fail their clients.
func (p *Peer) allow(method string) bool {
	if method == methodPrepare || method == methodSmall || method == methodReadAt {
		return !p.circuit.isOpen()
	}
	return p.circuit.allow()
}

// begin returns a call with a deadline. The circuit breaker must already have allowed the call.
func (p *Peer) begin(ctx context.Context, method string) *call {
	c := &call{p: p, method: method, began: time.Now()}
	if _, ok := ctx.Deadline(); ok {
		c.ctx, c.cancel = context.WithCancel(ctx)
	} else {
		c.ctx, c.cancel = context.WithTimeout(ctx, timeoutOf(method))
	}
	return c
}

func (c *call) send(m any) error {
	c.sent = true
	return c.stream.SendMsg(m)
}

// finish ends the call with the error that gRPC returned. It returns the call's status and the
// decoded error.
func (c *call) finish(err error) (callStatus, error) {
	if err == io.EOF {
		err = nil
	}
	r, out := decode(c.ctx, c.method, c.p.addr, err)
	// Report a failed handshake only if nothing was sent. A request that was sent used an earlier,
	// authenticated connection, and may have run.
	if !c.sent && !r.ran && r.kind == errs.Unavailable {
		if why := c.p.authError(c.method); why != nil {
			r.kind, out = errs.AccessDenied, why
		}
	}
	c.recordResult(r, out, false)
	return r, out
}

// recordResult reports the end of a call to the circuit breaker and to Pool.Observe, and cancels
// the call's context. If stale is true, a data connection broke, which does not count as a failure
// of the peer.
func (c *call) recordResult(r callStatus, err error, stale bool) {
	if r.maybeWrongNode(c.p.addr) {
		c.p.resolver.recheckAsync()
	}
	o := c.outcome(r)
	if stale {
		o = inconclusive
	}
	if o == unanswered {
		c.p.lastErr.Store(&err)
	}
	c.p.circuit.done(o)
	c.cancel()
	if c.p.observe != nil && c.method != methodPoll { // a poll's duration is idle time
		c.p.observe(c.p.addr, c.method, time.Since(c.began), err, tracing.RefOf(c.ctx).TraceID())
	}
}

func (c *call) outcome(r callStatus) outcome {
	switch {
	case r.ran:
		return answered
	case r.kind == errs.Unavailable, r.kind == errs.Timeout && time.Since(c.began) >= slowMin:
		return unanswered
	case r.kind == errs.Timeout, r.kind == errs.Canceled:
		return inconclusive
	}
	return answered // the peer's gRPC layer responded, so the peer is alive
}

var unaryDesc = &grpc.StreamDesc{}

// callOnce makes a call with one request and one reply, without retries. sent reports whether the
// request may have reached the peer. req may be marshaled twice.
func (p *Peer) callOnce(ctx context.Context, method string, req any, resp proto.Message) (r callStatus, sent bool, err error) {
	c, err := p.admit(ctx, method)
	if err != nil {
		return callStatus{kind: errs.KindOf(err)}, false, err
	}
	done := false
	if c.reusesStream(req) {
		done, err = c.exchange(req, resp)
	}
	if !done {
		if err = c.open(unaryDesc); err == nil {
			if err = c.send(req); err == nil || err == io.EOF {
				err = c.stream.RecvMsg(resp)
			}
		}
	}
	r, err = c.finish(err)
	return r, c.sent, err
}

// unary makes a unary call, and repeats it once if the connection broke and the method is
// idempotent (R4).
func (p *Peer) unary(ctx context.Context, method string, req, resp proto.Message) (callStatus, error) {
	r, _, err := p.callOnce(ctx, method, req, resp)
	if shouldRetry(ctx, method, err, r) {
		proto.Reset(resp)
		r, _, err = p.callOnce(ctx, method, req, resp)
	}
	return r, err
}

// shouldRetry reports whether a failed call may be repeated immediately, because the connection
// failed and the method is idempotent.
func shouldRetry(ctx context.Context, method string, err error, r callStatus) bool {
	connectionFailed := err != nil && !r.ran && r.kind == errs.Unavailable
	return connectionFailed && rules[method].idempotent && ctx.Err() == nil
}
