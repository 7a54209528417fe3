package node

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/gateway/api/rest"
	"minikv/gateway/auth/iam"
	"minikv/gateway/server/httpserver"
	"minikv/internal/node/process"
	"minikv/sigv4"
)

func TestConnectionShares(t *testing.T) {
	for descriptors, want := range map[uint64][2]int{256: {128, 32}, 1: {1, 1}, 1 << 40: {16384, 4096}, 20000: {10000, 2500}} {
		s3, rest := process.ConnectionShares(descriptors)
		require.Equal(t, want, [2]int{s3, rest}, "of %d", descriptors)
	}
}

// When the REST port has reached its connection limit, it still serves health checks and metrics,
// and responds to all other requests with 503.
func TestHealthIsNotStarved(t *testing.T) {
	for _, name := range []string{"http", "https"} {
		t.Run(name, func(t *testing.T) {
			inner, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			client, tlsConfig := &http.Client{Transport: &http.Transport{}}, (*tls.Config)(nil)
			if name == "https" {
				s := httptest.NewTLSServer(nil) // only its certificate and client are used
				defer s.Close()
				client, tlsConfig = s.Client(), &tls.Config{Certificates: s.TLS.Certificates}
			}
			defer client.CloseIdleConnections()
			l := httpserver.Limit(inner, httpserver.Limits{Total: 3, Spare: process.SpareConnections})
			directory := iam.NewDirectory(nil)
			server := rest.New(rest.Config{
				Bucket: "minikv", Directory: directory, Verifier: sigv4.NewVerifier(sigv4.Options{Keys: directory}),
				Metrics: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}),
			})
			server.Open(rest.Backend{Bucket: "minikv"})
			done := make(chan error, 1)
			go func() { done <- server.Serve(httpserver.Guard(l, tlsConfig, 0)) }()
			defer func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				_ = server.Shutdown(ctx)
				require.NoError(t, <-done)
			}()
			for range 3 {
				c, err := net.Dial("tcp", inner.Addr().String())
				require.NoError(t, err)
				defer c.Close()
			}
			ask := func(path string, want int) {
				t.Helper()
				resp, err := client.Get(name + "://" + inner.Addr().String() + path)
				require.NoError(t, err)
				defer resp.Body.Close()
				_, err = io.Copy(io.Discard, resp.Body)
				require.NoError(t, err)
				require.True(t, resp.Close, "one request only")
				require.Equal(t, want, resp.StatusCode, path)
			}
			const asked = 5
			// Send more requests than there are spare connections, while the idle connections still fill the
			// limit.
			for range process.SpareConnections/asked + 1 {
				ask("/health/live", 200)
				ask("/health/ready", 200)
				ask("/metrics", 200)
				ask("/kv/a", 503)
				ask("/range", 503)
			}
		})
	}
}

// The REST port, like the S3 port, refuses requests that HTTP parsers could interpret in different
// ways. It then closes the connection without processing the bytes that follow.
func TestRESTRefusesAmbiguousRequests(t *testing.T) {
	r := start(t, testConfig(t))
	addr := strings.TrimPrefix(r.rest, "http://")
	auth := func() string {
		req, err := http.NewRequest(http.MethodGet, r.rest, nil)
		require.NoError(t, err)
		req.SetBasicAuth(testUser, testSecret)
		return "Authorization: " + req.Header.Get("Authorization") + "\r\n"
	}()
	for name, tc := range map[string]struct {
		text string
		code string
	}{
		"length and coding": {"PUT /kv/a HTTP/1.1\r\nHost: h\r\n" + auth + "Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\nGET /kv/b HTTP/1.1\r\nHost: h\r\n\r\n", "BadRequest"},
		"two lengths":       {"PUT /kv/a HTTP/1.1\r\nHost: h\r\n" + auth + "Content-Length: 1\r\nContent-Length: 1\r\n\r\na", "BadRequest"},
		"bare LF":           {"GET /kv/a HTTP/1.1\nHost: h\n" + auth + "\n", "BadRequest"},
		"folded":            {"GET /kv/a HTTP/1.1\r\nHost: h\r\n" + auth + "X-A: b\r\n c\r\n\r\n", "BadRequest"},
		"large":             {"GET /kv/a HTTP/1.1\r\nHost: h\r\nX-A: " + strings.Repeat("a", 9000) + "\r\n\r\n", "RequestHeaderSectionTooLarge"},
		"forged stand-in":   {"GET /kv/a HTTP/1.1\r\nHost: h\r\n" + auth + "X-Minikv-Refused-Head: x\r\nConnection: close\r\n\r\n", "NoSuchKey"},
		"malformed chunk":   {"PUT /kv/a HTTP/1.1\r\nHost: h\r\n" + auth + "Transfer-Encoding: chunked\r\n\r\nzz\r\n", "IncompleteBody"},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := net.Dial("tcp", addr)
			require.NoError(t, err)
			defer c.Close()
			require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
			_, err = io.WriteString(c, tc.text)
			require.NoError(t, err)
			b := bufio.NewReader(c)
			resp, err := http.ReadResponse(b, nil)
			require.NoError(t, err)
			body, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			require.Contains(t, string(body), fmt.Sprintf("%q", tc.code))
			require.Less(t, resp.StatusCode, 500)
			_, err = b.ReadByte()
			require.ErrorIs(t, err, io.EOF, "the connection ends")
		})
	}
}
