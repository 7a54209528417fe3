// Package reach is an SSRF-safe HTTP client for servers that settings or users name, such as OIDC
// issuers and webhooks. Such a name must not lead into the network of the store.
//
//  1. Only public addresses are called, and those that a setting allows.
//  2. The address that is checked is the one that is dialed: a name may have another one next time.
//  3. No redirect is followed, and no proxy of the environment is used.
//  4. An answer has a greatest size and a longest time.
package reach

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
)

const (
	// timeoutDefault is for a whole request.
	timeoutDefault   = 10 * time.Second
	dialTimeout      = 3 * time.Second // for one address of a name
	addressesMax     = 8               // of one name that are tried
	bodyIdleTimeout  = time.Minute     // within a body that is streamed
	headerBytesMax   = 64 << 10
	idleConnsDefault = 4
)

// Dialer opens a network connection, as net.Dialer.DialContext does.
type Dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// Options of a Client. The zero value calls public servers.
type Options struct {
	Allowed []netip.Prefix // addresses that may be called though they are not public
	Timeout time.Duration  // for a whole request, or until the answer to a Stream begins; 10 s if zero
	Idle    int            // connections that wait for the next request to a server; 4 if zero
	// Private allows private and loopback addresses too, but not those of metadata services.
	Private bool

	// Lookup finds the addresses of a name, and Dial connects to one. nil: those of the system.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	Dial   Dialer
}

// Client makes requests. Safe for concurrent use.
type Client struct {
	o      Options
	http   http.Client
	stream http.Client // without an end to an answer
}

// New makes a Client.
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
	c.stream = http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DialContext: c.Dial, ForceAttemptHTTP2: true, DisableCompression: true,
			TLSHandshakeTimeout: o.Timeout, ResponseHeaderTimeout: o.Timeout, IdleConnTimeout: time.Minute,
			MaxIdleConnsPerHost: cmp.Or(o.Idle, idleConnsDefault), MaxResponseHeaderBytes: headerBytesMax,
		},
	}
	c.http = c.stream
	c.http.Timeout = o.Timeout
	return c
}

// ErrForbidden is the cause when a server has no address that may be called. Which one it has is
// not said: users could ask for the names of the store's network.
var ErrForbidden = errors.New("its address is not public and is not listed in the setting reach.allow")

// Answer is what a server said.
type Answer struct {
	Status int
	Header http.Header
	Body   []byte
}

// Do makes a request, and reads an answer whose body has at most so many bytes.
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

// Stream makes a request whose answer may be of any length. Its body is the caller's to read and
// close, and breaks off when nothing comes for a minute.
func (c *Client) Stream(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	a, err := send(&c.stream, r.WithContext(ctx))
	if err != nil {
		cancel(nil)
		return nil, err
	}
	timer := time.AfterFunc(bodyIdleTimeout, func() { cancel(errBodyIdle) })
	timer.Stop() // until somebody reads
	a.Body = &idleTimeoutBody{ReadCloser: a.Body, ctx: ctx, cancel: cancel, timer: timer}
	return a, nil
}

var errBodyIdle = fmt.Errorf("no data received for %v", bodyIdleTimeout)

// idleTimeoutBody is a body that ends when it stands still.
type idleTimeoutBody struct {
	io.ReadCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
}

func (m *idleTimeoutBody) Read(p []byte) (int, error) {
	m.timer.Reset(bodyIdleTimeout)
	n, err := m.ReadCloser.Read(p)
	m.timer.Stop() // the reader may take its time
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

func send(client *http.Client, r *http.Request) (*http.Response, error) {
	a, err := client.Do(r)
	if err == nil && a.StatusCode >= 300 && a.StatusCode < 400 {
		a.Body.Close()
		return nil, fmt.Errorf("%s %s: the server responded with a redirect, which is not followed", r.Method, r.URL.Redacted())
	}
	return a, err
}

// Close ends the connections that wait for another request.
func (c *Client) Close() { c.http.CloseIdleConnections() }

func (c *Client) isAllowed(a netip.Addr) bool {
	return Public(a) || inAny(unwrapIPv4(a), c.o.Allowed) || c.o.Private && isOrdinaryUnicast(a)
}

// Dial connects to the first address of a name that may be called and answers.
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
