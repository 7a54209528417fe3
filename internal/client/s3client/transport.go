package s3client

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"minikv/internal/client/httpclient"
)

// stallTimeout is how long a connection may transfer nothing in the middle of a request.
const stallTimeout = 5 * time.Minute

// NewHTTP returns an HTTP client for long transfers over the given number of concurrent
// connections. It follows no redirects, and fails a request whose connection stalls.
func NewHTTP(config *tls.Config, connections int) *http.Client {
	o := transferOptions(config, connections, (&net.Dialer{Timeout: 10 * time.Second}).DialContext)
	o.Proxy = true
	return httpclient.New(o)
}

// NewDirectHTTP is like NewHTTP, but uses no proxy, so that dial is called with the address of
// every server.
func NewDirectHTTP(config *tls.Config, connections int, dial httpclient.Dialer) *http.Client {
	return httpclient.New(transferOptions(config, connections, dial))
}

func transferOptions(config *tls.Config, connections int, dial httpclient.Dialer) httpclient.Options {
	return httpclient.Options{
		TLS: config, NoCompression: true, Redirect: httpclient.NoRedirect,
		HandshakeTimeout: 10 * time.Second, ContinueTimeout: time.Second, IdleTimeout: time.Minute,
		IdlePerHostMax: 2 * connections, BufferBytes: 64 << 10,
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			c, err := dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return stallTimeoutConn{c}, nil
		},
	}
}

// stallTimeoutConn fails a read or write that makes no progress for stallTimeout. A write also
// extends the read deadline, because it shows that the connection is alive.
type stallTimeoutConn struct{ net.Conn }

func (m stallTimeoutConn) Read(b []byte) (int, error) {
	if err := m.SetReadDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return m.Conn.Read(b)
}

func (m stallTimeoutConn) Write(b []byte) (int, error) {
	if err := m.SetDeadline(time.Now().Add(stallTimeout)); err != nil {
		return 0, err
	}
	return m.Conn.Write(b)
}
