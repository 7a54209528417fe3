package egress

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPublic(t *testing.T) {
	for _, a := range strings.Fields(`0.0.0.0 0.1.2.3 10.1.2.3 100.64.0.1 100.100.100.200 127.0.0.1 127.9.9.9
		168.63.129.16 169.254.169.254 172.16.0.1 172.31.255.255 192.0.0.192 192.0.2.1 192.168.1.1 198.18.0.1
		198.51.100.1 203.0.113.1 224.0.0.1 255.255.255.255 :: ::1 ::7f00:1 ::ffff:127.0.0.1 ::ffff:10.0.0.1
		64:ff9b::7f00:1 64:ff9b::a9fe:a9fe 64:ff9b:1::1 100::1 2001::1 2001:db8::1 2002:7f00:1::1 3fff::1 5f00::1
		fc00::1 fd00:ec2::254 fe80::1 fe80::1%eth0 fec0::1 ff02::1`) {
		require.False(t, Public(netip.MustParseAddr(a)), a)
	}
	for _, a := range strings.Fields("1.1.1.1 9.255.255.255 11.0.0.1 172.15.0.1 172.32.0.1 ::ffff:1.1.1.1 64:ff9b::101:101 2606:4700::1111") {
		require.True(t, Public(netip.MustParseAddr(a)), a)
	}
	require.False(t, Public(netip.Addr{}))
}

// fakeNetwork replaces name resolution and dialing. Names resolve as configured, and every
// connection goes to one test server on loopback.
type fakeNetwork struct {
	names  map[string][][]string // for each name, the results of successive lookups
	server string
	dialed []string
}

func (n *fakeNetwork) client(allowed ...string) *Client {
	return New(Options{
		Allowed: prefixes(allowed...),
		Lookup: func(_ context.Context, host string) (all []netip.Addr, _ error) {
			answers := n.names[host]
			if len(answers) == 0 {
				return nil, errors.New("no such host")
			}
			if len(answers) > 1 {
				n.names[host] = answers[1:]
			}
			for _, a := range answers[0] {
				all = append(all, netip.MustParseAddr(a))
			}
			return all, nil
		},
		Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
			n.dialed = append(n.dialed, address)
			return (&net.Dialer{}).DialContext(ctx, network, n.server)
		},
	})
}

func get(t *testing.T, c *Client, url string) (*Answer, error) {
	t.Helper()
	defer c.Close()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	return c.Do(r, 10)
}

func TestClient(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/elsewhere":
			http.Redirect(w, r, "http://other.example/", http.StatusFound)
		case "/long":
			_, _ = w.Write(make([]byte, 11))
		default:
			_, _ = w.Write([]byte("0123456789"))
		}
	}))
	defer s.Close()
	for name, c := range map[string]struct {
		url, says string
		answers   [][]string
		allowed   []string
		dialed    []string
	}{
		"public":              {url: "http://a.example/", answers: [][]string{{"1.1.1.1"}}, dialed: []string{"1.1.1.1:80"}},
		"private":             {url: "http://a.example/", answers: [][]string{{"10.0.0.1"}}, says: "a.example: its address is not public"},
		"private and public":  {url: "http://a.example/", answers: [][]string{{"10.0.0.1", "1.1.1.1"}}, dialed: []string{"1.1.1.1:80"}},
		"allowed":             {url: "http://a.example/", answers: [][]string{{"10.0.0.1"}}, allowed: []string{"10.0.0.0/8"}, dialed: []string{"10.0.0.1:80"}},
		"another is allowed":  {url: "http://a.example/", answers: [][]string{{"10.0.0.1"}}, allowed: []string{"10.1.0.0/16"}, says: "reach.allow"},
		"by address":          {url: "http://169.254.169.254/", says: "reach.allow"},
		"by an odd address":   {url: "http://[::ffff:127.0.0.1]:9000/", says: "reach.allow"},
		"no such name":        {url: "http://b.example/", says: "no such host"},
		"a redirect":          {url: "http://a.example/elsewhere", answers: [][]string{{"1.1.1.1"}}, says: "redirect", dialed: []string{"1.1.1.1:80"}},
		"too long":            {url: "http://a.example/long", answers: [][]string{{"1.1.1.1"}}, says: "larger than 10 bytes", dialed: []string{"1.1.1.1:80"}},
		"a name without any":  {url: "http://a.example/", answers: [][]string{{}}, says: "has no address"},
		"localhost by a name": {url: "http://a.example/", answers: [][]string{{"::1", "127.0.0.1"}}, says: "reach.allow"},
	} {
		t.Run(name, func(t *testing.T) {
			n := &fakeNetwork{names: map[string][][]string{"a.example": c.answers}, server: s.Listener.Addr().String()}
			a, err := get(t, n.client(c.allowed...), c.url)
			require.Equal(t, c.dialed, n.dialed)
			if c.says != "" {
				require.ErrorContains(t, err, c.says)
				return
			}
			require.NoError(t, err)
			require.Equal(t, "0123456789", string(a.Body))
		})
	}
}

// A name is checked on every dial, so it is refused once it resolves to a forbidden address.
func TestDNSRebindingIsRefused(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer s.Close()
	n := &fakeNetwork{names: map[string][][]string{"a.example": {{"1.1.1.1"}, {"127.0.0.1"}}}, server: s.Listener.Addr().String()}
	c := n.client()
	_, err := get(t, c, "http://a.example/")
	require.NoError(t, err)
	_, err = get(t, c, "http://a.example/")
	require.ErrorIs(t, err, ErrForbidden)
	require.Equal(t, []string{"1.1.1.1:80"}, n.dialed)
}

func TestPrivateExcludesMetadataServices(t *testing.T) {
	c := New(Options{Private: true})
	for address, want := range map[string]bool{
		"10.0.0.1": true, "127.0.0.1": true, "::1": true, "fd12::1": true, "100.64.0.1": true, "0.0.0.0": true,
		"169.254.169.254": false, "::ffff:169.254.169.254": false, "64:ff9b::a9fe:a9fe": false, "fe80::1": false,
		"fd00:ec2::254": false, "100.100.100.200": false, "168.63.129.16": false, "224.0.0.1": false,
	} {
		require.Equal(t, want, c.isAllowed(netip.MustParseAddr(address)), address)
	}
}
