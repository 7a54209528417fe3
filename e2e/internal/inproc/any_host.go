package inproc

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/stretchr/testify/require"
)

// Visit sends an unsigned request, as a browser would, and returns the response and its body. The
// request reaches the store regardless of the host name in url.
func (p *Store) Visit(method, url string, header ...string) (*http.Response, string) {
	p.T.Helper()
	req, err := http.NewRequestWithContext(p.T.Context(), method, url, nil)
	require.NoError(p.T, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	a, err := p.AnyHost().RoundTrip(req)
	require.NoError(p.T, err)
	defer a.Body.Close()
	body, err := io.ReadAll(a.Body)
	require.NoError(p.T, err)
	return a, string(body)
}

// AnyHost returns a transport that connects to the store's S3 port for every host name.
func (p *Store) AnyHost() *http.Transport {
	t := &http.Transport{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, strings.TrimPrefix(p.URL, "http://"))
	}}
	p.T.Cleanup(t.CloseIdleConnections)
	return t
}
