// Package httpclient constructs the HTTP clients of the server and the command line. Begin with
// [Options], in which each kind of connection states how it differs from the others.
//
// For a server that a user may name, use package egress, which builds on this one.
// docs/guides/tls-and-proxies.md lists the kinds of connections.
package httpclient

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"
)

// Dialer opens a network connection, as net.Dialer.DialContext does.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// Options describes a kind of connection. The zero value connects directly, trusts the system's
// CAs and has no timeouts. Sizes that are zero have the defaults of net/http.
type Options struct {
	// Proxy makes requests obey HTTPS_PROXY, HTTP_PROXY and NO_PROXY. Dial then sees only the proxy's
	// address, so a connection whose Dial checks addresses must not set it.
	Proxy bool
	Dial  Dialer
	TLS   *tls.Config

	HTTP2         bool // offer HTTP/2 even if Dial or TLS is set
	NoCompression bool // do not ask for gzip, and return bodies as they were sent
	NoKeepAlive   bool // use each connection for one request

	HandshakeTimeout time.Duration // for TLS
	ContinueTimeout  time.Duration // for 100 Continue, after which the body is sent anyway
	HeaderTimeout    time.Duration // from the end of a request to the header of its response
	IdleTimeout      time.Duration // for an unused connection

	IdleMax        int // unused connections to all servers
	IdlePerHostMax int
	BufferBytes    int // for each direction of a connection
	HeaderBytesMax int64

	// The remaining fields apply only to New.

	Timeout time.Duration // for a whole request, with the body of its response
	// Redirect is the client's CheckRedirect, such as NoRedirect. If it is nil, the client follows
	// redirects.
	Redirect func(next *http.Request, via []*http.Request) error
	// Transport, if set, carries the requests in place of the result of NewTransport.
	Transport http.RoundTripper
}

// New returns a client with the given options.
func New(o Options) *http.Client {
	if o.Transport == nil {
		o.Transport = NewTransport(o)
	}
	return &http.Client{Transport: o.Transport, CheckRedirect: o.Redirect, Timeout: o.Timeout}
}

// NewTransport returns the transport of a client, for callers that wrap, share or call it.
func NewTransport(o Options) *http.Transport {
	t := &http.Transport{
		DialContext:            o.Dial,
		TLSClientConfig:        o.TLS,
		ForceAttemptHTTP2:      o.HTTP2,
		DisableCompression:     o.NoCompression,
		DisableKeepAlives:      o.NoKeepAlive,
		TLSHandshakeTimeout:    o.HandshakeTimeout,
		ExpectContinueTimeout:  o.ContinueTimeout,
		ResponseHeaderTimeout:  o.HeaderTimeout,
		IdleConnTimeout:        o.IdleTimeout,
		MaxIdleConns:           o.IdleMax,
		MaxIdleConnsPerHost:    o.IdlePerHostMax,
		ReadBufferSize:         o.BufferBytes,
		WriteBufferSize:        o.BufferBytes,
		MaxResponseHeaderBytes: o.HeaderBytesMax,
	}
	if o.Proxy {
		t.Proxy = http.ProxyFromEnvironment
	}
	return t
}

// NoRedirect is the Options.Redirect of a client that returns redirects to its caller.
func NoRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
