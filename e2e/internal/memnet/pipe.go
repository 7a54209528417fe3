package memnet

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// bufferBytes is the buffer size of one direction of a connection.
const bufferBytes = 256 << 10

// packetBytes is the size of the parts in which a write arrives over a link with a ByteTime.
const packetBytes = 16 << 10

// pipe is one direction of a connection. Existing implementations do not work here: net.Pipe has no
// buffer, so it blocks when both sides write first, and in gRPC's bufconn a deadline can still fire
// after it has been cleared.
type pipe struct {
	mu      sync.Mutex
	changed sync.Cond
	data    bytes.Buffer
	packets []packet  // the boundaries and arrival times of the bytes in data
	sent    time.Time // when the link will have sent the last packet

	link, back     Link // the links toward the reader and toward the writer
	reader, writer endpoint
}

// packet describes the unread bytes of one write.
type packet struct {
	length  int
	arrives time.Time
}

// endpoint is the state of the reader or the writer of a pipe.
type endpoint struct {
	closed   bool
	deadline time.Time
}

func newPipe() *pipe {
	p := new(pipe)
	p.changed.L = &p.mu
	return p
}

// err returns an error if the endpoint is closed or its deadline has passed.
func (e *endpoint) err() error {
	switch {
	case e.closed:
		return net.ErrClosed
	case !e.deadline.IsZero() && !time.Now().Before(e.deadline):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// update calls change with the pipe locked, and wakes blocked reads and writes.
func (p *pipe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	p.changed.Broadcast()
}

// wait blocks until the pipe changes or, if until is not zero, until that time. The caller must
// hold p.mu.
func (p *pipe) wait(until time.Time) {
	if !until.IsZero() {
		defer time.AfterFunc(time.Until(until), func() { p.update(func() {}) }).Stop()
	}
	p.changed.Wait()
}

func (p *pipe) Read(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		until := p.reader.deadline
		switch err := p.reader.err(); {
		case err != nil || len(b) == 0:
			return 0, err
		case p.link.Blocked:
		case len(p.packets) == 0 && p.writer.closed:
			return 0, io.EOF
		case len(p.packets) == 0:
		case !time.Now().Before(p.packets[0].arrives):
			p.changed.Broadcast()
			return p.data.Read(b[:p.take(len(b))])
		case until.IsZero() || p.packets[0].arrives.Before(until):
			until = p.packets[0].arrives
		}
		p.wait(until)
	}
}

// take consumes up to most bytes of the packets that have arrived, and returns the number of bytes.
func (p *pipe) take(most int) (n int) {
	for now := time.Now(); n < most && len(p.packets) > 0 && !now.Before(p.packets[0].arrives); {
		part := min(most-n, p.packets[0].length)
		n += part
		if p.packets[0].length -= part; p.packets[0].length == 0 {
			p.packets = p.packets[1:]
		}
	}
	return n
}

// deliver makes all delayed packets arrive immediately.
func (p *pipe) deliver() {
	for i := range p.packets {
		p.packets[i].arrives = time.Time{}
	}
}

func (p *pipe) Write(b []byte) (n int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; ; p.wait(p.writer.deadline) {
		if err := p.writer.err(); err != nil {
			return n, err
		}
		if p.reader.closed && !p.back.Blocked {
			return n, syscall.EPIPE
		}
		if room := min(len(b)-n, bufferBytes-p.data.Len()); room > 0 {
			p.data.Write(b[n : n+room])
			p.schedule(room)
			p.changed.Broadcast()
			n += room
		}
		if n == len(b) {
			return n, nil
		}
	}
}

// schedule adds the packets for the last n bytes of p.data.
func (p *pipe) schedule(n int) {
	if now := time.Now(); p.sent.Before(now) {
		p.sent = now
	}
	delay := p.link.Latency + p.link.Delay - rand.N(p.link.Delay/2+1)
	for n > 0 {
		length := n
		if p.link.ByteTime > 0 {
			length = min(n, packetBytes)
		}
		p.sent = p.sent.Add(time.Duration(length) * p.link.ByteTime)
		p.packets = append(p.packets, packet{length, p.sent.Add(delay)})
		n -= length
	}
}
