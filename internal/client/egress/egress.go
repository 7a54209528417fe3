// Package egress provides an HTTP client that is safe against server-side request forgery (SSRF).
// It is used for servers that settings or users name, such as OIDC issuers and webhooks, because
// such a name must not give access to the store's own network. Begin with [Client] and
// [Client.Dial].
//
//  1. The client connects only to public addresses, and to those that its Options allow.
//  2. It dials the very address that it has checked, because a name may resolve differently later.
//  3. It follows no redirects, and ignores proxy settings in the environment.
//  4. Client.Do limits the size and duration of a response. Client.Stream limits its idle time.
package egress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"

	"minikv/internal/client/httpclient"
)

const (
	// timeoutDefault is the default of Options.Timeout.
	timeoutDefault   = 10 * time.Second
	dialTimeout      = 3 * time.Second // for each address of a host
	addressesMax     = 8               // the most addresses of one host that are dialed
	bodyIdleTimeout  = time.Minute     // the longest wait for more data of a streamed body
	headerBytesMax   = 64 << 10
	idleConnsDefault = 4
)

// Dialer opens a network connection, as net.Dialer.DialContext does.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// Options configures a Client. The zero value allows only public servers.
type Options struct {
	Allowed []netip.Prefix // non-public networks that the client may connect to
	// Timeout limits a whole request of Do, and the wait for the response header of Stream. The
	// default is 10 seconds.
	Timeout time.Duration
	Idle    int // idle connections to keep for each server; 4 if zero
	// Private also allows private and loopback addresses, but not those of cloud metadata services.
	Private bool

	// Lookup resolves a host name, and Dial connects to an address. If they are nil, the system's
	// resolver and dialer are used.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	Dial   Dialer
}

// Client is an HTTP client that connects only to allowed addresses. It is safe for concurrent use.
type Client struct {
	o      Options
	http   http.Client
	stream http.Client // like http, but without an overall timeout
}

// New returns a Client with the given options.
func New(o Options) *Client {
	if o.Timeout == 0 {
		o.Timeout = timeoutDefault
	}
	if o.Lookup == nil {
		o.Lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	if o.Dial == nil {
		o.Dial = (&net.Dialer{}).DialContext
	}
	c := &Client{o: o}
	c.stream = *httpclient.New(httpclient.Options{
		Dial: c.Dial, HTTP2: true, NoCompression: true, Redirect: httpclient.NoRedirect,
		HandshakeTimeout: o.Timeout, HeaderTimeout: o.Timeout, IdleTimeout: time.Minute,
		IdlePerHostMax: cmp.Or(o.Idle, idleConnsDefault), HeaderBytesMax: headerBytesMax,
	})
	c.http = c.stream
	c.http.Timeout = o.Timeout
	return c
}

// ErrForbidden is the cause of a failure when none of a server's addresses is allowed. The message
// omits the addresses, because users could otherwise resolve names of the store's internal network.
var ErrForbidden = errors.New("its address is not public and is not listed in the setting reach.allow")

// Answer is an HTTP response whose body has been read completely.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
}

// Do sends a request and reads the response. It fails if the body is larger than bytesMax.
func (c *Client) Do(r *http.Request, bytesMax int64) (*Answer, error) {
	a, err := send(&c.http, r)
	if err != nil {
		return nil, err
	}
	defer a.Body.Close()
	body, err := io.ReadAll(io.LimitReader(a.Body, bytesMax+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s %s: %w", r.Method, r.URL.Redacted(), err)
	case int64(len(body)) > bytesMax:
		return nil, fmt.Errorf("%s %s: the response is larger than %d bytes", r.Method, r.URL.Redacted(), bytesMax)
	}
	return &Answer{a.StatusCode, a.Header, body}, nil
}

// Stream sends a request whose response may have any length. The caller must read and close the
// body. A read fails if no data arrives for a minute.
func (c *Client) Stream(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	a, err := send(&c.stream, r.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, err
	}
	timer := time.AfterFunc(bodyIdleTimeout, func() { cancel(errBodyIdle) })
	timer.Stop() // the timer runs only during a Read
	a.Body = &idleTimeoutBody{ReadCloser: a.Body, ctx: ctx, cancel: cancel, timer: timer}
	return a, nil
}

var errBodyIdle = fmt.Errorf("no data received for %v", bodyIdleTimeout)

// idleTimeoutBody is a response body whose Read fails if no data arrives for bodyIdleTimeout.
type idleTimeoutBody struct {
	io.ReadCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func (m *idleTimeoutBody) Read(p []byte) (int, error) {
	m.timer.Reset(bodyIdleTimeout)
	n, err := m.ReadCloser.Read(p)
	m.timer.Stop() // the time between reads does not count
	if err != nil && err != io.EOF && context.Cause(m.ctx) == errBodyIdle {
		err = errBodyIdle
	}
	return n, err
}

// Close implements io.Closer.
func (m *idleTimeoutBody) Close() error {
	m.timer.Stop()
	m.cancel(nil)
	return m.ReadCloser.Close()
}

// send sends a request with client, and treats a redirect as an error.
func send(client *http.Client, r *http.Request) (*http.Response, error) {
	a, err := client.Do(r)
	if err == nil && a.StatusCode >= 300 && a.StatusCode < 400 {
		a.Body.Close()
		return nil, fmt.Errorf("%s %s: the server responded with a redirect, which is not followed", r.Method, r.URL.Redacted())
	}
	return a, err
}

// Close closes the client's idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

func (c *Client) isAllowed(a netip.Addr) bool {
	if Public(a) || inAny(unwrapIPv4(a), c.o.Allowed) {
		return true
	}
	return c.o.Private && isOrdinaryUnicast(a)
}

// Dial resolves the host of address, and connects to the first of its allowed addresses that
// accepts the connection. It returns ErrForbidden if the host has only forbidden addresses.
func (c *Client) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	var all []netip.Addr
	if a, err := netip.ParseAddr(host); err == nil {
		all = []netip.Addr{a}
	} else if all, err = c.o.Lookup(ctx, host); err != nil {
		return nil, err
	}
	err = fmt.Errorf("%s has no address", host)
	tried := 0
	for _, a := range all {
		if !c.isAllowed(a) {
			if tried == 0 {
				err = fmt.Errorf("%s: %w", host, ErrForbidden)
			}
			continue
		}
		if tried++; tried > addressesMax {
			break
		}
		conn, dialErr := c.connect(ctx, network, net.JoinHostPort(a.String(), port))
		if dialErr == nil {
			return conn, nil
		}
		err = dialErr
	}
	return nil, err
}

func (c *Client) connect(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return c.o.Dial(ctx, network, address)
}
