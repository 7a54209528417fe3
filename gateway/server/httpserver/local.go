package httpserver

import (
	"bytes"
	"io"
	"net"
	"time"
)

// tlsHandshakeRecord is the first byte of every TLS connection, and of no HTTP request.
const tlsHandshakeRecord = 0x16

// AllowLocalPlaintext marks a listener, so that Guard serves plain HTTP besides TLS to clients on
// this machine. They cannot verify a certificate for a public name, and their traffic crosses no
// network.
func AllowLocalPlaintext(l net.Listener) net.Listener { return localPlaintextListener{l} }

type localPlaintextListener struct{ net.Listener }

// isLocal reports whether a connection comes from this machine.
func isLocal(c net.Conn) bool {
	client, _ := c.RemoteAddr().(*net.TCPAddr)
	server, _ := c.LocalAddr().(*net.TCPAddr)
	if client == nil || server == nil {
		return false
	}
	return client.IP.IsLoopback() || client.IP.Equal(server.IP)
}

// peekedConn is a connection whose first byte has been examined, and is read again.
type peekedConn struct {
	net.Conn
	isTLS  bool
	reader io.Reader
}

func peek(c net.Conn) (*peekedConn, error) {
	if err := c.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, err
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(c, first); err != nil {
		return nil, err
	}
	peeked := &peekedConn{Conn: c, isTLS: first[0] == tlsHandshakeRecord, reader: io.MultiReader(bytes.NewReader(first), c)}
	return peeked, c.SetReadDeadline(time.Time{})
}

func (c *peekedConn) Read(p []byte) (int, error) { return c.reader.Read(p) }

func (c *peekedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
