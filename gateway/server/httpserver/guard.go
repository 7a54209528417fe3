package httpserver

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// Size limits of the guard, in bytes.
const (
	// requestLineMax has room for a percent-encoded key of 1,024 bytes (3 KiB) and the query of a
	// presigned URL (up to about 4 KiB).
	requestLineMax   = 16 << 10
	headerSectionMax = 8 << 10 // the same limit as on AWS
	// browserCookiesMax is large because browsers send the cookies of every application on a host,
	// regardless of its port.
	browserCookiesMax = 24 << 10
	guardBufferMin    = 4 << 10
	// writePieceMax is the most that one write deadline covers on a TLS connection, which cannot
	// resume a write after a timeout.
	writePieceMax = 64 << 10
)

// HeadMax is the value of http.Server.MaxHeaderBytes for a server that listens through Guard. The
// guard's own limits are stricter.
const HeadMax = 2 * (requestLineMax + headerSectionMax)

// graceTime is how long the read of a body continues after its deadline. It only has to find bytes
// that have already arrived.
const graceTime = 100 * time.Millisecond

// ErrChunkFraming is returned when reading a request body whose chunked transfer coding is
// malformed.
var ErrChunkFraming = errors.New("malformed chunked transfer coding")

// guard is a net.Conn that passes only unambiguous HTTP/1 requests on to net/http (D1). It sits
// between the socket (or TLS) and net/http, which would accept Content-Length together with
// Transfer-Encoding, repeated lengths, bare LF and folded headers. The guard follows the framing of
// each body, so it knows where the next request head begins. It replaces a refused head with a
// placeholder request. The handler responds to that with a 400, after any earlier pipelined
// requests, and the connection is closed.
//
// The guard also enforces the idle timeout (D2): a body or a response may take any time in total,
// but fails if no byte moves for the duration idle.
type guard struct {
	net.Conn
	idle       time.Duration // 0 leaves the deadlines to the handler
	cookiesMax int           // cookie bytes allowed in addition to headerSectionMax

	// The fields from buf to refusal are used only by reads, which never run concurrently.
	buf         []byte // read from the connection, not yet passed to net/http
	ready       int    // validated bytes at the front of buf
	scanned     int    // bytes of buf already searched for the end of a head
	state       guardState
	remain      int64 // bytes left in a body with a Content-Length
	chunks      chunkScanner
	deadlineSet bool      // the guard has set a read deadline of its own
	extended    time.Time // the last deadline that extendOnce has extended
	refusal     *Refusal

	// unread is true while the client may still be sending: during a request body, and after a refused
	// head.
	unread atomic.Bool
	closed atomic.Bool

	watch watch
}

// guardState is the part of a request that the guard reads next.
type guardState uint8

const (
	guardHead   guardState = iota // a request head
	guardLength                   // a body with a Content-Length
	guardChunks                   // a body in chunked transfer coding
	guardEnd                      // nothing, because a head was refused
)

type guardKey struct{}

// guardOf returns the guard of the connection that ctx belongs to, or nil if the connection has
// none.
func guardOf(ctx context.Context) *guard {
	g, _ := ctx.Value(guardKey{}).(*guard)
	return g
}

func newGuard(c net.Conn, idle time.Duration) *guard { return &guard{Conn: c, idle: idle} }

// tlsGuard is a guard on top of a TLS connection.
type tlsGuard struct {
	*guard
	tls *tls.Conn
}

// ConnectionState lets net/http set Request.TLS.
func (g tlsGuard) ConnectionState() tls.ConnectionState { return g.tls.ConnectionState() }

// Read returns only bytes that the guard has validated.
func (g *guard) Read(p []byte) (int, error) {
	if len(p) == 0 || g.interceptBackgroundRead(p) {
		return 0, nil
	}
	g.endWatch()
	for {
		if g.ready > 0 {
			n := copy(p, g.buf[:g.ready])
			g.consume(n)
			return n, nil
		}
		if len(g.buf) > 0 {
			if err := g.check(); err != nil {
				return 0, err
			}
			if g.ready > 0 {
				continue
			}
		}
		switch g.state {
		case guardEnd:
			return 0, io.EOF
		case guardHead:
			if err := g.fill(); err != nil {
				return 0, err
			}
		default:
			return g.readBody(p)
		}
	}
}

// consume drops n validated bytes from the front of buf.
func (g *guard) consume(n int) {
	g.ready -= n
	rest := copy(g.buf, g.buf[n:])
	g.buf = g.buf[:rest]
}

// check validates the bytes in buf and sets ready to the number that Read may return.
func (g *guard) check() error {
	switch g.state {
	case guardHead:
		g.checkHead()
	case guardLength:
		g.ready = int(min(int64(len(g.buf)), g.remain))
		g.countBody(g.ready)
	case guardChunks:
		n, done, err := g.chunks.scan(g.buf)
		if err != nil {
			return err
		}
		g.ready = n
		if done {
			g.endBody()
		}
	}
	return nil
}

// fill reads more of a request head into buf. It relies on the deadlines that net/http has set.
func (g *guard) fill() error {
	if len(g.buf) == cap(g.buf) {
		grown := make([]byte, len(g.buf), max(guardBufferMin, 2*cap(g.buf)))
		copy(grown, g.buf)
		g.buf = grown
	}
	n, err := g.read(g.buf[len(g.buf):cap(g.buf)])
	g.buf = g.buf[:len(g.buf)+n]
	if n > 0 {
		return nil
	}
	if err == nil {
		err = io.ErrNoProgress
	}
	return err
}

