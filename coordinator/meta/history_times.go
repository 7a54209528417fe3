package meta

import (
	"bytes"
	"encoding/binary"

	"minikv/coordinator/kv"
)

// Table T turns times into stamps. It has a row for each second in which a history changed, with
// the stamp of that second's first such command. Seconds and stamps both ascend.

func timeKey(ms int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{tableTimes}, uint64(max(0, ms/msPerSecond)))
}

var timesEnd = []byte{tableTimes + 1}

// noteTime comes after a command that changed a history. Rows of later seconds were written by a
// clock that was ahead; their changes count for this second.
func (t *txn) noteTime() error {
	second := t.now() / msPerSecond
	if t.m.noted == second {
		return nil
	}
	key, first, ahead := timeKey(t.now()), []byte(nil), false
	err := scan(t.b, key, timesEnd, func(k, v []byte) (bool, error) {
		if first == nil {
			first = bytes.Clone(v)
		}
		ahead = !bytes.Equal(k, key)
		return !ahead, nil
	})
	if err == nil && ahead {
		err = t.b.DeleteRange(key, timesEnd)
	}
	if err != nil {
		return err
	}
	if first == nil {
		first = t.present().Stamp
	}
	t.m.noted = second
	return t.b.Set(key, first)
}

// stampAt returns the stamp of the first change in or after the second of a time, or else now.
func stampAt(r kv.Reader, ms int64, now []byte) ([]byte, error) {
	err := scan(r, timeKey(ms), timesEnd, func(_, v []byte) (bool, error) {
		now = bytes.Clone(v)
		return false, nil
	})
	return now, err
}
