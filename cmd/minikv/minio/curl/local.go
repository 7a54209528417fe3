package curl

import (
	"context"
	"errors"
	"net"
	"net/netip"
)

var errNotLocal = errors.New("not an address of this machine; minikv's built-in curl connects only to local addresses: use the real curl from another image")

// dialLocal connects to an address only if it resolves to the local machine. It is the transport's
// dialer, so the check also applies to redirects.
func dialLocal(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ips := []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()}
	if host != "localhost" { // A container may have no /etc/hosts to resolve localhost.
		if ips, err = net.DefaultResolver.LookupNetIP(ctx, "ip", host); err != nil {
			return nil, err
		}
	}
	own, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	err = errNotLocal
	for _, ip := range ips {
		if !isLocal(ip, own) {
			continue
		}
		var c net.Conn
		if c, err = d.DialContext(ctx, network, net.JoinHostPort(ip.String(), port)); err == nil {
			return c, nil
		}
	}
	return nil, err
}

// isLocal reports whether ip is a loopback address, the unspecified address, or one of the
// interface addresses in own.
func isLocal(ip netip.Addr, own []net.Addr) bool {
	ip = ip.Unmap()
	if ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}
	for _, a := range own {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Unmap() == ip.WithZone("") {
			return true
		}
	}
	return false
}
