package meta

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"minikv/coordinator/kv"
	"minikv/proto/metapb"
)

// tableTimes maps times to stamps. It has a row for each second in which a history changed, with
// the stamp of the first such command in that second. Seconds and stamps both ascend.

func timeKey(ms int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{tableTimes}, uint64(max(0, ms/msPerSecond)))
}

var timesEnd = []byte{tableTimes + 1}

// noteTime updates tableTimes after a command that changed a history.
//
// Rows of later seconds were written by a clock that was ahead. noteTime removes them, so that
// their changes count for this second. If this command's own clock is known to be behind, those
// rows stay, and its change counts for the last of them.
func (t *txn) noteTime() error {
	second := t.now() / msPerSecond
	if t.m.notedSecond == second {
		return nil
	}
	clockBehind := t.follows(usesHolds) && t.c.TimeMs < t.m.cluster.SureMs
	if clockBehind && second < t.m.lastSecond.Load() {
		return nil
	}
	key := timeKey(t.now())
	var first []byte // the earliest stamp of this or a later second
	ahead := false   // a later second has a row
	err := scan(t.b, key, timesEnd, func(k, v []byte) (bool, error) {
		if first == nil {
			first = bytes.Clone(v)
		}
		ahead = !bytes.Equal(k, key)
		return !ahead, nil
	})
	if err != nil {
		return err
	}
	if ahead {
		if err := t.b.DeleteRange(key, timesEnd); err != nil {
			return err
		}
	}
	if first == nil {
		first = t.currentMoment().Stamp
	}
	t.m.notedSecond = second
	t.m.lastSecond.Store(max(0, second))
	return t.b.Set(key, first)
}

// correctsTime reports whether tableTimes has rows from a clock that was ahead, which this command
// must correct. Any command does that, so that their changes are not attributed to the time of the
// next change of a history, which may be much later.
func (t *txn) correctsTime() bool {
	return t.follows(correctsTimes) && t.now()/msPerSecond < t.m.lastSecond.Load()
}

// LastChangeMs returns the start of the last second in which a history changed, in Unix
// milliseconds, or 0. It is safe for concurrent use.
func (m *Machine) LastChangeMs() int64 { return m.lastSecond.Load() * msPerSecond }

// timeBefore returns the last row of tableTimes before key. The stamp is nil if there is no such
// row.
func timeBefore(r kv.Reader, key []byte) (second int64, stamp []byte, err error) {
	it, err := r.Iter([]byte{tableTimes}, key)
	if err != nil {
		return 0, nil, err
	}
	if it.Last() {
		second = int64(binary.BigEndian.Uint64(it.Key()[1:]))
		stamp, err = it.Value()
		stamp = bytes.Clone(stamp)
	}
	return second, stamp, cmp.Or(err, it.Close())
}

// stampAt returns the stamp of the first recorded change in or after the second that contains ms.
// If there is none, it returns now.
func stampAt(r kv.Reader, ms int64, now []byte) ([]byte, error) {
	err := scan(r, timeKey(ms), timesEnd, func(_, v []byte) (bool, error) {
		now = bytes.Clone(v)
		return false, nil
	})
	return now, err
}

// firstTimeOf returns the first second, in Unix milliseconds, whose moment is not before stamp.
// That is the second after the last row of tableTimes with an earlier stamp, or 0 if there is no
// such row.
func (p historyReader) firstTimeOf(stamp []byte) (int64, error) {
	last, _, err := timeBefore(p.r, timesEnd)
	low, high := int64(0), last+1
	for low < high && err == nil {
		middle := low + (high-low)/2
		var at []byte
		if at, err = stampAt(p.r, middle*msPerSecond, p.now); stampBefore(at, stamp) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return low * msPerSecond, err
}

// boundTime checks the stored time ms of a bucket's floor or creation, before which the bucket
// cannot be shown, and returns the time to use instead.
//
// The stored time is wrong, because the clock was ahead, if it is still in the future or if a later
// change has an earlier time. The result is then derived from the stamp, but goes back no further
// than the soft delete period.
func (p historyReader) boundTime(b *metapb.BucketRow, stamp []byte, ms int64) (_ int64, wrong bool, err error) {
	if p.trustsTimes || ms == 0 {
		return ms, false, nil
	}
	second, earlier, err := timeBefore(p.r, timeKey(ms))
	nowMs := p.nowMs
	if earlier != nil && !stampBefore(earlier, stamp) {
		nowMs = cmp.Or(nowMs, second*msPerSecond)
	} else if err != nil || nowMs == 0 || ms <= nowMs+msPerSecond {
		return ms, false, err
	}
	first, err := p.firstTimeOf(stamp)
	return min(ms, max(first, nowMs-int64(periodOf(p.c, b))*msPerSecond)), true, err
}

// withTimeBounds returns i with floor and createdMs set, corrected for clocks that were ahead.
func (p historyReader) withTimeBounds(i incarnation) (_ incarnation, err error) {
	i.floor = floorOf(p.c, i.b, i.h)
	if i.floor.TimeMs, _, err = p.boundTime(i.b, i.floor.Stamp, i.floor.TimeMs); err != nil {
		return i, err
	}
	created, wrong, err := p.boundTime(i.b, createdAt(i.b), i.b.CreatedMs)
	i.createdMs = created
	if wrong {
		i.createdMs-- // a moment shows only what was created before it
	}
	return i, err
}

// changeTime returns the time of the change with the stamp at. That is ms, the time in the change's
// row, unless tableTimes was corrected since.
func (p historyReader) changeTime(at []byte, ms int64) (int64, error) {
	from, err := stampAt(p.r, ms, p.now)
	if err != nil {
		return ms, err
	}
	to, err := stampAt(p.r, ms+msPerSecond, p.now)
	if err != nil {
		return ms, err
	}
	withinSecond := !stampBefore(at, from) && stampBefore(at, to)
	if withinSecond {
		return ms, nil
	}
	after, err := p.firstTimeOf(momentAfter(at, 0).Stamp)
	return max(1, after-msPerSecond), err
}
