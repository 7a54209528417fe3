package request

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// OnLoopback reports whether both ends of the request's connection have loopback addresses.
func (r *Request) OnLoopback() bool {
	local, ok := r.HTTP.Context().Value(http.LocalAddrContextKey).(net.Addr)
	return ok && loopback(local.String()) && loopback(r.HTTP.RemoteAddr)
}

// forwardingHeaders are those with which a proxy describes its client.
var forwardingHeaders = []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip", "Via"}

// IsLocal reports whether the client is on this machine, as opposed to a proxy on it.
func (r *Request) IsLocal() bool {
	isSet := func(name string) bool { return r.HTTP.Header[name] != nil }
	return r.OnLoopback() && !slices.ContainsFunc(forwardingHeaders, isSet)
}

func loopback(addr string) bool {
	ap, err := netip.ParseAddrPort(addr)
	return err == nil && ap.Addr().Unmap().IsLoopback()
}

// mayComeFromWebsite reports whether a page of another site may have made a browser send the
// request. Such a page names itself as the origin, or points its own domain at this machine.
func (r *Request) mayComeFromWebsite() bool {
	if origin := r.HTTP.Header.Get("Origin"); origin != "" {
		_, page, _ := strings.Cut(origin, "://")
		if page != r.HTTP.Host && !IsLoopbackHost(page) {
			return true
		}
	}
	name := hostname(r.HTTP.Host)
	isDomain := strings.Contains(name, ".") && net.ParseIP(name) == nil
	return isDomain && !IsLoopbackHost(name)
}

// IsLoopbackHost reports whether a host, with or without a port, names the client's own machine.
// Any other domain may have been pointed at that machine by a DNS rebinding attack.
func IsLoopbackHost(host string) bool {
	name := hostname(host)
	if name == "localhost" || strings.HasSuffix(name, ".localhost") {
		return true
	}
	ip, err := netip.ParseAddr(name)
	return err == nil && ip.Unmap().IsLoopback()
}

func hostname(host string) string { return strings.ToLower((&url.URL{Host: host}).Hostname()) }
