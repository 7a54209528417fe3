package member

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"minikv/internal/config"
	"minikv/internal/errs"
)

// resolveTimeout bounds the question whether a name is this machine's.
const resolveTimeout = 2 * time.Second

// checkReachable refuses an address of this node on loopback when all the others are elsewhere:
// they are told it and would call themselves. Gateways are called by nobody.
func (l *portOpener) checkReachable(ctx context.Context, host string) error {
	if !l.callable() || !l.unreachable(ctx, host) {
		return nil
	}
	others := slices.Clone(l.cfg.Join)
	for _, p := range l.cfg.Cluster {
		if p.Name != l.cfg.Node {
			others = append(others, p.Address)
		}
	}
	for _, addr := range others {
		if h, _, err := net.SplitHostPort(addr); err != nil || onLoopback(ctx, h) {
			return nil
		}
	}
	if len(others) == 0 {
		return nil
	}
	if _, founds := l.cfg.Founding(); founds {
		return errs.E("cluster", errs.Invalid, "it lists this node, %s, at %s, which other machines cannot reach, and other nodes at %s; allowed: an address of "+
			"this machine that they can reach", l.cfg.Node, l.ports.RPCAddress, strings.Join(others, ", "))
	}
	return errs.E("rpc", errs.Invalid, "this node, %s, would advertise the address %s, which %s cannot reach; allowed: --rpc HOST:5001 with an address of "+
		"this machine that they can reach, or --rpc-advertise", l.cfg.Node, l.ports.RPCAddress, strings.Join(others, ", "))
}

// unreachable says that other machines can't call this one at host: it is loopback, or a name that
// only here means loopback, on which RPC listens.
func (l *portOpener) unreachable(ctx context.Context, host string) bool {
	if host == "localhost" || net.ParseIP(host) != nil {
		return onLoopback(ctx, host)
	}
	at, ok := l.ports.RPC.Addr().(*net.TCPAddr)
	return l.cfg.RPCAdvertise == "" && ok && at.IP.IsLoopback()
}

// onLoopback says that a host, a name or an address, is this machine's loopback. Names that do
// not resolve are not.
func onLoopback(ctx context.Context, host string) bool {
	if ip := net.ParseIP(host); ip != nil {
		return ip.IsLoopback()
	}
	if host == "localhost" {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	return err == nil && len(ips) > 0 && !slices.ContainsFunc(ips, func(ip net.IP) bool { return !ip.IsLoopback() })
}

// callable says that other nodes call this one: those without coordinator and volume only call.
func (l *portOpener) callable() bool {
	return slices.ContainsFunc(l.cfg.Roles, func(r string) bool { return r != config.RoleGateway })
}
