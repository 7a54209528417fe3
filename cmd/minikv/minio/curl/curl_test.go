package curl

import (
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/internal/testutil/testenv"
)

func TestIsLocal(t *testing.T) {
	_, ours, err := net.ParseCIDR("10.1.0.0/16")
	require.NoError(t, err)
	ours.IP = net.IPv4(10, 1, 0, 7)
	own := []net.Addr{ours}
	for ip, want := range map[string]bool{
		"127.0.0.1": true, "127.9.9.9": true, "::1": true, "::ffff:127.0.0.1": true, "0.0.0.0": true, "10.1.0.7": true,
		"10.1.0.8": false, "192.0.2.1": false, "2001:db8::1": false, "169.254.169.254": false,
	} {
		require.Equal(t, want, isLocal(netip.MustParseAddr(ip), own), ip)
	}
}

func TestExitCodes(t *testing.T) {
	asked := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/soon":
			if asked++; asked < 3 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		case "/slow":
			select {
			case <-r.Context().Done():
			case <-time.After(time.Minute):
			}
		case "/missing":
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write([]byte("text"))
	}))
	defer s.Close()
	closed := "http://" + testenv.RefusingAddress(t)
	file := filepath.Join(t.TempDir(), "out")
	for _, c := range []struct {
		args []string
		want int
	}{
		{[]string{"-fsS", "-o", file, s.URL}, 0},
		{[]string{"-s", "-o", os.DevNull, s.URL + "/missing"}, 0},
		{[]string{"-f", s.URL + "/missing"}, exitHTTP},
		{[]string{"-sfI", s.URL + "/missing"}, exitHTTP},
		{[]string{"-f", "--retry", "5", "--retry-delay", "0.001", "-o", os.DevNull, s.URL + "/soon"}, 0},
		{[]string{"-s", "-m", "0.05", s.URL + "/slow"}, exitTimeout},
		{[]string{"-f", closed}, exitConnect},
		{[]string{"-d", "x", s.URL}, exitUsage},
		{[]string{"-X", "POST", s.URL}, exitUsage},
		{nil, exitUsage},
	} {
		require.Equal(t, c.want, Main(c.args), "%v", c.args)
	}
	b, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, "text", string(b))
}

// TestRetriesAndErrorBodies has the expected results of curl 8.
func TestRetriesAndErrorBodies(t *testing.T) {
	for _, c := range []struct {
		flags                  string
		status, code, requests int
		body                   string
	}{
		{"--retry 2", 503, exitOK, 3, "text"},
		{"--retry 2", 501, exitOK, 1, "text"},
		{"--retry 2 --retry-all-errors", 404, exitOK, 1, "text"},
		{"--retry 2 --retry-all-errors -f", 404, exitHTTP, 3, ""},
		{"--retry 2 --retry-max-time 0.000000001 -f", 503, exitHTTP, 1, ""},
		{"--fail-with-body", 404, exitHTTP, 1, "text"},
	} {
		var requests atomic.Int64
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			w.WriteHeader(c.status)
			_, _ = w.Write([]byte("text"))
		}))
		file := filepath.Join(t.TempDir(), "out")
		code := Main(append(strings.Fields(c.flags), "-s", "--retry-delay", "0.001", "-o", file, s.URL))
		s.Close()
		body, _ := os.ReadFile(file)
		assert.Equal(t, []any{c.code, c.requests, c.body}, []any{code, int(requests.Load()), string(body)}, "%s, status %d", c.flags, c.status)
	}
}
