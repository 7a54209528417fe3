package meta

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// walkKeysMax limits the keys that one query of the history examines. Tests lower it.
var walkKeysMax = 10000

// keyWalk iterates, in order, over the keys of a bucket that have a current object or a history.
type keyWalk struct {
	bucket        []byte
	objects, past *kv.Iter
	pastKey       string // key at the iterator past; empty at its end
	key           string // current key of the walk; empty at its end
	err           error
}

// walkKeys calls f with a keyWalk over the keys that have the prefix, positioned at the first key
// at or after from.
func walkKeys(r kv.Reader, bucket []byte, prefix, from string, f func(*keyWalk) error) (err error) {
	w := &keyWalk{bucket: bucket}
	lower := objectKey(bucket, prefix)
	if w.objects, err = r.Iter(lower, prefixEnd(lower)); err != nil {
		return err
	}
	lower = appendEscapedOpen(tableKey(tablePast, bucket), prefix)
	if w.past, err = r.Iter(lower, prefixEnd(lower)); err != nil {
		return errors.Join(err, w.objects.Close())
	}
	w.seek(max(prefix, from))
	err = f(w)
	return cmp.Or(err, errors.Join(w.err, w.objects.Err(), w.past.Err(), w.objects.Close(), w.past.Close()))
}

// seek moves the walk to the first key at or after from.
func (w *keyWalk) seek(from string) {
	w.objects.SeekGE(objectKey(w.bucket, from))
	w.seekPast(appendEscapedOpen(tableKey(tablePast, w.bucket), from))
	w.updateKey()
}

func (w *keyWalk) seekPast(to []byte) {
	w.pastKey = ""
	if w.past.SeekGE(to) && w.err == nil {
		w.pastKey, _, w.err = cutEscaped(w.past.Key()[objectKeyAt:])
	}
}

// updateKey sets the walk's current key to the lower of the keys of its two iterators.
func (w *keyWalk) updateKey() {
	if w.key = w.pastKey; w.objects.Valid() && (w.key == "" || string(w.objects.Key()[objectKeyAt:]) < w.key) {
		w.key = string(w.objects.Key()[objectKeyAt:])
	}
}

func (w *keyWalk) hasObject() bool {
	return w.objects.Valid() && string(w.objects.Key()[objectKeyAt:]) == w.key
}

func (w *keyWalk) next() {
	if w.hasObject() {
		w.objects.Next()
	}
	if w.pastKey == w.key {
		w.seekPast(prefixEnd(pastPrefix(w.bucket, w.key)))
	}
	w.updateKey()
}

// current returns the current object of the walk's key, or nil.
func (w *keyWalk) current() (*metapb.ObjectRow, error) {
	if !w.hasObject() {
		return nil, nil
	}
	v, err := w.objects.Value()
	if err != nil {
		return nil, err
	}
	row := new(metapb.ObjectRow)
	return row, decodeRow(v, row)
}

// eachPastRow calls f for each PastRow of the walk's key that has the given kind and a stamp at or
// after from, oldest first, until f returns false.
func (w *keyWalk) eachPastRow(kind byte, from []byte, f func(at []byte, row *metapb.PastRow) bool) error {
	if w.pastKey != w.key {
		return nil
	}
	prefix := pastKey(w.bucket, w.key, kind, nil)
	for ok := w.past.SeekGE(slices.Concat(prefix, from)); ok && bytes.HasPrefix(w.past.Key(), prefix); ok = w.past.Next() {
		v, err := w.past.Value()
		if err != nil {
			return err
		}
		row := new(metapb.PastRow)
		if err := decodeRow(v, row); err != nil || !f(bytes.Clone(w.past.Key()[len(prefix):]), row) {
			return err
		}
	}
	return nil
}

// objectAt returns the object that the walk's key had as of a stamp, or nil. If that object is no
// longer current, past is the PastRow that holds it.
func (w *keyWalk) objectAt(stamp []byte) (row *metapb.ObjectRow, past *metapb.PastRow, err error) {
	err = w.eachPastRow(pastCurrent, stamp, func(_ []byte, first *metapb.PastRow) bool {
		past = first
		return false
	})
	if row = past.GetWas(); row == nil && err == nil {
		row, err = w.current()
	}
	if err != nil || row == nil || !stampBefore(sinceOf(row), stamp) {
		return nil, nil, err
	}
	return row, past, nil
}

