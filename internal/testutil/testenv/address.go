package testenv

import (
	"errors"
	"net"
	"syscall"
	"testing"
)

// RefusingAddress returns a loopback address, as HOST:PORT, that refuses connections until the test
// ends. The address of a closed listener is not suitable for this, because the kernel can give its
// port to the next server that starts. This port stays in use as the client side of a connection.
func RefusingAddress(t testing.TB) string { return holdPort(t, net.Dialer{}) }

// ReservedAddress is like RefusingAddress, but a server that is given the address can listen on it,
// also in another process and after a restart. The server must set SO_REUSEADDR, as Go's listeners
// do.
func ReservedAddress(t testing.TB) string { return holdPort(t, net.Dialer{Control: allowReuse}) }

func allowReuse(_, _ string, conn syscall.RawConn) error {
	var optionErr error
	err := conn.Control(func(fd uintptr) {
		optionErr = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	})
	return errors.Join(err, optionErr)
}

// holdPort makes a connection that stays open until the test ends, and returns its local address.
func holdPort(t testing.TB, dialer net.Dialer) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	// A port that is bound explicitly is not shared with other outgoing connections.
	dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	conn, err := dialer.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.LocalAddr().String()
}
