package httpserver

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// queued returns the number of bytes in a connection's send queue, including those that were sent
// but not yet acknowledged.
//
// Source: tcp(7), SIOCOUTQ.
func queued(c net.Conn) (n int64) {
	s, ok := c.(syscall.Conn)
	if !ok {
		return 0
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return 0
	}
	// Control fails only on a closed connection, whose queue does not matter.
	_ = raw.Control(func(fd uintptr) {
		if got, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ); err == nil {
			n = int64(got)
		}
	})
	return n
}
