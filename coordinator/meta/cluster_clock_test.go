package meta

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/meta/lifecycle"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// harnessAt returns a store that was raised to the given format level.
func harnessAt(t testing.TB, level uint32) *harness {
	h := newHarness(t, 1)
	h.do(raiseCommand(level))
	return h
}

func raiseCommand(level uint32) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: level}}}
}

func acceptCommand(ms int64) *metapb.Command {
	return &metapb.Command{Op: &metapb.Command_AcceptClock{AcceptClock: &metapb.AcceptClock{TimeMs: ms}}}
}

// tickHour ends an epoch that lasted an hour by the leader's monotonic clock.
func (h *harness) tickHour() {
	c := tick(h.m.cluster.Epoch)
	c.GetTickEpoch().LastedMs = hourMs
	h.do(c)
}

// A leader whose clock is 40 days behind accepts writes. The next leader, whose clock is right,
// must not find them expired an hour later.
func TestWritesUnderASlowClockDoNotExpireEarly(t *testing.T) {
	rules, err := lifecycle.Parse([]byte(`<LifecycleConfiguration><Rule><ID>r</ID><Status>Enabled</Status>` +
		`<Expiration><Days>30</Days></Expiration>` +
		`<NoncurrentVersionExpiration><NoncurrentDays>30</NoncurrentDays></NoncurrentVersionExpiration></Rule></LifecycleConfiguration>`))
	require.NoError(t, err)
	day := lifecycle.Day(24 * time.Hour)
	h := harnessAt(t, levelLimits)
	b, kept := h.bucket("plain"), h.bucket("versions")
	kept.Revision = h.do(setVersioning(kept, metapb.Versioning_ENABLED)).GetBucket().Revision
	h.put(kept, "k", 1)
	h.tickHour()
	require.Equal(t, int64(testTime), h.m.cluster.SureMs, "the state machine knows better than the next leader")

	h.time = testTime - 40*dayMs
	h.put(b, "rule", 1)
	o := newObject("ttl", 1)
	o.TtlMs = 30 * dayMs
	h.do(putCommand(b, "ttl", o, h.newWrite(1), nil))
	h.put(kept, "k", 1)

	h.time = testTime + hourMs
	now := time.UnixMilli(h.time)
	h.do(expireDueCommand(h.time, 0))
	assert.NotNil(t, h.get(b, "ttl"), "an object with ttl=30d is gone after an hour")
	due := rules.Object(day, lifecycle.Object{Key: "rule", Size: 1}, time.UnixMilli(h.get(b, "rule").ModifiedMs))
	assert.True(t, due.At.After(now), "an object that is an hour old is due by a rule of 30 days")
	older := h.versions(&metapb.ListVersionsQuery{Bucket: "versions", Limit: 10}).Entries[1].Row
	goes, _ := rules.Older(day, lifecycle.Object{Key: "k", Size: 1}, time.UnixMilli(older.ReplacedMs), now)
	assert.False(t, goes, "a version that was replaced an hour ago is due by a rule of 30 noncurrent days")
}

// A clock that is set ahead ends a retention at most two hours early, as docs/guides/versioning.md
// promises.
func TestAClockAheadDoesNotShortenRetention(t *testing.T) {
	h := harnessAt(t, levelLimits)
	b := h.lockedBucket("b", &metapb.LockDefault{Mode: object.Compliance, Days: 30})
	version := object.VersionText(h.put(b, "k", 1).Version, false)
	h.time += 365 * dayMs
	for hours := 1; hours < 30*24-2; hours++ {
		h.tickHour()
		r := h.do(deleteCommand(b, &metapb.DeleteKey{Key: "k", Version: version})).GetDeletes().Results[0]
		require.True(t, r.Failed, "a COMPLIANCE retention of 720 hours has ended after %d", hours)
	}
}

// Nobody can shorten a COMPLIANCE retention, so a clock that is years ahead must not extend it by
// years.
func TestAClockAheadDoesNotExtendRetention(t *testing.T) {
	h := harnessAt(t, levelLimits)
	b := h.lockedBucket("b", &metapb.LockDefault{Mode: object.Compliance, Days: 1})
	h.time += 3650 * dayMs
	h.put(b, "k", 1)
	days := (h.lockOf(b, "k", "").UntilMs - testTime) / dayMs
	require.LessOrEqual(t, days, int64(7), "days of a default retention of 1 day")
}

