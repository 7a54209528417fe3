package meta

import (
	"bytes"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Each command updates the usage totals of the buckets and accounts that it changes. A bucket that
// was created before the store kept totals is counted in steps by countUsage, and its totals are
// exact once that has finished.

// usagesCachedMax bounds the cached UsageRows.
const usagesCachedMax = 4096

// usageCache caches the UsageRows by row key. A nil row means that the row does not exist.
type usageCache struct {
	rows  map[string]*metapb.UsageRow
	dirty map[string]bool // to be written at the end of the entry
}

// usageChange is a UsageRow that a transaction may modify, together with its value before the
// transaction.
type usageChange struct {
	key      string
	row, old *metapb.UsageRow // nil if the row does not exist
}

func bucketUsageKey(id []byte) string       { return string([]byte{tableUsage, 'b'}) + string(id) }
func accountUsageKey(account string) string { return string([]byte{tableUsage, 'a'}) + account }

// usageKeys are the keys of the usage rows of a bucket and its owner.
type usageKeys struct {
	of              *metapb.BucketRow
	bucket, account string
}

// usageKeysOf returns the usage keys for b. It caches those of the last bucket, because most
// changes of a command are in the same bucket.
func (t *txn) usageKeysOf(b *metapb.BucketRow) *usageKeys {
	if t.usageKeys.of != b {
		t.usageKeys = usageKeys{b, bucketUsageKey(b.Id), accountUsageKey(b.Owner)}
	}
	return &t.usageKeys
}

// usage returns the transaction's own copy of a UsageRow, which the caller may modify. If the row
// does not exist, usage creates it if create is set, and otherwise returns nil.
func (t *txn) usage(key string, create bool) (*metapb.UsageRow, error) {
	for i := range t.usages {
		if c := &t.usages[i]; c.key == key {
			if c.row == nil && create {
				c.row = new(metapb.UsageRow)
			}
			return c.row, nil
		}
	}
	old, cached := t.m.usages.rows[key]
	if !cached {
		row := new(metapb.UsageRow)
		found, err := load(t.b, []byte(key), row)
		if err != nil {
			return nil, err
		}
		if found {
			old = row
		}
		t.m.usages.rows[key] = old
	}
	c := usageChange{key: key, old: old}
	if old != nil {
		c.row = proto.CloneOf(old)
	} else if create {
		c.row = new(metapb.UsageRow)
	}
	if c.row != nil {
		t.usages = append(t.usages, c)
	}
	return c.row, nil
}

// countVersionUsage adds a version to the usage of its bucket and account (by = 1), or subtracts it
// (by = -1). It skips a version that countUsage has not reached yet.
func (t *txn) countVersionUsage(b *metapb.BucketRow, key string, o *metapb.ObjectRow, by int64) error {
	if o.DeleteMarker {
		return nil
	}
	u, err := t.usage(t.usageKeysOf(b).bucket, false)
	if err != nil || u == nil {
		return err
	}
	if !isCounted(u, key, o) {
		if by < 0 {
			t.noteUncounted(o)
		}
		return nil
	}
	return t.addUsage(b, u, by, by*int64(o.Size), 0)
}

// noteUncounted records an existing version that the usage totals did not include, and that this
// command removes or adds to them. checkQuota must not take that for growth.
func (t *txn) noteUncounted(o *metapb.ObjectRow) {
	t.uncounted.objects++
	t.uncounted.bytes += o.Size
}

// isCounted reports whether the usage totals u of a bucket include a current version. While
// countUsage is in progress, they include only new versions and the keys that it has passed.
func isCounted(u *metapb.UsageRow, key string, o *metapb.ObjectRow) bool {
	return len(u.Since) == 0 || bytes.Compare(object.StoredAt(o), u.Since) > 0 || key <= u.Counted
}

// addUsage adds to the usage totals u of a bucket, and to those of its account.
func (t *txn) addUsage(b *metapb.BucketRow, u *metapb.UsageRow, objects, bytes, uploads int64) error {
	a, err := t.usage(t.usageKeysOf(b).account, true)
	if err != nil {
		return err
	}
	for _, r := range []*metapb.UsageRow{u, a} {
		r.Objects = uint64(int64(r.Objects) + objects)
		r.Bytes = uint64(int64(r.Bytes) + bytes)
		r.UploadBytes = uint64(int64(r.UploadBytes) + uploads)
	}
	return nil
}

// countPartBytes adds by, which may be negative, to the bytes of a bucket's open uploads. It does
// nothing if b is nil or the bucket has no UsageRow.
func (t *txn) countPartBytes(b *metapb.BucketRow, by int64) error {
	if b == nil || by == 0 {
		return nil
	}
	u, err := t.usage(bucketUsageKey(b.Id), false)
	if err != nil || u == nil {
		return err
	}
	return t.addUsage(b, u, 0, 0, by)
}

// endUsage subtracts a deleted bucket from the totals of its account, and removes its UsageRow.
func (t *txn) endUsage(b *metapb.BucketRow) error {
	key := bucketUsageKey(b.Id)
	u, err := t.usage(key, false)
	if err != nil || u == nil {
		return err
	}
	if err := t.addUsage(b, u, -int64(u.Objects), -int64(u.Bytes), -int64(u.UploadBytes)); err != nil {
		return err
	}
	if err := t.sumSnapshots(b, u, -int64(u.SnapshotBytes)); err != nil {
		return err
	}
	return t.dropUsage(key)
}

// dropUsage removes the UsageRow with the given key.
func (t *txn) dropUsage(key string) error {
	if _, err := t.usage(key, false); err != nil {
		return err
	}
	for i := range t.usages {
		if t.usages[i].key == key {
			t.usages[i].row = nil
		}
	}
	return nil
}

// absorbUsages copies the UsageRows that a committed transaction changed into the cache.
func (m *Machine) absorbUsages(t *txn) {
	for _, c := range t.usages {
		bothExist := c.row != nil && c.old != nil
		if c.row == c.old || (bothExist && proto.Equal(c.row, c.old)) {
			continue
		}
		m.usages.rows[c.key] = c.row
		m.usages.dirty[c.key] = true
	}
}

// writeUsages writes the changed UsageRows to b at the end of a log entry.
func (m *Machine) writeUsages(b *kv.Batch) error {
	for key := range m.usages.dirty {
		var err error
		if row := m.usages.rows[key]; row != nil {
			err = setRow(b, []byte(key), row)
		} else {
			err = b.Delete([]byte(key))
		}
		if err != nil {
			return err
		}
	}
	clear(m.usages.dirty)
	if len(m.usages.rows) > usagesCachedMax {
		clear(m.usages.rows)
	}
	return nil
}

// startCount returns the UsageRow of a bucket. If the bucket has none, it creates one that is
// marked as still being counted.
func (t *txn) startCount(b *metapb.BucketRow) (*metapb.UsageRow, error) {
	key := bucketUsageKey(b.Id)
	u, err := t.usage(key, false)
	if err != nil || u != nil {
		return u, err
	}
	if u, err = t.usage(key, true); err == nil {
		u.Since = t.version()
	}
	return u, err
}

// countUsage adds the next page of a bucket's existing objects, in key order, to its usage totals.
func (t *txn) countUsage(op *metapb.CountUsage, res *metapb.Result) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	b, err := t.bucketNamed(op.Bucket)
	if err != nil || b == nil || !bytes.Equal(b.Id, op.Id) {
		return err // nil if the bucket was deleted
	}
	u, err := t.startCount(b)
	if err != nil {
		return err
	}
	res.Value = &metapb.Result_Usage{Usage: u}
	if len(u.Since) == 0 {
		return nil
	}
	table := objectKey(b.Id, "")
	lower := table
	if u.Counted != "" {
		lower = append(objectKey(b.Id, u.Counted), 0)
	}
	left, last := int(clampLimit(op.Limit, queueLimitDefault, listLimitMax)), ""
	var objects, size int64
	err = scan(t.b, lower, prefixEnd(table), func(k, v []byte) (bool, error) {
		if left--; left < 0 {
			return false, nil
		}
		o := new(metapb.ObjectRow)
		if err := decodeRow(v, o); err != nil {
			return false, err
		}
		last = string(k[len(table):])
		if bytes.Compare(object.StoredAt(o), u.Since) <= 0 {
			objects, size = objects+1, size+int64(o.Size)
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	u.Counted = last
	if left >= 0 { // the scan reached the last key
		u.Counted, u.Since = "", nil
	}
	return t.addUsage(b, u, objects, size, 0)
}

// usage returns the usage of a page of buckets, and that of the account if q names one.
func (v *view) usage(q *metapb.UsageQuery) (*metapb.UsageAnswer, error) {
	l, err := v.listBuckets(&metapb.ListBucketsQuery{Owner: q.Account, Prefix: q.Prefix, After: q.After, Limit: q.Limit})
	if err != nil {
		return nil, err
	}
	a := &metapb.UsageAnswer{Truncated: l.Truncated}
	row := func(key string) (*metapb.UsageRow, error) {
		u := new(metapb.UsageRow)
		found, err := load(v.s, []byte(key), u)
		if err != nil || !found {
			return nil, err
		}
		return u, nil
	}
	for _, b := range l.Buckets {
		u, err := row(bucketUsageKey(b.Id))
		if err != nil {
			return nil, err
		}
		a.Buckets = append(a.Buckets, &metapb.BucketUsage{Bucket: b, Usage: u})
	}
	if q.Account != "" {
		a.Account, err = row(accountUsageKey(q.Account))
	}
	return a, err
}
