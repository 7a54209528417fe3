package memnet

import (
	"bytes"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// bufferBytes is how many unread bytes one direction of a connection holds.
	bufferBytes = 256 << 10
	// windowBytes replaces bufferBytes on a path with a latency or a rate. Linux lets a connection's
	// window grow to about this size, which is enough for 100 Mbit/s over 300 ms.
	windowBytes = 4 << 20
	// sendBufferBytes is how many bytes may wait for a Line before the writer blocks.
	sendBufferBytes = 64 << 10
)

// packetBytes is the size of the parts in which a write arrives over a link with a ByteTime.
const packetBytes = 16 << 10

// pipe is one direction of a connection. Existing implementations do not work here: net.Pipe has no
// buffer, so it blocks when both sides write first, and in gRPC's bufconn a deadline can still fire
// after it has been cleared.
type pipe struct {
	mu      sync.Mutex
	changed sync.Cond
	data    bytes.Buffer
	packets []packet      // the boundaries and arrival times of the bytes in data
	sent    time.Time     // when the link will have sent the last packet
	unsent  int           // the bytes at the end of data that wait for the queues, and are in no packet yet
	feeding bool          // whether feed runs
	total   *atomic.Int64 // the bytes that all pipes have sent between the same hosts

	queues         []*queue // the queues toward the reader
	link, back     Link     // the links toward the reader and toward the writer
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

func newPipe(total *atomic.Int64) *pipe {
	p := &pipe{total: total}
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
		case p.data.Len() == 0 && p.writer.closed:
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
	p.schedule(p.unsent, time.Now())
	p.unsent = 0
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
		if room := min(len(b)-n, p.room()); room > 0 {
			p.data.Write(b[n : n+room])
			p.send(room)
			p.changed.Broadcast()
			n += room
		}
		if n == len(b) {
			return n, nil
		}
	}
}

// room returns how many more bytes the pipe takes from its writer.
func (p *pipe) room() int {
	switch {
	case len(p.queues) > 0:
		return min(windowBytes-p.data.Len(), sendBufferBytes-p.unsent)
	case p.link.Latency > 0:
		return windowBytes - p.data.Len()
	}
	return bufferBytes - p.data.Len()
}

// send starts the last n bytes of p.data on their way.
func (p *pipe) send(n int) {
	if len(p.queues) == 0 && !p.feeding {
		p.schedule(n, time.Now())
		return
	}
	p.unsent += n
	if !p.feeding {
		p.feeding = true
		go p.feed()
	}
}

// feed passes the unsent bytes through the queues, one packet at a time, until none are left.
func (p *pipe) feed() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.unsent > 0 && !p.reader.closed {
		queues, full := p.queues, sendBufferBytes
		for _, q := range queues {
			full = min(full, q.packetBytes())
		}
		length, leaves := min(p.unsent, full), time.Now()
		p.mu.Unlock()
		for _, q := range queues {
			leaves = later(leaves, q.enter(length, length < full))
		}
		p.mu.Lock()
		length = min(length, p.unsent) // deliver may have taken them
		p.unsent -= length
		p.schedule(length, leaves)
		p.changed.Broadcast()
	}
	p.feeding = false
}

// schedule adds the packets for the next n bytes of p.data, which leave at the given time.
func (p *pipe) schedule(n int, leaves time.Time) {
	p.total.Add(int64(n))
	p.sent = later(p.sent, leaves)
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
