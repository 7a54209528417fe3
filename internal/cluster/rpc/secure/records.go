package secure

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
)

const (
	recordBytes = 16 << 10 // maximum payload of one TLS record
	// gatherBytes has room for the TLS records of 256 KiB of blob data, and fits the cache of one
	// core.
	gatherBytes = 256<<10 + 2*recordBytes
)

var gatherBuffers = sync.Pool{New: func() any { return new([gatherBytes]byte) }}

// TLSConn is a TLS connection that sends the records of a large write together. crypto/tls makes a
// system call for each record, and each of those may wake the receiver.
type TLSConn struct {
	*tls.Conn
	raw *gatherConn
}

// Write implements net.Conn.
func (c TLSConn) Write(p []byte) (int, error) {
	if len(p) <= recordBytes {
		return c.Conn.Write(p)
	}
	if err := c.WriteBuffers(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// WriteBuffers writes the concatenation of the buffers. After an error, the connection is unusable.
func (c TLSConn) WriteBuffers(buffers ...[]byte) (err error) {
	c.raw.gathering.Store(true)
	defer c.raw.gathering.Store(false)
	for _, b := range buffers {
		if _, err = c.Conn.Write(b); err != nil {
			break
		}
	}
	flushErr := c.raw.flush()
	if err == nil {
		err = flushErr
	}
	return err
}

// Close closes the connection. Like tls.Conn.Close, it interrupts a blocked write.
func (c TLSConn) Close() error {
	if c.raw.gathering.Load() {
		return c.raw.Close()
	}
	return c.Conn.Close()
}

// gatherConn is the connection underneath TLS. It buffers the writes of TLS while gathering is set.
type gatherConn struct {
	net.Conn
	gathering atomic.Bool

	mu  sync.Mutex         // TLS also writes from Read and Close
	buf *[gatherBytes]byte // nil while nothing is buffered
	n   int
	err error // the error of writing buffered data, which TLS considers sent
}

func (c *gatherConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	gather := c.gathering.Load() && len(p) <= gatherBytes
	if !gather || c.n+len(p) > gatherBytes {
		c.send()
	}
	if c.err != nil {
		return 0, c.err
	}
	if !gather {
		return c.Conn.Write(p)
	}
	if c.buf == nil {
		c.buf = gatherBuffers.Get().(*[gatherBytes]byte)
	}
	c.n += copy(c.buf[c.n:], p)
	return len(p), nil
}

func (c *gatherConn) flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.send()
	return c.err
}

// send writes the buffered data. The caller must hold c.mu.
func (c *gatherConn) send() {
	if c.buf != nil {
		_, c.err = c.Conn.Write(c.buf[:c.n])
		gatherBuffers.Put(c.buf)
		c.buf, c.n = nil, 0
	}
}
