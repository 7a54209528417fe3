package httpserver

import (
	"crypto/tls"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

type connFrom struct {
	net.Conn
	client string
}

func (c connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.client)} }
func (c connFrom) LocalAddr() net.Addr  { return &net.TCPAddr{IP: net.ParseIP("192.0.2.1")} }

func TestPlaintextIsOnlyForThisMachine(t *testing.T) {
	accepts := func(inner net.Listener, from string) bool {
		client, server := net.Pipe()
		defer server.Close()
		go func() {
			_, _ = io.WriteString(client, "GET / HTTP/1.1\r\n\r\n")
			_, _ = io.Copy(io.Discard, client)
		}()
		_, err := (&tlsListener{Listener: inner, config: new(tls.Config)}).negotiate(connFrom{server, from})
		return err == nil
	}
	for from, want := range map[string]bool{"127.0.0.1": true, "::1": true, "192.0.2.1": true, "192.0.2.2": false} {
		require.Equal(t, want, accepts(AllowLocalPlaintext(nil), from), from)
		require.False(t, accepts(nil, from), from)
	}
}
