package raftnet

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"minikv/internal/cluster/election"
	"minikv/internal/cluster/rpc"
	"minikv/internal/cluster/rpc/secure"
	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// Limits of the transport.
const (
	// poolMax is the number of idle connections that are kept for each peer.
	poolMax    = 3
	rpcTimeout = 10 * time.Second // for a request without progress; see progressConn
)

// Config configures a Transport. Security and Incarnation must be set.
type Config struct {
	Security    *secure.Config
	Incarnation raft.ServerID // this coordinator's Raft server id
	// Advertise is the address that other coordinators use. If it is empty, the listener's address is
	// used.
	Advertise string
	// Resolve, if not nil, converts an address in Raft's configuration into the address to dial.
	Resolve func(addr string) string
	// Dial connects to other coordinators. If it is nil, a net.Dialer is used.
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
	Log     *zap.Logger
	Timeout time.Duration // for a request without progress; 10 election timeouts if zero
	// ElectionTimeout scales the time limits of the transport.
	ElectionTimeout election.Timeout
}

// Transport is the raft.Transport between coordinators. It embeds the concrete
// *raft.NetworkTransport, so that it keeps optional interfaces such as pre-vote.
type Transport struct {
	*raft.NetworkTransport
	layer *streamLayer
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// New returns a transport that accepts connections on l, and closes l when it is closed. It returns
// errs.Invalid if the configuration would leave the port unprotected.
func New(l net.Listener, cfg Config) (*Transport, error) {
	const op = "raftnet.New"
	if cfg.Security == nil || cfg.Incarnation == "" {
		return nil, errs.E(op, errs.Invalid, "no security or no incarnation")
	}
	if err := cfg.Security.Check(); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if err := cfg.Security.CheckListener(l.Addr()); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	if cfg.Timeout == 0 {
		cfg.Timeout = cfg.ElectionTimeout.Scale(rpcTimeout)
	}
	s := newLayer(l, cfg)
	n := raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: s, MaxPool: poolMax, Timeout: cfg.Timeout, MsgpackUseNewTimeFormat: true, Logger: newLogger(cfg.Log),
		MaxRPCsInFlight: throttle.OverlapMax, // package consensus keeps a smaller window where that is enough
	})
	return &Transport{NetworkTransport: n, layer: s}, nil
}

// SetHeartbeatHandler does nothing, which disables Raft's heartbeat fast path. That path runs
// concurrently with Raft's main loop, and races with a change of term there (N3).
func (*Transport) SetHeartbeatHandler(func(raft.RPC)) {}

// Close closes the listener and all connections, and waits for the goroutines that accept
// connections.
func (t *Transport) Close() error {
	err := t.NetworkTransport.Close()
	t.CloseStreams()
	err = cmp.Or(err, t.layer.Close())
	return err
}

// The methods below add the target's incarnation to its address (N2). NetworkTransport pools
// connections by address, and an address alone does not identify an incarnation.

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, target raft.ServerAddress) (raft.AppendPipeline, error) {
	return t.NetworkTransport.AppendEntriesPipeline(id, withIncarnation(id, target))
}

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	return t.NetworkTransport.AppendEntries(id, withIncarnation(id, target), args, resp)
}

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return retryBrokenConns(func() error {
		*resp = raft.RequestVoteResponse{}
		return t.NetworkTransport.RequestVote(id, withIncarnation(id, target), args, resp)
	})
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return retryBrokenConns(func() error {
		*resp = raft.RequestPreVoteResponse{}
		return t.NetworkTransport.RequestPreVote(id, withIncarnation(id, target), args, resp)
	})
}

// retryBrokenConns repeats a vote request while it fails on a broken connection, up to poolMax
// times. Connections to a coordinator that has restarted stay in the pool until they are used, and
// each election that fails on one would cost one to two election timeouts. Vote requests are safe
// to repeat.
func retryBrokenConns(request func() error) error {
	for range poolMax {
		if err := request(); err == nil || !isBrokenConn(err) {
			return err
		}
	}
	return request()
}

func isBrokenConn(err error) bool {
	err = errs.Uncoded(err)
	for _, x := range []error{io.EOF, io.ErrUnexpectedEOF, net.ErrClosed, syscall.ECONNRESET, syscall.EPIPE} {
		if errors.Is(err, x) {
			return true
		}
	}
	return false
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return t.NetworkTransport.InstallSnapshot(id, withIncarnation(id, target), args, resp, data)
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return t.NetworkTransport.TimeoutNow(id, withIncarnation(id, target), args, resp)
}

// Confirmer asks other coordinators over RPC to confirm the current term. Linearizable reads in
// package consensus wait for these confirmations.
type Confirmer struct {
	Client *rpc.CoordinatorClient
	// Address returns the RPC address of a server in Raft's configuration.
	Address func(raft.Server) (string, error)
}

// Confirm returns nil if the server has the incarnation server.ID and its current term is term.
func (c Confirmer) Confirm(ctx context.Context, server raft.Server, term uint64) error {
	addr, err := c.Address(server)
	if err != nil {
		return errs.Wrap("raftnet.Confirm", err)
	}
	return c.Client.Confirm(ctx, addr, string(server.ID), term)
}

// newLogger returns a logger that forwards the warnings and errors of Raft's transport to z.
func newLogger(z *zap.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft-net", Output: io.Discard, Level: hclog.Warn})
	l.RegisterSink(zapSink{z})
	return l
}

type zapSink struct{ z *zap.Logger }

// Accept implements hclog.SinkAdapter. It logs closed connections at the debug level.
func (s zapSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	if level < hclog.Warn {
		return
	}
	var fields []zap.Field
	to := zapcore.WarnLevel
	for i := 0; i+1 < len(args); i += 2 {
		if k, ok := args[i].(string); ok {
			fields = append(fields, zap.Any(k, args[i+1]))
		}
		if err, ok := args[i+1].(error); ok && (isConnClosed(err) || isUnreadSnapshot(err)) {
			to = zapcore.DebugLevel
		}
	}
	s.z.Log(to, "raft-net: "+msg, fields...)
}

// isUnreadSnapshot reports whether the transport has taken the data of a refused snapshot for the
// next request. It then closes the connection, which is meant to end the transfer.
func isUnreadSnapshot(err error) bool { return strings.HasPrefix(err.Error(), "unknown rpc type") }

// isConnClosed reports whether err means that either side closed the connection, which happens
// whenever a coordinator stops or is killed. This needs no warning, because the code that needs
// that coordinator reports its absence.
func isConnClosed(err error) bool {
	err = errs.Uncoded(err)
	byThisSide := errors.Is(err, net.ErrClosed) || errors.Is(err, raft.ErrTransportShutdown)
	byPeer := errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	return byThisSide || byPeer
}
