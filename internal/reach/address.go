package reach

import "net/netip"

// specialPurpose are the networks of IPv4, and those of IPv6 among the public ones, where no public
// server is. Sources: https://www.iana.org/assignments/iana-ipv4-special-registry and
// https://www.iana.org/assignments/iana-ipv6-special-registry
var specialPurpose = prefixes(
	"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12",
	"192.0.0.0/24", "192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15",
	"198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/4", "240.0.0.0/4",
	"168.63.129.16/32", // where Azure's machines ask for their metadata
	"2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20",
)

var (
	// globalIPv6 is all of IPv6 that is given to public servers.
	globalIPv6 = netip.MustParsePrefix("2000::/3")
	// nat64 addresses hold one of IPv4, which is the one that is reached (RFC 6052).
	nat64 = netip.MustParsePrefix("64:ff9b::/96")
)

func prefixes(texts ...string) (all []netip.Prefix) {
	for _, s := range texts {
		all = append(all, netip.MustParsePrefix(s))
	}
	return all
}

// unwrapIPv4 is the address that is reached in the end.
func unwrapIPv4(a netip.Addr) netip.Addr {
	if nat64.Contains(a) {
		b := a.As16()
		return netip.AddrFrom4([4]byte(b[12:]))
	}
	return a.Unmap()
}

// Public says whether a public server may have the address.
func Public(a netip.Addr) bool {
	a = unwrapIPv4(a)
	return a.IsValid() && a.Zone() == "" && (a.Is4() || globalIPv6.Contains(a)) && !inAny(a, specialPurpose)
}

// metadataServices are the addresses of cloud metadata services that are not link-local.
var metadataServices = prefixes("168.63.129.16/32", "100.100.100.200/32", "192.0.0.192/32", "fd00:ec2::/64", "fd20:ce::254/128")

// isOrdinaryUnicast says whether an ordinary server may have the address, on any network.
func isOrdinaryUnicast(a netip.Addr) bool {
	a = unwrapIPv4(a)
	return a.IsValid() && a.Zone() == "" && !a.IsLinkLocalUnicast() && !a.IsMulticast() && !inAny(a, metadataServices)
}

func inAny(a netip.Addr, networks []netip.Prefix) bool {
	for _, p := range networks {
		if p.Contains(a) {
			return true
		}
	}
	return false
}
