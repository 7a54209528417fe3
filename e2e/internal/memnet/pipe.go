package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is what one direction of a connection holds.
const bufferBytes = 64 << 10

// pipe is one direction of a connection. net.Pipe has no buffer, so it blocks when both sides write
// first, and in gRPC's bufconn a deadline can still fire after it has been cleared.
type pipe struct {
	mu      sync.Mutex
	changed sync.Cond
	data    bytes.Buffer

	reader, writer end
}

// end is the state of the reader or the writer of a pipe.
type end struct {
	closed   bool
	deadline time.Time
}

func newPipe() *pipe {
	p := new(pipe)
	p.changed.L = &p.mu
	return p
}

// err returns why the end cannot be used.
func (e *end) err() error {
	switch {
	case e.closed:
		return net.ErrClosed
	case !e.deadline.IsZero() && !time.Now().Before(e.deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// update changes the pipe's state, and wakes the calls that wait.
func (p *pipe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}

// wait waits for a change, or for the deadline of e. The caller holds p.mu.
func (p *pipe) wait(e *end) {
	if !e.deadline.IsZero() {
		defer time.AfterFunc(time.Until(e.deadline), func() { p.update(func() {}) }).Stop()
	}
	p.changed.Wait()
}

func (p *pipe) Read(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; ; p.wait(&p.reader) {
		switch err := p.reader.err(); {
		case err != nil:
			return 0, err
		case p.data.Len() > 0 || len(b) == 0:
			p.changed.Broadcast()
			return p.data.Read(b)
		case p.writer.closed:
			return 0, io.EOF
		}
	}
}

func (p *pipe) Write(b []byte) (n int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; ; p.wait(&p.writer) {
		if err := p.writer.err(); err != nil {
			return n, err
		}
		if p.reader.closed {
			return n, syscall.EPIPE
		}
		if room := min(len(b)-n, bufferBytes-p.data.Len()); room > 0 {
			p.data.Write(b[n : n+room])
			p.changed.Broadcast()
			n += room
		}
		if n == len(b) {
			return n, nil
		}
	}
}
