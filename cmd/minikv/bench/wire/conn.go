// Package wire is a minimal HTTP/1.1 client for the load generator: one connection that sends
// signed S3 requests and reads the responses. net/http's client costs several times as much, often
// on the same processors as the server that is measured.
package wire

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"minikv/sigv4"
)

// Server is where connections go, and who they are there.
type Server struct {
	Origin  string      // http://host:port or https://host:port
	TLS     *tls.Config // for https; nil: the system's authorities
	Signer  sigv4.Signer
	Token   string        // of a session; empty: none
	Timeout time.Duration // for one request; 0: none
}

// Conn is a connection that sends one request after another. Only Cancel may be called
// beside its other methods.
type Conn struct {
	net        net.Conn
	server     *Server
	host       string
	in         *bufio.Reader
	signer     signer
	head       []byte
	outStorage [][]byte    // behind out
	out        net.Buffers // a request's head and body
	buf        []byte

	deadline time.Time // the deadline that is set
	closing  bool      // the server closes after this answer, or the answer broke
	canceled atomic.Bool
}

const (
	dialTimeout = 10 * time.Second
	readerBytes = 4 << 10 // holds the longest line of a head; larger reads go past it
	bodyBytes   = 256 << 10
	shortBytes  = 16 << 10
	joinedMax   = 16 << 10 // up to here a body is sent in one write with its head, also through TLS
)

// Dial connects.
func (s *Server) Dial(ctx context.Context) (*Conn, error) {
	u, err := url.Parse(s.Origin)
	if err != nil {
		return nil, err
	}
	port := u.Port()
	if port == "" {
		port = map[string]string{"http": "80", "https": "443"}[u.Scheme]
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	d := net.Dialer{}
	addr := net.JoinHostPort(u.Hostname(), port)
	var c net.Conn
	if u.Scheme == "https" {
		c, err = (&tls.Dialer{NetDialer: &d, Config: s.TLS}).DialContext(ctx, "tcp", addr)
	} else {
		c, err = d.DialContext(ctx, "tcp", addr)
	}
	if err != nil {
		return nil, err
	}
	return s.newConn(c, u.Host), nil
}

func (s *Server) newConn(c net.Conn, host string) *Conn {
	return &Conn{net: c, server: s, host: host, in: bufio.NewReaderSize(c, readerBytes)}
}

// Usable says that another request may be sent.
func (c *Conn) Usable() bool { return !c.closing }

// Close ends the connection.
func (c *Conn) Close() error { return c.net.Close() }

// Cancel ends the request that is on its way, and all later ones.
func (c *Conn) Cancel() {
	c.canceled.Store(true)
	_ = c.net.SetDeadline(time.Unix(1, 0))
}

// Request is what Do sends.
type Request struct {
	Method  string
	Path    string   // encoded as sigv4.EncodePath does
	Query   string   // without '?', sorted and encoded as sigv4.EncodeQuery does
	MD5     string   // of the body, in base64; empty: none
	Range   string   // the Range header, which is not signed; empty: none
	Body    [][]byte // in pieces
	Payload string   // the payload line of the signature; empty: sigv4.UnsignedPayload
}

// Do sends a request and reads its answer. An error means that there was none, or half of one; the
// connection is of no use then.
func (c *Conn) Do(r *Request, to Sink) (Answer, error) {
	length := 0
	for _, b := range r.Body {
		length += len(b)
	}
	c.buildHead(r, length)
	c.extendDeadline()
	sent := c.send(r.Body, length)
	a, err := c.readResponse(r.Method, to)
	if sent != nil && (err != nil || a.Status < 300) { // a server may refuse before it has read everything, and close
		c.closing = true
		return a, fmt.Errorf("%s: %w", r.Method, sent)
	}
	if err != nil {
		c.closing = true
		return a, fmt.Errorf("%s: %w", r.Method, err)
	}
	c.closing = c.closing || sent != nil
	return a, nil
}

// buildHead makes the head.
func (c *Conn) buildHead(r *Request, length int) {
	h := append(append(append(c.head[:0], r.Method...), ' '), r.Path...)
	if r.Query != "" {
		h = append(append(h, '?'), r.Query...)
	}
	h = appendAll(h, " HTTP/1.1\r\nHost: ", c.host, "\r\n")
	payload := r.Payload
	if payload == "" {
		payload = sigv4.UnsignedPayload
	}
	h = c.signer.appendHeaders(h, c.server, c.host, r, payload)
	if r.Range != "" {
		h = appendAll(h, "Range: ", r.Range, "\r\n")
	}
	if length > 0 || r.Method == http.MethodPut || r.Method == http.MethodPost {
		h = append(strconv.AppendInt(append(h, "Content-Length: "...), int64(length), 10), "\r\n"...)
	}
	c.head = append(h, "\r\n"...)
}

func (c *Conn) send(body [][]byte, length int) error {
	if length <= joinedMax {
		for _, b := range body {
			c.head = append(c.head, b...)
		}
		_, err := c.net.Write(c.head)
		return err
	}
	c.outStorage = append(append(c.outStorage[:0], c.head), body...)
	c.out = c.outStorage
	_, err := c.out.WriteTo(c.net)
	return err
}

// extendDeadline moves the deadline when an eighth of the time is gone, since each call costs as
// much as a signature's hash.
func (c *Conn) extendDeadline() {
	if t := c.server.Timeout; t > 0 {
		if now := time.Now(); c.deadline.Sub(now) < t-t/8 {
			c.deadline = now.Add(t)
			_ = c.net.SetDeadline(c.deadline)
		}
	}
	if c.canceled.Load() {
		_ = c.net.SetDeadline(time.Unix(1, 0))
	}
}

// CheckOrigin says what is wrong with an endpoint.
func CheckOrigin(origin string) error {
	u, err := url.Parse(origin)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || strings.Trim(u.Path, "/") != "" || u.User != nil || u.RawQuery != "" {
		return fmt.Errorf("%q is not allowed; allowed: http://host:port or https://host:port of an S3 server", origin)
	}
	return nil
}
