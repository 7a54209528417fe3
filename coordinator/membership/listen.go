package membership

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strconv"
	"syscall"
	"time"

	"go.uber.org/zap"

	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// ownNameEvery is how often a node retries listening on its own host name while that name does not
// resolve to its machine.
const ownNameEvery = time.Second

// Ports holds the listeners for traffic between nodes, and the addresses that are advertised for
// them.
type Ports struct {
	RPC, Raft               net.Listener // Raft is nil if the node has no coordinator
	RPCAddress, RaftAddress string
}

// ListenFunc opens a port, as net.ListenConfig.Listen does. The address of its listener must be a
// *net.TCPAddr.
type ListenFunc = func(ctx context.Context, network, address string) (net.Listener, error)

// Listen opens the ports for traffic between nodes with listen. allowed is called with the RPC
// listener's address, and returns an error if RPC must not be served there.
func Listen(ctx context.Context, listen ListenFunc, cfg *config.Config, allowed func(net.Addr) error, waiting *Waiting, log *zap.Logger) (*Ports, error) {
	l := &portOpener{open: listen, cfg: cfg, waiting: waiting, log: log}
	if err := l.listen(ctx, allowed); err != nil {
		l.ports.Close()
		return nil, err
	}
	return &l.ports, nil
}

// Close closes the listeners. It is harmless if their servers have already closed them.
func (p *Ports) Close() {
	for _, l := range []net.Listener{p.RPC, p.Raft} {
		if l != nil {
			_ = l.Close()
		}
	}
}

type portOpener struct {
	open    ListenFunc
	cfg     *config.Config
	waiting *Waiting
	log     *zap.Logger
	ports   Ports
}

func (l *portOpener) listen(ctx context.Context, allowed func(net.Addr) error) (err error) {
	own, founds := l.cfg.Founding()
	at := l.cfg.RPC
	switch {
	case at != "":
	case founds:
		at = own.Address
	default:
		at = "127.0.0.1:5001"
	}
	p := &l.ports
	if p.RPC, err = l.listenAt(ctx, "rpc", at); err != nil {
		return err
	}
	if err := allowed(p.RPC.Addr()); err != nil {
		return errs.Wrap("rpc (cluster-tls auto, or cluster-plaintext)", err)
	}
	p.RPCAddress = cmp.Or(own.Address, l.cfg.RPCAdvertise, p.RPC.Addr().String())
	host, _, err := net.SplitHostPort(p.RPCAddress)
	if err != nil {
		return errs.WrapKind("rpc", errs.Invalid, err)
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		return errs.E("rpc", errs.Invalid, "%q listens on every interface, so other nodes do not know which address to use; allowed: an address that they can reach, or rpc-advertise", at)
	}
	if err := l.checkReachable(ctx, host); err != nil {
		return err
	}
	if !l.cfg.Has(config.RoleCoordinator) {
		return nil
	}
	if at = l.cfg.Raft; at == "" {
		listenHost, _, _ := net.SplitHostPort(p.RPC.Addr().String())
		at = net.JoinHostPort(listenHost, strconv.Itoa(p.RPC.Addr().(*net.TCPAddr).Port+1))
	}
	if p.Raft, err = l.listenAt(ctx, "raft", at); err != nil {
		return err
	}
	host = raftHost(l.cfg, host, p.RPC.Addr(), p.Raft.Addr())
	p.RaftAddress = cmp.Or(l.cfg.RaftAdvertise, net.JoinHostPort(host, strconv.Itoa(p.Raft.Addr().(*net.TCPAddr).Port)))
	return nil
}

// listenAt listens on the address at. It retries while the host name does not resolve yet, or still
// resolves to the machine on which the node ran before.
func (l *portOpener) listenAt(ctx context.Context, setting, at string) (net.Listener, error) {
	var logged problemLog
	defer l.waiting.set(nil)
	for {
		ln, err := l.open(ctx, "tcp", at)
		problem := ownNameProblem(at, err)
		switch {
		case err == nil:
			return ln, nil
		case problem == "":
			return nil, config.PortError(setting, err)
		}
		l.waiting.set([]string{problem})
		logged.report("name", problem, time.Now(), func(string) {
			l.log.Warn("waiting: "+problem, zap.String("setting", setting), zap.String("address", at),
				zap.String("or", "set "+setting+" to 0.0.0.0:PORT, which needs no name"))
		}, func() {})
		if throttle.Sleep(ctx, ownNameEvery) != nil {
			return nil, errs.E(setting, errs.Unavailable, "stopped before it could listen: %s", problem)
		}
	}
}

// ownNameProblem describes the listen error err if it is a problem with the host name in at that
// may resolve itself. Otherwise it returns "".
func ownNameProblem(at string, err error) string {
	host, _, _ := net.SplitHostPort(at)
	if _, notIP := netip.ParseAddr(host); host == "" || notIP == nil {
		return ""
	}
	var dns *net.DNSError
	var op *net.OpError
	switch {
	case errors.As(err, &dns):
		return "this node's own name " + host + " does not resolve yet"
	case errors.Is(err, syscall.EADDRNOTAVAIL) && errors.As(err, &op) && op.Addr != nil:
		return "this node's own name " + host + " resolves to another machine, " + op.Addr.String()
	}
	return ""
}

// raftHost returns the host that is advertised for Raft. That is the advertised RPC host, unless
// Raft listens on a different specific address than RPC.
func raftHost(cfg *config.Config, rpcHost string, rpcAt, raftAt net.Addr) string {
	rpc, ok1 := rpcAt.(*net.TCPAddr)
	raft, ok2 := raftAt.(*net.TCPAddr)
	if !ok1 || !ok2 {
		return rpcHost
	}
	listensAtRPCHost := raft.IP.IsUnspecified() || raft.IP.Equal(rpc.IP)
	hostIsConfigured := rpc.IP.IsUnspecified() && cfg.RPCAdvertise != ""
	if listensAtRPCHost || hostIsConfigured {
		return rpcHost
	}
	if host, _, err := net.SplitHostPort(cfg.Raft); err == nil && host != "" {
		return host // keep the configured host name instead of its IP address
	}
	return raft.IP.String()
}