// A store has a trusted time as soon as it reaches the format level, so a first tick with a wrong
// time does not initialize it.
func TestAWrongFirstTickIsNotTrusted(t *testing.T) {
	h := harnessAt(t, levelLimits)
	h.time = testTime + 365*dayMs
	h.tickHour()
	h.time = testTime
	for range 48 {
		h.time += hourMs
		h.tickHour()
	}
	h.epoch = h.m.cluster.Epoch
	b := h.lockedBucket("b", nil)
	o := newObject("k", 1)
	o.Lock = &metapb.Lock{Mode: object.Compliance, UntilMs: h.time + 30*dayMs}
	r := h.try(putCommand(b, "k", o, h.newWrite(1), nil))
	require.False(t, r.Failed, "two days after the clock was corrected, a retention of 30 days: %s", r.Message)
}

// After a downtime, the trusted time advances at double speed if the leader has checked its clock,
// and always at level 9.
func TestTrustedTimeCatchesUp(t *testing.T) {
	for _, c := range []struct {
		level   uint32
		checked bool
		hours   int64
	}{{levelLimits, true, 2}, {levelLimits, false, 1}, {levelSealed, false, 2}} {
		h := harnessAt(t, c.level)
		h.tickHour()
		h.time += dayMs
		cmd := tick(h.m.cluster.Epoch)
		cmd.GetTickEpoch().LastedMs, cmd.GetTickEpoch().ClockTrusted = hourMs, c.checked
		h.do(cmd)
		require.Equal(t, testTime+c.hours*hourMs, h.m.cluster.SureMs, "%+v", c)
	}
}

// If a store began with a clock that was ahead, AcceptClock moves its trusted time back.
func TestAcceptClockLowersTheTrustedTime(t *testing.T) {
	h := newHarness(t, 1)
	h.time += 365 * dayMs
	h.do(raiseCommand(levelLimits))
	h.time = testTime
	b := h.lockedBucket("b", nil)
	o := newObject("k", 0)
	o.Lock = &metapb.Lock{Mode: object.Compliance, UntilMs: h.time + dayMs}
	h.refused(errs.Invalid, putCommand(b, "k", o, nil, nil))
	h.refused(errs.Invalid, acceptCommand(hourMs))
	h.do(acceptCommand(h.time))
	require.Equal(t, h.time, h.do(putCommand(b, "k", o, nil, nil)).GetPut().ModifiedMs)
}

// The store was off for a year, so its clock is right but not trusted when a version is written.
// Accepting the clock must give that version its full default retention.
func TestAcceptClockKeepsDefaultRetentions(t *testing.T) {
	h := harnessAt(t, levelLimits)
	b := h.lockedBucket("b", &metapb.LockDefault{Mode: object.Compliance, Days: 30})
	h.time += 3650 * dayMs
	h.put(b, "wrong", 1)
	h.time = testTime + 365*dayMs
	version := object.VersionText(h.put(b, "k", 1).Version, false)
	h.do(setLock(b, "k", "", &metapb.Lock{Hold: object.HoldOff}, false))
	h.do(acceptCommand(h.time))

	require.Equal(t, h.time+30*dayMs, h.lockOf(b, "k", "").UntilMs)
	require.Less(t, h.lockOf(b, "wrong", "").UntilMs, h.time, "a clock that was never accepted extends nothing")
	require.True(t, h.do(deleteCommand(b, &metapb.DeleteKey{Key: "k", Version: version})).GetDeletes().Results[0].Failed)
	h.refused(errs.AccessDenied, setLock(b, "k", "", &metapb.Lock{Mode: object.Compliance, UntilMs: h.time + dayMs}, true))
	h.do(setLock(b, "k", "", &metapb.Lock{Mode: object.Compliance, UntilMs: h.time + 31*dayMs}, false))
	require.Equal(t, h.time+31*dayMs, h.lockOf(b, "k", "").UntilMs)
}

// After a long downtime, a default retention appears to end early until the clock is accepted.
// Extending it past that apparent date must not make it end sooner than it really would.
func TestExtendingARetentionDoesNotShortenIt(t *testing.T) {
	h := harnessAt(t, levelLimits)
	b := h.lockedBucket("b", &metapb.LockDefault{Mode: object.Compliance, Days: 30})
	h.time += 365 * dayMs
	for key, days := range map[string]int64{"sooner": 1, "later": 40} {
		h.put(b, key, 1)
		h.do(setLock(b, key, "", &metapb.Lock{Mode: object.Compliance, UntilMs: h.time + days*dayMs}, false))
	}
	h.do(acceptCommand(h.time))
	require.Equal(t, h.time+30*dayMs, h.lockOf(b, "sooner", "").UntilMs)
	require.Equal(t, h.time+40*dayMs, h.lockOf(b, "later", "").UntilMs)
}
