package meta

import (
	"bytes"
	"cmp"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// What buckets hold is counted by the command that publishes it. Buckets that were there before are
// counted step by step (countUsage), and are exact from the end of that on.

// usagesCachedMax bounds the cached rows.
const usagesCachedMax = 4096

// usageCache are the cached rows, by key. nil: there is no such row.
type usageCache struct {
	rows  map[string]*metapb.UsageRow
	dirty map[string]bool // to be written at the end of the entry
}

// usageChange is a row as a transaction leaves it.
type usageChange struct {
	key      string
	row, old *metapb.UsageRow // nil: none
}

func bucketUsageKey(id []byte) string       { return string([]byte{tableUsage, 'b'}) + string(id) }
func accountUsageKey(account string) string { return string([]byte{tableUsage, 'a'}) + account }

// usageKeys are the keys of the usage rows of a bucket and its owner.
type usageKeys struct {
	of              *metapb.BucketRow
	bucket, account string
}

// usageKeysOf keeps the keys of the last bucket, which most changes have in common.
func (t *txn) usageKeysOf(b *metapb.BucketRow) *usageKeys {
	if t.usageKeys.of != b {
		t.usageKeys = usageKeys{b, bucketUsageKey(b.Id), accountUsageKey(b.Owner)}
	}
	return &t.usageKeys
}

// usage is a row that may be changed, as this transaction leaves it. nil: there is none,
// and create is false.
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

// countVersionUsage says that a version of a key comes (by: 1) or goes (-1).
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

// noteUncounted says that a version was there, though not in the sums, and leaves or gets into
// them: it is no reason to refuse the command.
func (t *txn) noteUncounted(o *metapb.ObjectRow) {
	t.uncounted.objects++
	t.uncounted.bytes += o.Size
}

// isCounted says whether a version is in the sums of its bucket.
func isCounted(u *metapb.UsageRow, key string, o *metapb.ObjectRow) bool {
	return len(u.Since) == 0 || bytes.Compare(object.StoredAt(o), u.Since) > 0 || key <= u.Counted
}

// addUsage changes those of a bucket and of its account.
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

// countPartBytes says that the parts of an upload have more bytes, or fewer. nil: nobody counts
// them, or the bucket is gone.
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

// countsNewBuckets says that buckets that are made now are counted from their beginning. All
// programs that apply the entry know that: one that does not can't have opened the store.
func (t *txn) countsNewBuckets() bool { return t.m.cluster.Level >= object.LevelIdentity }

// endUsage takes a bucket out of the sums of its account.
func (t *txn) endUsage(b *metapb.BucketRow) error {
	key := bucketUsageKey(b.Id)
	u, err := t.usage(key, false)
	if err != nil || u == nil {
		return err
	}
	if err := t.addUsage(b, u, -int64(u.Objects), -int64(u.Bytes), -int64(u.UploadBytes)); err != nil {
		return err
	}
	return cmp.Or(t.sumSnapshots(b, u, -int64(u.SnapshotBytes)), t.dropUsage(key))
}

// dropUsage removes a row.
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

// absorbUsages takes over what a committed transaction changed.
func (m *Machine) absorbUsages(t *txn) {
	for _, c := range t.usages {
		if c.row == c.old || c.row != nil && c.old != nil && proto.Equal(c.row, c.old) {
			continue
		}
		m.usages.rows[c.key] = c.row
		m.usages.dirty[c.key] = true
	}
}

// writeUsages is for the end of an entry.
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

// startCount begins the count of a bucket that has none. It gives the bucket's row.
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

// countUsage counts some more objects of a bucket, in the order of their keys.
func (t *txn) countUsage(op *metapb.CountUsage, res *metapb.Result) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	b, err := t.bucketNamed(op.Bucket)
	if err != nil || b == nil || !bytes.Equal(b.Id, op.Id) {
		return err // it is gone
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
	if left >= 0 { // that was all
		u.Counted, u.Since = "", nil
	}
	return t.addUsage(b, u, objects, size, 0)
}

// usage reads what buckets and an account hold.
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