// listAlias returns a page of the object listing of an alias. If it examines walkKeysMax keys
// before the page is full, it sets Resume to the key at which the caller must continue.
func (v *view) listAlias(b *metapb.BucketRow, q *metapb.ListObjectsQuery) (*metapb.ListObjectsAnswer, error) {
	if q.Reverse || q.End != "" {
		return nil, refuse(errs.Invalid, "an alias is listed in ascending order, and without an end")
	}
	r := &metapb.ListObjectsAnswer{Bucket: b}
	lower, upper := listBounds(b.Id, q)
	if q.Limit == 0 || b.NotKept != "" || !belowBound(lower, upper) {
		return r, nil
	}
	p := newPage(int(min(q.Limit, listLimitMax)))
	err := walkKeys(v.s, b.Id, q.Prefix, string(lower[objectKeyAt:]), func(w *keyWalk) error {
		for n := 0; w.key != "" && !p.truncated; n++ {
			if n == walkKeysMax {
				r.Resume, p.truncated = w.key, true
				break
			}
			row, _, err := w.objectAt(b.At.Stamp)
			if err != nil {
				return err
			}
			switch common := commonPrefix([]byte(w.key), q.Prefix, q.Delimiter); {
			case row == nil:
				w.next()
			case common != nil:
				p.add(common, nil)
				w.seek(string(prefixEnd(common))) // never nil, because UTF-8 has no byte 0xFF
			default:
				value, err := marshal.Marshal(forAlias(row))
				if err != nil {
					return err
				}
				p.add([]byte(w.key), value)
				w.next()
			}
		}
		return nil
	})
	r.Entries, r.Truncated = p.entries(), p.truncated
	if err == nil && q.WantInline {
		err = v.attachInline(r.Entries)
	}
	return r, err
}

// sameObject reports whether two object rows, which may be nil, look the same to a client. It
// ignores their version, times, lock, checksum and storage class, and where their data is stored.
func sameObject(a, b *metapb.ObjectRow) bool {
	if a == nil || b == nil {
		return a == b
	}
	seen := func(o *metapb.ObjectRow) *metapb.ObjectRow {
		attributes := new(metapb.Attributes)
		proto.Merge(attributes, o.Attributes)
		attributes.StorageClass = ""
		return &metapb.ObjectRow{
			Size: o.Size, Etag: o.Etag, EtagParts: o.EtagParts, Owner: o.Owner, Attributes: attributes, Tags: o.Tags, Acl: o.Acl, Seal: o.Seal,
		}
	}
	return a.Size == b.Size && bytes.Equal(a.Etag, b.Etag) && proto.Equal(seen(a), seen(b))
}

// changeOf describes the change of a key from one object to another. Either from or to may be nil.
func changeOf(key string, from, to *metapb.ObjectRow) *metapb.Change {
	kind, row := uint32(object.ChangeModified), to
	switch {
	case from == nil:
		kind = object.ChangeAdded
	case to == nil:
		kind, row = object.ChangeDeleted, from
	}
	return &metapb.Change{Key: key, Kind: kind, Size: row.Size, Etag: string(appendETag(nil, row.Etag, row.EtagParts))}
}

// changesMax limits the changes in one answer to a query of the history.
const changesMax = 1000

// diff returns a page of the keys that differ between two moments of a bucket.
func (p historyReader) diff(q *metapb.DiffQuery) (*metapb.DiffAnswer, error) {
	from, err := p.findReadable(q.Bucket, q.From)
	if err != nil {
		return nil, err
	}
	a, end := new(metapb.DiffAnswer), p.now
	if q.To != "" {
		to, err := p.findReadable(q.Bucket, q.To)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(from.b.Id, to.b.Id) {
			return nil, refuse(errs.Invalid, "bucket %q was deleted and created again between the two moments", q.Bucket)
		}
		end = to.at.Stamp
	} else if periodOf(p.c, from.b) > 0 && !from.deleted() {
		a.Pinned = hex.EncodeToString(p.now)
	}
	return a, walkKeys(p.r, from.b.Id, q.Prefix, q.After+"\x00", func(w *keyWalk) error {
		for n, last := 0, ""; w.key != ""; n++ {
			if n == walkKeysMax || len(a.Changes) == changesMax {
				a.Next = last
				break
			}
			first, replaced, err := w.objectAt(from.at.Stamp)
			if err != nil {
				return err
			}
			second, _, err := w.objectAt(end)
			if err != nil {
				return err
			}
			if !bytes.Equal(sinceOfAny(first), sinceOfAny(second)) && !sameObject(first, second) {
				c := changeOf(w.key, first, second)
				c.By, c.TimeMs = replaced.GetBy(), replaced.GetTimeMs()
				if second != nil {
					c.By, c.TimeMs = second.By, max(c.TimeMs, second.ModifiedMs)
				}
				a.Changes = append(a.Changes, c)
			}
			last = w.key
			w.next()
		}
		return nil
	})
}

func sinceOfAny(o *metapb.ObjectRow) []byte {
	if o == nil {
		return nil
	}
	return sinceOf(o)
}
