package raftnet

import (
	"net"
	"time"
)

const (
	// progressBytes must be written within each timeout. It is what TLS sends with one system call.
	progressBytes = 256 << 10
	// writeStallTimeouts limits, in units of Config.Timeout, how long a follower may pause in reading
	// a snapshot. It syncs each of the snapshot's files in between.
	writeStallTimeouts = 6
)

// progressConn is a dialed connection whose calls fail for lack of progress, and not after a fixed
// time (N6). NetworkTransport sets one deadline for a whole call. progressConn grants that time to
// each part of the request, and again to the response. The time for a snapshot grows with its size,
// which its response needs, because the follower restores the snapshot first.
//
// One goroutine may write and set the write deadline, while another reads and sets the read
// deadline.
type progressConn struct {
	net.Conn
	writeMax    time.Duration // the upper limit of write
	read, write time.Duration // the time for one read or one part of a write; 0 means no limit
}

func (c *progressConn) SetDeadline(t time.Time) error {
	c.read = allowance(t)
	return c.SetWriteDeadline(t)
}

func (c *progressConn) SetReadDeadline(t time.Time) error {
	c.read = allowance(t)
	return nil
}

func (c *progressConn) SetWriteDeadline(t time.Time) error {
	c.write = min(allowance(t), c.writeMax)
	return nil
}

func (c *progressConn) Read(b []byte) (int, error) {
	if err := c.Conn.SetReadDeadline(deadline(c.read)); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c *progressConn) Write(b []byte) (written int, err error) {
	for written < len(b) {
		if err := c.Conn.SetWriteDeadline(deadline(c.write)); err != nil {
			return written, err
		}
		n, err := c.Conn.Write(b[written:min(written+progressBytes, len(b))])
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// allowance returns the time until a deadline, or 0 if there is none.
func allowance(deadline time.Time) time.Duration {
	if deadline.IsZero() {
		return 0
	}
	return max(time.Until(deadline), time.Nanosecond)
}

// deadline is the inverse of allowance.
func deadline(allowance time.Duration) time.Time {
	if allowance == 0 {
		return time.Time{}
	}
	return time.Now().Add(allowance)
}
