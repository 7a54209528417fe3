package condkeys

import (
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/auth/iam"
)

// An address in X-Forwarded-For is used for aws:SourceIp only if a trusted proxy passed it on.
func TestSourceIp(t *testing.T) {
	proxies := []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	for _, c := range []struct {
		peer, forwarded, want string
	}{
		{"192.0.2.1:80", "", "192.0.2.1"},
		{"192.0.2.1:80", "198.51.100.1", "192.0.2.1"},
		{"[2001:db8::1]:80", "", "2001:db8::1"},
		{"10.0.0.1:80", "", "10.0.0.1"},
		{"10.0.0.1:80", "198.51.100.1", "198.51.100.1"},
		{"10.0.0.1:80", "203.0.113.9, 198.51.100.1", "198.51.100.1"},
		{"10.0.0.1:80", "203.0.113.9, 198.51.100.1, 10.0.0.2", "198.51.100.1"},
		{"10.0.0.1:80", "203.0.113.9\n198.51.100.1\n10.0.0.2:443", "198.51.100.1"},
		{"10.0.0.1:80", "198.51.100.1:50123", "198.51.100.1"},
		{"10.0.0.1:80", "[2001:db8::1]:50123", "2001:db8::1"},
		{"10.0.0.1:80", "[2001:db8::1]", "2001:db8::1"},
		{"10.0.0.1:80", "2001:db8::1, ::ffff:10.0.0.2", "2001:db8::1"},
		{"10.0.0.1:80", "nonsense, 198.51.100.1", "198.51.100.1"},
		{"10.0.0.1:80", "198.51.100.1, nonsense", ""},
		{"10.0.0.1:80", "unknown, 10.0.0.2", ""},
		{"10.0.0.1:80", "198.51.100.1:99999", ""},
		{"10.0.0.1:80", "10.0.0.2,", ""},
	} {
		r := Request{Request: httptest.NewRequest("GET", "/", nil), Who: iam.Anonymous, At: time.Now(), Proxies: proxies}
		r.RemoteAddr = c.peer
		if c.forwarded != "" {
			r.Header["X-Forwarded-For"] = strings.Split(c.forwarded, "\n")
		}
		require.Equal(t, singleValue(c.want), r.Value("aws:sourceip"), c)
		require.NotEmpty(t, r.Address(), "logs and rate limits always get one")
	}
}
