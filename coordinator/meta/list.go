package meta

import (
	"bytes"
	"cmp"
	"strings"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// First guesses at the bytes of a key and of a row.
const (
	keyBytesGuess = 64
	rowBytesGuess = 256
)

func belowBound(a, b []byte) bool { return b == nil || bytes.Compare(a, b) < 0 }

// listObjects reads a page in one scan that seeks past each common prefix.
//
// A marker (after) within a common prefix, or equal to it, has that prefix behind it: all its keys
// belong to an entry that an earlier page showed.
func (v *view) listObjects(q *metapb.ListObjectsQuery) (*metapb.ListObjectsAnswer, error) {
	b, err := v.bucketOrAlias(q.Bucket)
	if err != nil {
		return nil, err
	}
	if b.At != nil {
		return v.listAlias(b, q)
	}
	r := &metapb.ListObjectsAnswer{Bucket: b}
	if q.Reverse && q.Delimiter != "" {
		return nil, refuse(errs.Invalid, "a reverse listing has no delimiter")
	}
	if q.WantGone > 0 {
		page := &metapb.ListObjectsQuery{Prefix: q.Prefix, Delimiter: q.Delimiter, After: q.After, Start: q.Start, Limit: q.WantGone}
		if r.Gone, err = listGone(v.s, b, page); err != nil {
			return nil, err
		}
	}
	lower, upper := listBounds(b.Id, q)
	if q.Limit == 0 || !belowBound(lower, upper) {
		return r, nil
	}
	it, err := v.s.Iter(lower, upper)
	if err != nil {
		return nil, err
	}
	p := newPage(int(min(q.Limit, listLimitMax)))
	if q.Reverse {
		err = p.backward(it)
	} else {
		err = p.forward(it, q.Prefix, q.Delimiter)
	}
	err = cmp.Or(err, it.Close())
	r.Entries, r.Truncated = p.entries(), p.truncated
	if err == nil && q.WantInline {
		err = v.attachInline(r.Entries)
	}
	return r, err
}

// listBounds are the first key a page may show and the first it may not.
func listBounds(bucket []byte, q *metapb.ListObjectsQuery) (lower, upper []byte) {
	lower = objectKey(bucket, max(q.Prefix, q.Start))
	upper = prefixEnd(objectKey(bucket, q.Prefix))
	if end := objectKey(bucket, q.End); q.End != "" && belowBound(end, upper) {
		upper = end
	}
	if q.After == "" {
		return lower, upper
	}
	after := objectKey(bucket, q.After)
	if q.Reverse {
		if belowBound(after, upper) {
			upper = after
		}
		return lower, upper
	}
	if cp := commonPrefix([]byte(q.After), q.Prefix, q.Delimiter); cp != nil {
		after = prefixEnd(objectKey(bucket, string(cp)))
	} else {
		after = append(after, 0)
	}
	if belowBound(lower, after) {
		lower = after
	}
	return lower, upper
}

// commonPrefix is the part of a key up to and with the first delimiter after the prefix; nil when
// the key is an entry itself.
func commonPrefix(key []byte, prefix, delimiter string) []byte {
	if delimiter == "" || len(key) < len(prefix) || string(key[:len(prefix)]) != prefix {
		return nil
	}
	i := bytes.Index(key[len(prefix):], []byte(delimiter))
	if i < 0 {
		return nil
	}
	return key[:len(prefix)+i+len(delimiter)]
}

// page gathers keys and rows, each kind in one buffer that the entries share.
type page struct {
	limit     int
	truncated bool
	keys      strings.Builder
	rows      []byte
	ends      [][2]int // of key and of row of each entry; no row: a common prefix
}

func newPage(limit int) *page {
	n := min(limit, 1000)
	p := &page{limit: limit, rows: make([]byte, 0, n*rowBytesGuess), ends: make([][2]int, 0, n)}
	p.keys.Grow(n * keyBytesGuess)
	return p
}

// add says whether there was room.
func (p *page) add(key, row []byte) bool {
	if len(p.ends) == p.limit {
		p.truncated = true
		return false
	}
	p.keys.Write(key)
	p.rows = append(p.rows, row...)
	p.ends = append(p.ends, [2]int{p.keys.Len(), len(p.rows)})
	return true
}

const objectKeyAt = 1 + bucketIDLen

func (p *page) forward(it *kv.Iter, prefix, delimiter string) error {
	ok := it.First()
	for ok {
		key := it.Key()[objectKeyAt:]
		if cp := commonPrefix(key, prefix, delimiter); cp != nil {
			if !p.add(cp, nil) {
				return nil
			}
			past := prefixEnd(it.Key()[:objectKeyAt+len(cp)])
			ok = past != nil && it.SeekGE(past)
			continue
		}
		row, err := it.Value()
		if err != nil {
			return err
		}
		if !p.add(key, row) {
			return nil
		}
		ok = it.Next()
	}
	return it.Err()
}

func (p *page) backward(it *kv.Iter) error {
	for ok := it.Last(); ok; ok = it.Prev() {
		row, err := it.Value()
		if err != nil {
			return err
		}
		if !p.add(it.Key()[objectKeyAt:], row) {
			return nil
		}
	}
	return it.Err()
}

func (p *page) entries() []*metapb.ListEntry {
	keys := p.keys.String()
	entries := make([]metapb.ListEntry, len(p.ends))
	out := make([]*metapb.ListEntry, len(p.ends))
	key, row := 0, 0
	for i, e := range p.ends {
		entries[i].Key = keys[key:e[0]]
		if e[1] > row {
			entries[i].Row = p.rows[row:e[1]:e[1]]
		}
		key, row, out[i] = e[0], e[1], &entries[i]
	}
	return out
}
