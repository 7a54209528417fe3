package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"syscall"
	"time"
)

const (
	handshakeTimeout  = 10 * time.Second
	handshakesWaiting = 16
	acceptPause       = 50 * time.Millisecond
)

// Guard returns a listener whose connections reject ambiguous HTTP/1 requests before net/http
// parses them (D1). If config is not nil, the listener serves TLS and prefers HTTP/1.1 to HTTP/2. A
// request body or a response fails if no byte moves for the duration idle. If idle is 0, the server
// must set its own deadlines.
//
// The http.Server must use ConnContext, and its handler must call Refused before anything else.
func Guard(l net.Listener, config *tls.Config, idle time.Duration) net.Listener {
	if config == nil {
		return &guardListener{l, idle}
	}
	config = config.Clone()
	config.NextProtos = []string{"http/1.1", "h2"}
	return newTLSListener(l, config, idle)
}

// GuardWithCookies is like Guard, for a port that browsers use. It allows 24 KiB of cookies in
// addition to the usual header limit.
func GuardWithCookies(l net.Listener, config *tls.Config, idle time.Duration) net.Listener {
	return cookieListener{Guard(l, config, idle)}
}

type cookieListener struct{ net.Listener }

func (l cookieListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	switch g := c.(type) {
	case *guard:
		g.cookiesMax = browserCookiesMax
	case tlsGuard:
		g.cookiesMax = browserCookiesMax
	}
	return c, err
}

// Guarded reports whether a request arrived on a guarded connection, which enforces the idle
// timeout passed to Guard. HTTP/2 connections are not guarded.
func Guarded(ctx context.Context) bool { return guardOf(ctx) != nil }

// HeadTooLarge reports whether an HTTP/2 request exceeds the limits on the URL and header size that
// the guard enforces for HTTP/1.
func HeadTooLarge(r *http.Request) bool {
	if r.ProtoMajor < 2 {
		return false
	}
	size := 0
	for name, values := range r.Header {
		for _, v := range values {
			size += len(name) + len(v) + 4
		}
	}
	return size > headerSectionMax || len(r.RequestURI) > requestLineMax
}

// Underlying strips the guard and TLS from c, and returns the connection that the inner listener
// accepted.
func Underlying(c net.Conn) net.Conn {
	for {
		switch o := c.(type) {
		case *guard:
			c = o.Conn
		case tlsGuard:
			c = o.guard.Conn
		case *peekedConn:
			c = o.Conn
		case *tls.Conn:
			c = o.NetConn()
		default:
			return c
		}
	}
}

// guardListener wraps every accepted connection in a guard.
type guardListener struct {
	net.Listener
	idle time.Duration
}

func (l *guardListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return newGuard(c, l.idle), nil
}

// tlsListener completes the TLS handshake before net/http sees a connection, because the negotiated
// protocol determines the wrapper. An HTTP/1.1 connection is wrapped in a guard. An HTTP/2
// connection, which is used only if the client does not offer HTTP/1.1, is returned as the
// *tls.Conn that net/http requires.
type tlsListener struct {
	net.Listener
	config *tls.Config
	idle   time.Duration
	ready  chan net.Conn
	closed chan struct{}
	failed chan error
	once   sync.Once
	wg     sync.WaitGroup
}

func newTLSListener(inner net.Listener, config *tls.Config, idle time.Duration) *tlsListener {
	l := &tlsListener{
		Listener: inner, config: config, idle: idle,
		ready: make(chan net.Conn, handshakesWaiting), closed: make(chan struct{}), failed: make(chan error, 1),
	}
	l.wg.Add(1)
	go l.run()
	return l
}

func (l *tlsListener) run() {
	defer l.wg.Done()
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			if l.waitIfTemporary(err) {
				continue
			}
			l.failed <- err
			return
		}
		l.wg.Add(1)
		go l.handshake(c)
	}
}

// waitIfTemporary reports whether Accept should be retried after err, and pauses briefly if so.
// Like net/http, it treats errors such as running out of file descriptors as temporary.
func (l *tlsListener) waitIfTemporary(err error) bool {
	for _, e := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED, syscall.EINTR} {
		if errors.Is(err, e) {
			return l.pause()
		}
	}
	return false
}

func (l *tlsListener) pause() bool {
	select {
	case <-time.After(acceptPause):
		return true
	case <-l.closed:
		return false
	}
}

func (l *tlsListener) handshake(c net.Conn) {
	defer l.wg.Done()
	ready, err := l.negotiate(c)
	if err != nil {
		refusePlain(err)
		_ = c.Close() // the handshake failed, so the error is irrelevant
		return
	}
	select {
	case l.ready <- ready:
	case <-l.closed:
		_ = ready.Close()
	}
}

// negotiate returns c with the wrappers for the protocol that its client speaks.
func (l *tlsListener) negotiate(c net.Conn) (net.Conn, error) {
	if _, allowed := l.Listener.(localPlaintextListener); allowed && isLocal(c) {
		peeked, err := peek(c)
		if err != nil {
			return nil, err
		}
		if !peeked.isTLS {
			return newGuard(peeked, l.idle), nil
		}
		c = peeked
	}
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	t := tls.Server(c, l.config)
	if err := t.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	if t.ConnectionState().NegotiatedProtocol == "h2" {
		return t, nil
	}
	return tlsGuard{newGuard(t, l.idle), t}, nil
}

// refusePlain sends a plaintext 400 response if err shows that the client did not speak TLS.
func refusePlain(err error) {
	var record tls.RecordHeaderError
	if errors.As(err, &record) && record.Conn != nil {
		_ = record.Conn.SetWriteDeadline(time.Now().Add(time.Second))
		_, _ = io.WriteString(record.Conn, "HTTP/1.0 400 Bad Request\r\nConnection: close\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
	}
}

func (l *tlsListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.ready:
		return c, nil
	case err := <-l.failed:
		return nil, err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *tlsListener) Close() error {
	err := net.ErrClosed
	l.once.Do(func() {
		close(l.closed)
		err = l.Listener.Close()
		// Pending handshakes end by their own timeout. Close the connections that they leave in the
		// queue.
		go func() {
			l.wg.Wait()
			for {
				select {
				case c := <-l.ready:
					_ = c.Close()
				default:
					return
				}
			}
		}()
	})
	return err
}
