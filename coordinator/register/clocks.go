package register

import (
	"slices"
	"time"

	"minikv/proto/coordpb"
)

// clockSkewMax is how far a clock may be off until signatures made elsewhere are refused.
const clockSkewMax = 15 * time.Minute

// nodeClock is how far the wall clock of a node is ahead of the leader's. What a node tells is
// older by the time that it was on its way: of the last two the one that says more is nearer to
// the truth.
type nodeClock struct {
	reported       bool
	last, previous time.Duration
}

func clockFromHeartbeat(was *nodeRecord, i *coordpb.NodeInfo, now time.Time) (c nodeClock) {
	if i.GetClockMs() == 0 {
		return c // a program of before
	}
	c = nodeClock{reported: true, last: time.UnixMilli(i.ClockMs).Sub(now)}
	c.previous = c.last
	if was != nil && was.clock.reported {
		c.previous = was.clock.last
	}
	return c
}

func (c nodeClock) value() time.Duration { return max(c.last, c.previous) }

// clocks are those of all living nodes, sorted.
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

// ahead is how far a clock is ahead of the one in the middle.
func (all clocks) ahead(c nodeClock) time.Duration {
	if !c.reported || len(all) == 0 {
		return 0
	}
	return c.value() - all[(len(all)-1)/2]
}

// isOutlier says that a clock differs by more than signatures may from that of more than half of
// all nodes, which agree. Where no majority agrees nobody can tell who is right.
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

// ClockOf tells a node of its clock.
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

// AgreeOnClock reports whether more than half of the living nodes have the leader's time, as far as
// signatures need it. It is true in a process without a cluster, which hears of no nodes.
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

// LeaderAstray reports whether most nodes agree on a time that is not the leader's.
func (n *Nodes) LeaderAstray(now time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.clocks(now).isOutlier(nodeClock{reported: true})
}
