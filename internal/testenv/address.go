package testenv

import (
	"net"
	"testing"
)

// RefusingAddress returns a loopback address, as HOST:PORT, that refuses connections until the test
// ends. The address of a closed listener is not suitable for this, because the kernel can give its
// port to the next server that starts. This port stays in use as the client side of a connection.
func RefusingAddress(t testing.TB) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	// A port that is bound explicitly is not shared with other outgoing connections.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}
	conn, err := dialer.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.LocalAddr().String()
}
