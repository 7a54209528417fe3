package membership

import (
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
)

const (
	// ClockWorth is the smallest clock skew that is reported. A smaller difference may be caused by
	// network delay.
	ClockWorth = 10 * time.Second
	// skewedRepliesMin is how many consecutive replies must report this clock as wrong. One is not
	// enough, because while a clock is being set, the other clocks look wrong.
	skewedRepliesMin = 3
)

// clockSkew tracks how far this machine's wall clock is from those of the other nodes, as the
// leader reports it in heartbeat replies.
type clockSkew struct {
	ahead atomic.Int64 // in nanoseconds
	// skewedReplies counts the consecutive replies in which this clock differed from most others by
	// more than request signatures tolerate.
	skewedReplies atomic.Int64
	problems      problemLog // used only by the heartbeat goroutine
}

func (c *clockSkew) update(r *coordpb.JoinReply, now time.Time, log *zap.Logger) {
	ahead := time.Duration(r.AheadMs) * time.Millisecond
	c.ahead.Store(int64(ahead))
	if r.Astray {
		c.skewedReplies.Add(1)
	} else {
		c.skewedReplies.Store(0)
	}
	which := ""
	switch {
	case c.isSkewed():
		which = "most signed requests are refused here"
	case ahead.Abs() >= ClockWorth:
		which = "reported times are wrong, and signed requests may be refused"
	}
	c.problems.report("clock", which, now, func(what string) {
		log.Warn("clock skew between this machine and the other nodes: "+what, zap.Duration("ahead", ahead.Round(time.Second)))
	}, func() { log.Info("this machine's clock agrees with the other nodes again") })
}

func (c *clockSkew) isSkewed() bool { return c.skewedReplies.Load() >= skewedRepliesMin }

// CheckClock returns an error while this machine's clock is so far off that a gateway on it would
// refuse requests that clients sign with a correct clock.
func (n *Node) CheckClock() error { return n.clock.check() }

// check implements Node.CheckClock.
func (c *clockSkew) check() error {
	if !c.isSkewed() {
		return nil
	}
	return errs.E("node.clock", errs.Unavailable, "this machine's clock is %s the other nodes'", AheadText(time.Duration(c.ahead.Load())))
}

func (c *clockSkew) sample() telemetry.Sample {
	return telemetry.NodeClockAheadSeconds.Sample(time.Duration(c.ahead.Load()).Seconds())
}

// AheadText describes a clock's offset d from other clocks, as in "3s behind" or "3s ahead of".
func AheadText(d time.Duration) string {
	if d < 0 {
		return (-d).Round(time.Second).String() + " behind"
	}
	return d.Round(time.Second).String() + " ahead of"
}