// readBody reads body bytes directly into p, bypassing buf. Bytes that follow the end of a chunked
// body are saved in buf.
func (g *guard) readBody(p []byte) (int, error) {
	var deadline time.Time
	if g.idle > 0 {
		deadline = time.Now().Add(g.idle)
		if err := g.Conn.SetReadDeadline(deadline); err != nil {
			return 0, err
		}
		g.deadlineSet = true
	}
	if g.state == guardLength {
		p = p[:min(int64(len(p)), g.remain)]
	}
	n, err := g.read(p)
	if n == 0 && errors.Is(err, os.ErrDeadlineExceeded) && g.extendOnce(deadline) {
		n, err = g.read(p)
	}
	if g.state == guardLength {
		g.countBody(n)
		return n, err
	}
	used, done, scanErr := g.chunks.scan(p[:n])
	if scanErr != nil {
		return 0, scanErr
	}
	if done {
		g.buf = append(g.buf[:0], p[used:n]...)
		g.endBody()
	}
	return used, err
}

// extendOnce extends an expired read deadline by graceTime, and reports whether it did. If this
// process was suspended, the deadline may have passed although the client's bytes are waiting. If
// deadline is zero, extendOnce uses the deadline that the handler has set.
func (g *guard) extendOnce(deadline time.Time) bool {
	g.watch.mu.Lock()
	defer g.watch.mu.Unlock()
	if deadline.IsZero() {
		deadline = g.watch.deadline
	}
	now := time.Now()
	interrupted := deadline.Unix() <= 1 || now.Before(deadline) // handlers set time.Unix(1, 0) to end a read
	if interrupted || deadline.Equal(g.extended) {
		return false
	}
	g.extended = deadline
	return g.Conn.SetReadDeadline(now.Add(graceTime)) == nil
}

// read reads from the underlying connection. After Close it returns net.ErrClosed and discards any
// bytes that arrived.
func (g *guard) read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	if g.closed.Load() {
		return 0, net.ErrClosed
	}
	return n, err
}

// countBody records that n bytes of a body with a Content-Length were read.
func (g *guard) countBody(n int) {
	g.remain -= int64(n)
	if g.remain == 0 {
		g.endBody()
	}
}

// endBody prepares the guard for the next request head. It clears the guard's read deadline, which
// would otherwise cancel the request that is still being handled.
func (g *guard) endBody() {
	g.state = guardHead
	g.scanned = 0
	g.unread.Store(false)
	if g.deadlineSet {
		g.deadlineSet = false
		// Setting a deadline fails only on a closed connection, which the next read reports.
		_ = g.Conn.SetReadDeadline(time.Time{})
	}
}

// checkHead searches buf for the end of a request head. It validates a complete head and sets
// ready, or refuses the head.
func (g *guard) checkHead() {
	from := max(0, g.scanned-3)
	i := bytes.Index(g.buf[from:], []byte("\r\n\r\n"))
	if i < 0 {
		g.scanned = len(g.buf)
		if r := unfinishedHead(g.buf, g.cookiesMax); r != nil {
			g.refuse(r)
		}
		return
	}
	end := from + i + 4
	h, r := parseHead(g.buf[:end], g.cookiesMax)
	if r != nil {
		g.refuse(r)
		return
	}
	g.ready, g.scanned = end, 0
	switch {
	case h.chunked:
		g.state, g.chunks = guardChunks, chunkScanner{}
		g.unread.Store(true)
	case h.length > 0:
		g.state, g.remain = guardLength, h.length
		g.unread.Store(true)
	}
}

// Write writes p. It renews the write deadline whenever the write makes progress, so only a stalled
// client times out.
func (g *guard) Write(p []byte) (int, error) {
	if g.idle <= 0 {
		return g.Conn.Write(p)
	}
	_, isTLS := g.Conn.(*tls.Conn)
	written := 0
	for {
		piece := p[written:]
		if isTLS && len(piece) > writePieceMax {
			piece = piece[:writePieceMax]
		}
		if err := g.Conn.SetWriteDeadline(time.Now().Add(g.idle)); err != nil {
			return written, err
		}
		n, err := g.Conn.Write(piece)
		written += n
		resumable := !isTLS && n > 0 && errors.Is(err, os.ErrDeadlineExceeded)
		if err != nil && !resumable {
			return written, err
		}
		if written == len(p) {
			return written, nil
		}
	}
}

// SetWriteDeadline sets the write deadline of the underlying connection. If the guard has an idle
// timeout, Write replaces that deadline before every write.
func (g *guard) SetWriteDeadline(t time.Time) error { return g.Conn.SetWriteDeadline(t) }

// CloseWrite shuts down the sending side of the connection, if the connection supports that.
func (g *guard) CloseWrite() error {
	if c, ok := g.Conn.(interface{ CloseWrite() error }); ok {
		return c.CloseWrite()
	}
	return nil
}

// Close closes the connection. If the client may still be sending, Close shuts down only the
// sending side and drains the connection in the background, so that the client can read the
// response (D3).
func (g *guard) Close() error {
	if g.closed.Swap(true) {
		return net.ErrClosed
	}
	g.closeWatch()
	if g.unread.Load() && g.CloseWrite() == nil {
		go linger(g.Conn)
		return nil
	}
	return g.Conn.Close()
}
