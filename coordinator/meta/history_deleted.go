package meta

import (
	"strings"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// deletedKeys returns a page of the keys that an undelete would bring back. q.After is the Next of
// the previous page, and is inclusive.
func (p historyReader) deletedKeys(q *metapb.DeletedQuery) (*metapb.DiffAnswer, error) {
	b, h, err := p.bucketByID(q.BucketId, q.Bucket)
	a := new(metapb.DiffAnswer)
	if err != nil || periodOf(p.c, b) == 0 {
		return a, err
	}
	floor, limit := floorOf(p.c, b, h).Stamp, int(clampLimit(q.Limit, changesMax, changesMax))
	return a, walkKeys(p.r, b.Id, q.Prefix, q.After, func(w *keyWalk) error {
		for n, folder := 0, ""; w.pastKey != ""; {
			if folder != "" && strings.HasPrefix(w.pastKey, folder) {
				w.seek(string(prefixEnd([]byte(folder))))
				continue
			}
			if w.key != w.pastKey { // skip the keys that have no history
				w.seek(w.pastKey)
			}
			if n++; n > walkKeysMax || len(a.Changes) == limit {
				a.Next = w.key
				break
			}
			c, err := w.deletion(floor)
			if err != nil {
				return err
			}
			if common := commonPrefix([]byte(w.key), q.Prefix, q.Delimiter); c != nil && common != nil {
				folder = string(common)
				c = &metapb.Change{Key: folder, Kind: object.ChangeFolder}
			}
			if c != nil {
				a.Changes = append(a.Changes, c)
			}
			w.next()
		}
		return nil
	})
}

// deletion returns the change that deleted the object of the walk's current key. It returns nil if
// the key has an object, or was deleted before the stamp from.
func (w *keyWalk) deletion(from []byte) (c *metapb.Change, err error) {
	if w.hasObject() {
		return nil, nil
	}
	err = w.eachPastRow(pastCurrent, from, func(at []byte, row *metapb.PastRow) bool {
		clear(at[commandLen:])
		c = &metapb.Change{Key: w.key, Kind: object.ChangeDeleted, Size: row.Was.Size, TimeMs: row.TimeMs, By: row.By, Before: at}
		return true
	})
	return c, err
}
