package leadership

import "time"

const (
	// slowFor is how long a leader must be slow before it hands over. The other reasons must last for
	// otherFor, which is longer than it takes the leader to learn that a link works again.
	slowFor  = 30 * time.Second
	otherFor = 8 * time.Second
	// pause is the time after a handover in which leadership does not move for speed or away from a
	// witness. Requests fail at a gateway that cannot reach the leader, so only unreachablePause lies
	// between two handovers for that reason.
	pause            = 5 * time.Minute
	unreachablePause = time.Minute
)

// Watch follows the choices of a leader during one term, and decides when one is due. The zero
// value is ready to use.
type Watch struct {
	reason Reason
	since  time.Time     // since when every choice has had that reason
	first  time.Duration // the write time when it was first known in this term
}

// Due reports whether the leader should now do what Choose returns for c. It must be called about
// every second.
func (w *Watch) Due(c Cluster, now time.Time) bool {
	own, rated := c.rateLeader()
	if rated && w.first == 0 {
		w.first = own.writeTime
	}
	if reason := Choose(c).Reason; reason != w.reason {
		w.reason, w.since = reason, now
	}
	lasted, paused := now.Sub(w.since), c.Latest.IsRecent(now)
	switch w.reason {
	case Unreachable:
		repeated := c.Latest.Reason == Unreachable && now.Sub(c.Latest.At) < unreachablePause
		return lasted >= otherFor && !repeated
	case Slow:
		// An operator has chosen the leader as it was then.
		worsened := c.Latest.Reason == Operator && isMuchFaster(w.first, own.writeTime)
		return lasted >= slowFor && (!paused || worsened)
	case Witness:
		return lasted >= otherFor && !paused
	}
	return false
}

// Postpone restarts the timer of the current reason, for example if no voter was fit to take over.
func (w *Watch) Postpone(now time.Time) { w.since = now }
