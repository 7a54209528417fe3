package egress

import "net/netip"

// specialPurpose lists the networks in which no public server can be: those of IPv4, and those of
// IPv6 within globalIPv6.
//
// Sources: https://www.iana.org/assignments/iana-ipv4-special-registry and
// https://www.iana.org/assignments/iana-ipv6-special-registry
var specialPurpose = prefixes(
	"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12",
	"192.0.0.0/24", "192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15",
	"198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/4", "240.0.0.0/4",
	"168.63.129.16/32", // Azure's platform and metadata address
	"2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20",
)

var (
	// globalIPv6 is the range from which public IPv6 addresses are allocated.
	globalIPv6 = netip.MustParsePrefix("2000::/3")
	// nat64 is the prefix of IPv6 addresses that embed an IPv4 address, to which a NAT64 gateway
	// forwards the connection (RFC 6052).
	nat64 = netip.MustParsePrefix("64:ff9b::/96")
)

func prefixes(texts ...string) (all []netip.Prefix) {
	for _, s := range texts {
		all = append(all, netip.MustParsePrefix(s))
	}
	return all
}

// unwrapIPv4 returns the IPv4 address that a NAT64 or IPv4-mapped address stands for. It returns
// any other address unchanged.
func unwrapIPv4(a netip.Addr) netip.Addr {
	if nat64.Contains(a) {
		b := a.As16()
		return netip.AddrFrom4([4]byte(b[12:]))
	}
	return a.Unmap()
}

// Public reports whether a is a public address, which a server on the internet may have.
func Public(a netip.Addr) bool {
	a = unwrapIPv4(a)
	if !a.IsValid() || a.Zone() != "" {
		return false
	}
	return (a.Is4() || globalIPv6.Contains(a)) && !inAny(a, specialPurpose)
}

// metadataServices lists the addresses of cloud metadata services that are not link-local.
var metadataServices = prefixes("168.63.129.16/32", "100.100.100.200/32", "192.0.0.192/32", "fd00:ec2::/64", "fd20:ce::254/128")

// isOrdinaryUnicast reports whether an ordinary server on a public or private network may have the
// address. That excludes link-local and multicast addresses, and cloud metadata services.
func isOrdinaryUnicast(a netip.Addr) bool {
	a = unwrapIPv4(a)
	if !a.IsValid() || a.Zone() != "" {
		return false
	}
	return !a.IsLinkLocalUnicast() && !a.IsMulticast() && !inAny(a, metadataServices)
}

func inAny(a netip.Addr, networks []netip.Prefix) bool {
	for _, p := range networks {
		if p.Contains(a) {
			return true
		}
	}
	return false
}
