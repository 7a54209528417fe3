package memnet

import (
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Rate is a speed in bits per second.
type Rate int64

// Mbit is one megabit per second.
const Mbit Rate = 1_000_000

// Time returns how long it takes to send the given number of bytes.
func (r Rate) Time(bytes int) time.Duration {
	return time.Duration(float64(bytes) * 8 / float64(r) * float64(time.Second))
}

// Line connects a site to the rest of the network. All connections that cross it share its rates,
// as TCP flows share a router: bulk transfers get equal shares and keep the buffer full, and a
// small message waits for about the time of that buffer. Use Network.Disturb to add a latency.
type Line struct {
	// Up and Down are the rates out of the site and into it. Zero means no limit.
	Up, Down Rate
	// Buffer is the longest time that bytes wait in the router, in each direction.
	Buffer time.Duration
	// If Peers is not empty, only the traffic with these hosts crosses the line. This keeps a test's
	// clients off it.
	Peers []netip.Addr
}

// Limit puts the hosts of a site behind one line until undo is called. It applies to current and
// future connections, except those within the site.
func (n *Network) Limit(line Line, site ...netip.Addr) (undo func()) {
	r := &router{site: site, peers: line.Peers, up: newQueue(line.Up, line.Buffer), down: newQueue(line.Down, line.Buffer)}
	n.changeRules(func() { n.routers = append(n.routers, r) })
	return func() {
		n.changeRules(func() { n.routers = slices.DeleteFunc(n.routers, func(other *router) bool { return other == r }) })
	}
}

// router is a Line in use.
type router struct {
	site, peers []netip.Addr
	up, down    *queue // nil without a limit
}

// queue returns the queue that bytes pass on their way between two hosts, or nil.
func (r *router) queue(from, to netip.Addr) *queue {
	switch {
	case slices.Contains(r.site, from) && r.leadsTo(to):
		return r.up
	case slices.Contains(r.site, to) && r.leadsTo(from):
		return r.down
	}
	return nil
}

func (r *router) leadsTo(host netip.Addr) bool {
	return !slices.Contains(r.site, host) && (len(r.peers) == 0 || slices.Contains(r.peers, host))
}

// queue is one direction of a line. Where a router would drop packets until the senders slow down,
// a queue makes the senders take turns for the room in its buffer.
type queue struct {
	rate   Rate
	buffer time.Duration

	mu          sync.Mutex
	empty       time.Time // when the last packet in the buffer will have left
	short, full []*turn   // the packets that wait for room; each connection has at most one
	timerSet    bool
}

// turn is a packet that waits for room in a queue.
type turn struct {
	length int
	leaves chan time.Time
}

func newQueue(rate Rate, buffer time.Duration) *queue {
	if rate == 0 {
		return nil
	}
	return &queue{rate: rate, buffer: buffer}
}

// packetBytes returns the length of a full packet. It takes 2 ms to send, because real packets
// would cost too many timers.
func (q *queue) packetBytes() int { return min(max(int(q.rate/8/500), 1500), sendBufferBytes/2) }

// enter waits until the buffer has room for a packet, and returns when the packet will have left
// it. A short packet ends a message. It goes first, so that its delay does not depend on the number
// of bulk transfers.
func (q *queue) enter(length int, short bool) time.Time {
	t := &turn{length, make(chan time.Time, 1)}
	q.mu.Lock()
	if short {
		q.short = append(q.short, t)
	} else {
		q.full = append(q.full, t)
	}
	q.admit()
	q.mu.Unlock()
	return <-t.leaves
}

// admit moves waiting packets into the buffer while it has room. The caller must hold q.mu.
func (q *queue) admit() {
	for !q.timerSet && len(q.short)+len(q.full) > 0 {
		now := time.Now()
		if excess := q.empty.Sub(now.Add(q.buffer)); excess > 0 {
			q.timerSet = true
			time.AfterFunc(excess, q.resume)
			return
		}
		line := &q.short
		if len(q.short) == 0 {
			line = &q.full
		}
		t := (*line)[0]
		*line = (*line)[1:]
		q.empty = later(q.empty, now).Add(q.rate.Time(t.length))
		t.leaves <- q.empty
	}
}

func (q *queue) resume() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.timerSet = false
	q.admit()
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
