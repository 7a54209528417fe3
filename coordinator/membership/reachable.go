package membership

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"minikv/internal/config"
	"minikv/internal/errs"
)

// resolveTimeout bounds the DNS lookup that checks whether a host name means loopback.
const resolveTimeout = 2 * time.Second

// checkReachable refuses to advertise a loopback address if all other configured nodes are on other
// machines, because they would connect to themselves. A node that is only a gateway is exempt,
// since no node calls it.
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

// unreachable reports whether other machines cannot reach this node at host. That is so if host is
// a loopback address or localhost, or is a name under which RPC listens on loopback without
// rpc-advertise.
func (l *portOpener) unreachable(ctx context.Context, host string) bool {
	if host == "localhost" || net.ParseIP(host) != nil {
		return onLoopback(ctx, host)
	}
	at, ok := l.ports.RPC.Addr().(*net.TCPAddr)
	return l.cfg.RPCAdvertise == "" && ok && at.IP.IsLoopback()
}

// onLoopback reports whether host, a name or an IP address, refers only to loopback. It returns
// false for a name that does not resolve.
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

// callable reports whether other nodes call this node, which is so if it has a coordinator or a
// volume.
func (l *portOpener) callable() bool {
	return slices.ContainsFunc(l.cfg.Roles, func(r string) bool { return r != config.RoleGateway })
}
