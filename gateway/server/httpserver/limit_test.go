package httpserver

import (
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The number of connections is limited, so that idle clients cannot use up the file descriptors
// that the store needs.
func TestConnectionsAreBounded(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l := newLimitListener(inner, Limits{Total: 2})
	accepted := make(chan net.Conn)
	go func() {
		defer close(accepted)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	for range 3 {
		c, err := net.Dial("tcp", inner.Addr().String())
		require.NoError(t, err)
		defer c.Close()
	}
	first, second := <-accepted, <-accepted
	select {
	case <-accepted:
		t.Fatal("a third connection was accepted")
	case <-time.After(50 * time.Millisecond):
	}
	require.Len(t, l.slots, 2)
	require.NoError(t, first.Close())
	require.Error(t, first.Close(), "a place is given back once")
	third := <-accepted
	require.NoError(t, third.Close())
	require.NoError(t, second.Close())
	require.NoError(t, l.Close())
	for range accepted {
		t.Fatal("accepted after Close")
	}
}

// dialFrom connects to the address to, using the loopback address from as its source.
func dialFrom(t *testing.T, from, to string) net.Conn {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: time.Minute}
	c, err := d.Dial("tcp", to)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// A client address with many connections leaves room for other addresses. Exempt addresses have no
// per-address limit.
func TestConnectionsPerAddress(t *testing.T) {
	inner, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	addr := inner.Addr().String()
	var refused atomic.Uint64
	l := newLimitListener(inner, Limits{Total: 20, PerAddress: 2, Exempt: []netip.Prefix{netip.MustParsePrefix("127.0.0.8/30")}, Refused: &refused})
	defer l.Close()
	accepted := make(chan net.Conn)
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	closed := func(c net.Conn) {
		t.Helper()
		require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
		_, err := c.Read(make([]byte, 1))
		require.Error(t, err)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	}
	dialFrom(t, "127.0.0.2", addr)
	first := <-accepted
	dialFrom(t, "127.0.0.2", addr)
	<-accepted
	for range 3 {
		closed(dialFrom(t, "127.0.0.2", addr))
	}
	require.EqualValues(t, 3, refused.Load())
	dialFrom(t, "127.0.0.3", addr)
	<-accepted
	require.NoError(t, first.Close())
	dialFrom(t, "127.0.0.2", addr)
	<-accepted
	closed(dialFrom(t, "127.0.0.2", addr))
	for range 5 {
		dialFrom(t, "127.0.0.9", addr)
		<-accepted
	}
	require.Equal(t, 2, newLimitListener(inner, Limits{Total: 4, PerAddress: 100}).limits.PerAddress, "half of all at most")
	require.Len(t, l.open, 2)
}
