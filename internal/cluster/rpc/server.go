package rpc

import (
	"context"
	"net"
	"runtime"
	"time"

	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
)

// Sizes of the gRPC transport, in bytes. A flow control window of 8 MiB lets a whole blob be in
// flight, and buffers of 256 KiB save system calls.
const (
	windowStream = 8 << 20
	windowConn   = 16 << 20
	bufferSize   = 256 << 10
	requestMax   = 8 << 20  // an operation has at most 2 MiB, a frame 1 MiB
	answerMax    = 64 << 20 // a page of 1,000 keys with all their metadata and tags is about 8 MiB
	headersMax   = 16 << 10
)

// Timeouts and limits of the gRPC transport.
const (
	keepaliveEvery   = 10 * time.Second // the minimum that gRPC allows
	keepaliveTimeout = 5 * time.Second
	keepaliveServer  = 30 * time.Second
	// connectionAge is the age at which the server closes a connection, once its running calls have
	// finished. Clients then resolve the host name again and reconnect.
	connectionAge  = 5 * time.Minute
	streamsMaxConn = 1024 // concurrent calls on one connection
	stopGrace      = 10 * time.Second
	// unauthenticatedMax limits the connections that have not proved the secret yet. It is high
	// because a burst of calls dials many data connections.
	unauthenticatedMax = 512
	// authTimeout is the time in which a new connection must prove the secret.
	authTimeout  = 10 * time.Second
	stopKillWait = 5 * time.Second
)

// ServerConfig configures a Server. Security must be set.
type ServerConfig struct {
	Security   *secure.Config
	Log        *zap.Logger // if nil, nothing is logged
	StreamsMax uint32      // limit of concurrent calls on one connection; 1,024 if zero

	authTimeout   time.Duration   // for tests; 10 s if zero
	connectionAge time.Duration   // for tests; 5 min if zero
	omitFeatures  secure.Features // features that are not announced
}

// Server serves the calls of other nodes, both over gRPC and over data connections.
type Server struct {
	cfg  ServerConfig
	grpc *grpc.Server
	data *dataServer
	door *secure.Door

	refusals  *Refusals
	handlers  map[string]streamedHandler // keyed by method; not modified after Serve is called
	stopping  <-chan struct{}            // closed by Stop
	beginStop func()
}

// NewServer returns a server to which the Register functions add services.
func NewServer(cfg ServerConfig) (*Server, error) {
	s, err := newServer(cfg)
	if err != nil {
		return nil, err
	}
	s.grpc.RegisterService(&callsDesc, s)
	return s, nil
}

func newServer(cfg ServerConfig, more ...grpc.ServerOption) (*Server, error) {
	const op = "rpc.NewServer"
	if cfg.Security == nil {
		return nil, errs.E(op, errs.Invalid, "no security")
	}
	if err := cfg.Security.Check(); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	if cfg.StreamsMax == 0 {
		cfg.StreamsMax = streamsMaxConn
	}
	if cfg.authTimeout == 0 {
		cfg.authTimeout = authTimeout
	}
	if cfg.connectionAge == 0 {
		cfg.connectionAge = connectionAge
	}
	refusals := NewRefusals(cfg.Log)
	s := &Server{cfg: cfg, data: newDataServer(cfg.Log, refusals), door: secure.NewDoor(unauthenticatedMax, cfg.authTimeout)}
	stopping, stop := context.WithCancel(context.Background())
	s.stopping, s.beginStop = stopping.Done(), stop
	s.refusals = refusals
	s.handlers = map[string]streamedHandler{}
	s.grpc = grpc.NewServer(append(s.options(refusals), more...)...)
	return s, nil
}

func (s *Server) interceptUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (resp any, err error) {
	defer recoverPanic(s.cfg.Log, info.FullMethod, &err)
	return unaryServer(ctx, req, info, h)
}

func (s *Server) interceptStream(srv any, ss grpc.ServerStream, info *grpc.StreamServerInfo, h grpc.StreamHandler) (err error) {
	defer recoverPanic(s.cfg.Log, info.FullMethod, &err)
	return streamServer(srv, ss, info, h)
}

func (s *Server) options(refusals *Refusals) []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.Creds(&creds{cfg: s.cfg.Security, log: refusals, data: s.data, door: s.door, omitFeatures: s.cfg.omitFeatures}),
		grpc.InTapHandle(authGate{refusals}.tap),
		grpc.UnaryInterceptor(s.interceptUnary),
		grpc.StreamInterceptor(s.interceptStream),
		grpc.ForceServerCodecV2(codec{}),
		grpc.StaticStreamWindowSize(windowStream), grpc.StaticConnWindowSize(windowConn),
		grpc.ReadBufferSize(bufferSize), grpc.WriteBufferSize(bufferSize),
		grpc.NumStreamWorkers(uint32(4 * runtime.GOMAXPROCS(0))),
		grpc.MaxRecvMsgSize(requestMax), grpc.MaxSendMsgSize(answerMax), grpc.MaxHeaderListSize(headersMax),
		grpc.MaxConcurrentStreams(s.cfg.StreamsMax),
		grpc.ConnectionTimeout(10 * time.Second),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: keepaliveServer, Timeout: keepaliveTimeout, MaxConnectionAge: s.cfg.connectionAge}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: keepaliveEvery / 2, PermitWithoutStream: true}),
		grpc.WaitForHandlers(true), // a handler must not outlive the volume that it uses
		experimental.BufferPool(&buffers),
	}
}

// Serve accepts connections on l until Stop is called. It returns errs.Invalid if l is not on a
// loopback address and the server has neither TLS nor Security.AllowPlaintext.
func (s *Server) Serve(l net.Listener) error {
	const op = "rpc.Serve"
	if err := s.cfg.Security.CheckListener(l.Addr()); err != nil {
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, s.grpc.Serve(l))
}

// Stop stops accepting calls and waits for the running ones. When ctx ends or 10 s have passed, it
// cancels their contexts. It returns errs.Timeout if a handler is still running 5 s after that.
func (s *Server) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, stopGrace)
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.door.Close() // otherwise gRPC would wait for unfinished handshakes
		s.data.drain()
		s.beginStop()
		s.grpc.GracefulStop()
		s.data.wait()
	}()
	select {
	case <-done:
		s.data.kill()
		return nil
	case <-ctx.Done():
	}
	s.data.kill()
	go s.grpc.Stop()
	timeout := time.NewTimer(stopKillWait)
	defer timeout.Stop()
	select {
	case <-done:
		return nil
	case <-timeout.C:
		return errs.E("rpc.Stop", errs.Timeout, "an RPC handler did not return")
	}
}
