package liveness

import (
	"slices"
	"time"

	"minikv/proto/coordpb"
)

// clockSkewMax is how far a node's clock may be off before it refuses requests that were signed
// with a correct clock.
const clockSkewMax = 15 * time.Minute

// nodeClock is how far a node's wall clock is ahead of the leader's, according to its last two
// heartbeats. Network delay makes a clock appear behind, so the larger of the two values is the
// more accurate.
type nodeClock struct {
	reported       bool
	last, previous time.Duration
}

func clockFromHeartbeat(was *nodeRecord, i *coordpb.NodeInfo, now time.Time) (c nodeClock) {
	if i.GetClockMs() == 0 {
		return c // older releases do not report their clock
	}
	c = nodeClock{reported: true, last: time.UnixMilli(i.ClockMs).Sub(now)}
	c.previous = c.last
	if was != nil && was.clock.reported {
		c.previous = was.clock.last
	}
	return c
}

func (c nodeClock) value() time.Duration { return max(c.last, c.previous) }

// clocks holds the clock offsets of all live nodes, sorted.
type clocks []time.Duration

func (n *Nodes) clocks(now time.Time) (all clocks) {
	for _, h := range n.byName {
		if h.clock.reported && now.Sub(h.at) < nodeSilent {
			all = append(all, h.clock.value())
		}
	}
	slices.Sort(all)
	return all
}

// ahead returns how far the clock c is ahead of the median clock, or 0 if that is unknown.
func (all clocks) ahead(c nodeClock) time.Duration {
	if !c.reported || len(all) == 0 {
		return 0
	}
	return c.value() - all[(len(all)-1)/2]
}

// isOutlier reports whether c differs by more than clockSkewMax from the median, while more than
// half of all nodes agree with the median. Without such a majority, it is unknown which clock is
// correct.
func (all clocks) isOutlier(c nodeClock) bool {
	if !c.reported || all.ahead(c).Abs() <= clockSkewMax {
		return false
	}
	agree, middle := 0, all[(len(all)-1)/2]
	for _, other := range all {
		if (other - middle).Abs() <= clockSkewMax {
			agree++
		}
	}
	return 2*agree > len(all)
}

// ClockOf returns how far the named node's clock is ahead of the median clock. astray reports
// whether it differs from a majority of the nodes by more than request signatures tolerate.
func (n *Nodes) ClockOf(name string, now time.Time) (aheadMs int64, astray bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.byName[name]
	if h == nil {
		return 0, false
	}
	all := n.clocks(now)
	return all.ahead(h.clock).Milliseconds(), all.isOutlier(h.clock)
}

// AgreeOnClock reports whether more than half of the live nodes have clocks within clockSkewMax of
// the leader's. It is true in a process without a cluster, which receives no heartbeats.
func (n *Nodes) AgreeOnClock(now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	all, agree := n.clocks(now), 0
	for _, ahead := range all {
		if ahead.Abs() <= clockSkewMax {
			agree++
		}
	}
	return len(all) == 0 || 2*agree > len(all)
}

// LeaderAstray reports whether most nodes agree on a time that differs from the leader's by more
// than clockSkewMax.
func (n *Nodes) LeaderAstray(now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.clocks(now).isOutlier(nodeClock{reported: true})
}
