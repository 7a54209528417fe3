package meta

import (
	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Commands carry the time of the leader's wall clock, which may be wrong. ClusterRow.SureMs is the
// trusted time. It follows the times of the commands, but only as fast as the leader's monotonic
// clock allows.

const (
	hourMs = 3600 * 1000
	dayMs  = 24 * hourMs
	// ClockSlackMs is how far the time by which object locks expire may be ahead of the trusted time.
	ClockSlackMs = 2 * hourMs
	// DowntimeMaxMs is how far a clock may be ahead of the trusted time and still be explained by a
	// store that was switched off. Beyond that, the operator has to accept the clock.
	DowntimeMaxMs = 7 * dayMs
	// plausibleClockMinMs is a time in September 2020. A clock that shows an earlier time was never
	// set.
	plausibleClockMinMs = 1_600_000_000_000
)

// now returns the time that a command writes into rows. From levelLimits on, it is never
// before the trusted time, so that a clock that is behind does not make new objects look old.
func (t *txn) now() int64 {
	if !t.follows(datesFromTrustedTime) {
		return t.c.TimeMs
	}
	return max(t.c.TimeMs, t.m.cluster.SureMs)
}

// lockTime returns the time against which retention periods are checked. It is the command's time,
// clamped between the trusted time and ClockSlackMs after it, so a wrong clock cannot make it jump.
// It is 0 if there is no trusted time yet.
func (t *txn) lockTime() int64 {
	sure := t.m.cluster.SureMs
	if t.cluster != nil {
		sure = t.cluster.SureMs
	}
	if sure == 0 {
		return 0
	}
	return min(max(t.c.TimeMs, sure), sure+ClockSlackMs)
}

// advanceTrustedTime moves the trusted time forward toward the command's time, by at most stepMs.
// The first plausible time initializes it.
func (t *txn) advanceTrustedTime(c *metapb.ClusterRow, stepMs int64) {
	if c.SureMs == 0 {
		// A clock that was never set must not initialize the trusted time, which would never catch up
		// from 1970.
		if t.c.TimeMs >= plausibleClockMinMs {
			c.SureMs = t.c.TimeMs
		}
		return
	}
	c.SureMs = max(c.SureMs, min(t.c.TimeMs, c.SureMs+stepMs))
}

// tickClock advances the trusted time by at most the length of the epoch that has ended. To catch
// up after a downtime, the step is doubled if the leader has checked its clock, and always below
// levelLimits.
func (t *txn) tickClock(c *metapb.ClusterRow, op *metapb.TickEpoch) {
	step := int64(min(op.LastedMs, 7*dayMs))
	if op.ClockTrusted || !doublesOnlyCheckedTicks.at(c.Level) {
		step *= 2
	}
	if step > 0 {
		t.advanceTrustedTime(c, step)
	}
}

// startClock initializes the trusted time of a cluster that has reached levelLimits, so that
// a later command with a wrong time does not initialize it.
func (t *txn) startClock(c *metapb.ClusterRow) {
	if startsTrustedTime.at(c.Level) {
		t.advanceTrustedTime(c, 0)
	}
}

// acceptClock sets the trusted time, forward or back, to a time that is known to be right.
func (t *txn) acceptClock(op *metapb.AcceptClock) error {
	if op.TimeMs < plausibleClockMinMs {
		return refuse(errs.Invalid, "the leader's clock says a time before September 2020: set it first")
	}
	if err := t.announceLevel(); err != nil {
		return err
	}
	c := t.clusterForUpdate()
	c.SureMs, c.AcceptedMs = op.TimeMs, op.TimeMs
	return t.setCluster(c)
}

// retentionStart returns when the default retention of a new version begins. If the command's time
// is more than DowntimeMaxMs ahead of the trusted time, the retention begins at lockTime, and row
// records the difference for effectiveLock.
func (t *txn) retentionStart(row *metapb.ObjectRow) int64 {
	c := t.m.cluster
	if !t.follows(limitsRetentionStart) || c.SureMs == 0 || t.c.TimeMs <= c.SureMs+DowntimeMaxMs {
		return max(t.c.TimeMs, c.SureMs)
	}
	row.LockClockMs, row.LockAheadMs = t.c.TimeMs, t.c.TimeMs-t.lockTime()
	return t.lockTime()
}

// effectiveLock returns the lock of a version. A default retention that began at the trusted time
// begins at the leader's clock instead once that clock has been accepted, so that accepting it does
// not shorten the retention.
func effectiveLock(c *metapb.ClusterRow, o *metapb.ObjectRow) *metapb.Lock {
	if o.LockAheadMs == 0 || o.LockClockMs > c.AcceptedMs {
		return o.Lock
	}
	l := proto.CloneOf(o.Lock)
	l.UntilMs += o.LockAheadMs
	return l
}

// showLock replaces the lock in a row that was read for a client with the effective lock.
func (v *view) showLock(o *metapb.ObjectRow) error {
	if o.GetLockAheadMs() == 0 {
		return nil
	}
	c := new(metapb.ClusterRow)
	_, err := load(v.s, clusterKey, c)
	o.Lock = effectiveLock(c, o)
	return err
}
