package member

import (
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/telemetry"
	"minikv/proto/coordpb"
)

const (
	ClockWorth       = 10 * time.Second // a difference that is worth a word; less may be the network's
	skewedRepliesMin = 3                // so often in a row: while a clock is being set, the others look wrong
)

// clockSkew is what the leader says of this machine's wall clock beside those of the other nodes.
type clockSkew struct {
	ahead         atomic.Int64 // ns
	skewedReplies atomic.Int64 // how often in a row most others' differed by more than signatures may
	problems      problemLog   // as logged. Only announce uses it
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

// CheckClock is an error while a gateway here would refuse what clients sign by a right clock.
func (n *Node) CheckClock() error { return n.clock.check() }

// check is an error while a gateway would refuse what clients sign by a right clock.
func (c *clockSkew) check() error {
	if !c.isSkewed() {
		return nil
	}
	return errs.E("node.clock", errs.Unavailable, "this machine's clock is %s the other nodes'", AheadText(time.Duration(c.ahead.Load())))
}

func (c *clockSkew) sample() telemetry.Sample {
	return telemetry.NodeClockAheadSeconds.Sample(time.Duration(c.ahead.Load()).Seconds())
}

// AheadText says how far a clock is from others: "3s behind", "3s ahead of".
func AheadText(d time.Duration) string {
	if d < 0 {
		return (-d).Round(time.Second).String() + " behind"
	}
	return d.Round(time.Second).String() + " ahead of"
}
