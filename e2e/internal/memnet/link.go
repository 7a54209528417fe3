package memnet

import (
	"context"
	"net/netip"
	"slices"
	"time"
)

// Link is the state of one direction between two hosts. As in TCP, a connection delivers its bytes
// in order or not at all, so packet loss appears as a delay.
type Link struct {
	// Delay is the longest time that bytes take to arrive. They take at least half of it.
	Delay time.Duration
	// Latency is a further time that all bytes take, without jitter, so that a test can count round
	// trips.
	Latency time.Duration
	// ByteTime is how long a connection takes to send one byte. Connections do not delay each other.
	// For a rate that they share, see Network.Limit.
	ByteTime time.Duration
	// Blocked holds back all bytes, and even the end of a connection, until the link is unblocked.
	Blocked bool
}

// Rule returns the disturbance of the link from one host to another. It must always return the same
// result for the same arguments.
type Rule func(from, to netip.Addr) Link

// Disturb applies a rule to all current and future connections until undo is called. The delays of
// several rules add up.
func (n *Network) Disturb(rule Rule) (undo func()) {
	n.changeRules(func() { n.rules = append(n.rules, &rule) })
	return func() {
		n.changeRules(func() { n.rules = slices.DeleteFunc(n.rules, func(r *Rule) bool { return r == &rule }) })
	}
}

func (n *Network) changeRules(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	for c := range n.conns {
		n.applyRules(c)
	}
	if n.changed != nil {
		close(n.changed)
		n.changed = nil
	}
}

// link returns the combined effect of all rules on one direction. The caller must hold n.mu.
func (n *Network) link(from, to netip.Addr) (sum Link) {
	if from == to {
		return Link{}
	}
	for _, rule := range n.rules {
		l := (*rule)(from, to)
		sum.Delay += l.Delay
		sum.Latency += l.Latency
		sum.ByteTime += l.ByteTime
		sum.Blocked = sum.Blocked || l.Blocked
	}
	return sum
}

// applyRules updates both directions of a connection. The caller must hold n.mu.
func (n *Network) applyRules(c *conn) {
	out, in := n.link(c.local.Addr(), c.remote.Addr()), n.link(c.remote.Addr(), c.local.Addr())
	c.out.update(func() { c.out.link, c.out.back, c.out.queues = out, in, n.queues(c.local.Addr(), c.remote.Addr()) })
	c.in.update(func() { c.in.link, c.in.back, c.in.queues = in, out, n.queues(c.remote.Addr(), c.local.Addr()) })
}

// queues returns the queues on the way from one host to another. The caller must hold n.mu.
func (n *Network) queues(from, to netip.Addr) (path []*queue) {
	for _, r := range n.routers {
		if q := r.queue(from, to); q != nil {
			path = append(path, q)
		}
	}
	return path
}

// awaitLink waits until two hosts can reach each other.
func (n *Network) awaitLink(ctx context.Context, a, b netip.Addr) error {
	for ctx.Err() == nil {
		n.mu.Lock()
		if !n.link(a, b).Blocked && !n.link(b, a).Blocked {
			n.mu.Unlock()
			return nil
		}
		if n.changed == nil {
			n.changed = make(chan struct{})
		}
		changed := n.changed
		n.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}
