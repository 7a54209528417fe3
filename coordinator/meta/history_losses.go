package meta

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// losses returns a page of the changes that have put an object into a bucket's history, newest
// first. A page ends only between two commands, because no moment lies within one.
func (p historyReader) losses(q *metapb.LossesQuery) (_ *metapb.LossesAnswer, err error) {
	b, h, err := p.bucketByID(q.BucketId, q.Bucket)
	if err != nil {
		return nil, err
	}
	a, until := &metapb.LossesAnswer{Now: p.now, KeepS: periodOf(p.c, b)}, q.Until
	if len(until) == 0 {
		until = p.now
	}
	from := latestMoment(floorOf(p.c, b, h), &metapb.Moment{Stamp: q.From}).Stamp
	if a.KeepS == 0 || q.Limit == 0 || !stampBefore(from, until) {
		return a, nil
	}
	table := tableKey(tablePastOrder, b.Id)
	it, err := p.r.Iter(slices.Concat(table, from), slices.Concat(table, until))
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, it.Err(), it.Close()) }()
	return a, walkKeys(p.r, b.Id, q.Prefix, "", func(w *keyWalk) error {
		var moment []byte // the moment just before the command that is being read
		var timeMs int64  // the time of that command, or 0 if it has not been read yet
		for ok := it.Last(); ok; ok = it.Prev() {
			at, kind, key := splitOrderKey(it.Key()[len(table):])
			if !bytes.HasPrefix(moment, at[:commandLen]) {
				if a.Examined >= min(q.Limit, uint32(walkKeysMax)) || len(a.Changes) >= changesMax {
					a.Next = moment
					break
				}
				moment, timeMs = slices.Concat(at[:commandLen], []byte{0, 0}), 0
			}
			a.Examined++
			if kind == pastSetting || !strings.HasPrefix(key, q.Prefix) {
				continue
			}
			w.seek(key)
			c, err := w.loss(kind, at)
			if c != nil && err == nil && timeMs == 0 {
				timeMs, err = p.changeTime(at, c.TimeMs)
			}
			if err != nil {
				return err
			}
			if c != nil {
				c.Before, c.TimeMs = moment, timeMs
				a.Changes = append(a.Changes, c)
			}
		}
		return nil
	})
}

// pastRowAt returns the PastRow of the walk's key with the given kind and stamp, and the row that
// follows it. Both are nil if there is no row with that stamp.
func (w *keyWalk) pastRowAt(kind byte, stamp []byte) (row, next *metapb.PastRow, err error) {
	err = w.eachPastRow(kind, stamp, func(at []byte, r *metapb.PastRow) bool {
		if bytes.Equal(at, stamp) {
			row = r
			return true
		}
		if row != nil {
			next = r
		}
		return false
	})
	return row, next, err
}

// loss describes the change that wrote a PastRow of the walk's key. It returns nil for the removal
// of a delete marker, which loses no data. The removal of a current version writes a row of each
// kind, and is reported only for pastVersion.
func (w *keyWalk) loss(kind byte, at []byte) (*metapb.Change, error) {
	row, next, err := w.pastRowAt(kind, at)
	if err != nil || row == nil || row.Was.DeleteMarker {
		return nil, err
	}
	c := &metapb.Change{Key: w.key, Kind: object.ChangeVersions, Size: row.Was.Size, TimeMs: row.TimeMs, By: row.By}
	if kind == pastVersion {
		return c, nil
	}
	removed, _, err := w.pastRowAt(pastVersion, at)
	if err != nil || bytes.Equal(removed.GetWas().GetVersion(), row.Was.Version) {
		return nil, err
	}
	successor := next.GetWas()
	if successor == nil {
		successor, err = w.current()
	}
	switch {
	case !bytes.HasPrefix(sinceOfAny(successor), at[:commandLen]):
		c.Kind = object.ChangeDeleted
	case bytes.Equal(successor.Version, row.Was.Version):
		c.Kind = object.ChangeAmended
	default:
		c.Kind = object.ChangeModified
	}
	return c, err
}
