package raftnet

import (
	"net"
	"time"
)

// stallTimeoutConn is an accepted connection that may be idle between requests for any time, but
// times out if a request stalls partway (N5). Raft's main loop reads snapshots from the connection
// without a deadline, so a leader that freezes while sending one would block a follower that the
// next leader needs.
//
// A timeout closes the connection, because later data would be the middle of a request. No lock is
// needed, because Raft never reads and writes an accepted connection concurrently.
type stallTimeoutConn struct {
	net.Conn
	timeout   time.Duration
	inRequest bool // part of a request was read, and no response has been written
}

func (p *stallTimeoutConn) Read(b []byte) (int, error) {
	if p.inRequest {
		_ = p.Conn.SetReadDeadline(time.Now().Add(p.timeout)) // if the connection is closed, Read fails below
	}
	n, err := p.Conn.Read(b)
	if err != nil {
		_ = p.Conn.Close()
		return n, err
	}
	p.inRequest = true
	return n, nil
}

// Write sends a response. That ends the current request, so the read deadline is cleared.
func (p *stallTimeoutConn) Write(b []byte) (int, error) {
	if p.inRequest {
		p.inRequest = false
		_ = p.Conn.SetReadDeadline(time.Time{})
	}
	return p.Conn.Write(b)
}
