package meta

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// From levelSettings on, the history of a bucket includes its configuration. A setting that
// is replaced is stored as a PastSettingRow. The setting as of a moment is therefore in its first
// such row from that moment on, or else it is the current setting. These rows are trimmed together
// with the PastRows. They count as kept metadata, but not as objects.

func pastSettingKey(bucket []byte, name string, stamp []byte) []byte {
	return append(appendEscaped(tableKey(tablePastSettings, bucket), name), stamp...)
}

func pastSettingBytes(name string, valueBytes int) int64 {
	return int64(pastRowBytes + 2*len(name) + valueBytes)
}

// rowSetting returns the named setting if it is stored in the BucketRow itself, or else nil.
func rowSetting(b *metapb.BucketRow, name string) *metapb.Setting {
	switch name {
	case object.SettingVersioning:
		return &metapb.Setting{Name: name, Versioning: b.Versioning}
	case object.SettingObjectLock:
		return &metapb.Setting{Name: name, ObjectLock: b.ObjectLock, Lock: b.Lock}
	case object.SettingStorage:
		return &metapb.Setting{Name: name, Storage: b.Storage}
	case object.SettingSoftDelete:
		return &metapb.Setting{Name: name, KeepS: b.KeepS}
	case object.SettingSlashes:
		return &metapb.Setting{Name: name, DropsSlashes: b.DropsSlashes}
	}
	return nil
}

func quotaSetting(u *metapb.UsageRow) *metapb.Setting {
	return &metapb.Setting{Name: object.SettingQuota, QuotaBytes: u.GetQuotaBytes(), QuotaObjects: u.GetQuotaObjects()}
}

// hasSecrets reports whether the named document contains credentials for another store. The history
// keeps only a digest of such a document, because a rotation of the key ring would not re-encrypt a
// copy.
func hasSecrets(name string) bool {
	return name == object.RemotesDocument || name == object.OriginDocument
}

func documentSetting(name string, document []byte, bound []*metapb.Pair, expires bool) *metapb.Setting {
	if hasSecrets(name) && len(document) > 0 {
		sum := sha256.Sum256(document)
		document = sum[:]
	}
	return &metapb.Setting{Name: name, Document: document, Bound: bound, Expires: expires && name == ExpiresName}
}

func storedDocument(r getter, b *metapb.BucketRow, name string) (*metapb.Setting, error) {
	row := new(metapb.ConfigRow)
	_, err := load(r, configKey(b.Id, name), row)
	return documentSetting(name, row.Document, row.Bound, b.Expires), err
}

func (t *txn) keepsSettings(b *metapb.BucketRow) bool {
	return t.follows(keepsSettings) && t.keepsHistory(b)
}

// keepSetting adds a replaced setting to the bucket's history, unless it equals the new setting
// now.
func (t *txn) keepSetting(b *metapb.BucketRow, row *metapb.PastSettingRow, now *metapb.Setting) error {
	if !t.keepsSettings(b) || proto.Equal(row.Was, now) {
		return nil
	}
	u, err := t.usage(keptUsageKey(b.Id), true)
	if err != nil {
		return err
	}
	if err := t.changeHistory(b, func(*metapb.HistoryRow) {}); err != nil {
		return err
	}
	at := t.currentMoment().Stamp
	row.By, row.TimeMs = t.by, t.now()
	t.historyChanged = true
	t.put(orderKey(b.Id, at, pastSetting, now.Name), []byte{})
	t.noteWriter(b)
	used := len(t.arena)
	err = t.store(pastSettingKey(b.Id, now.Name, at), row)
	t.sumKept(u, 0, 0, pastSettingBytes(now.Name, len(t.arena)-used))
	return err
}

// storeSetting stores the bucket row b, in which the named setting has changed, and adds the
// setting's value in old to the history.
func (t *txn) storeSetting(old, b *metapb.BucketRow, name string) error {
	past := &metapb.PastSettingRow{Was: rowSetting(old, name)}
	if err := t.keepSetting(old, past, rowSetting(b, name)); err != nil {
		return err
	}
	return t.storeBucket(b)
}

// keepDocument adds the document that op is about to replace to the bucket's history, together with
// the names of its workers.
func (t *txn) keepDocument(b *metapb.BucketRow, op *metapb.SetBucketConfig) (err error) {
	if !t.keepsSettings(b) {
		return nil
	}
	row := new(metapb.PastSettingRow)
	if row.Was, err = storedDocument(t, b, op.Name); err != nil {
		return err
	}
	if op.Workers != nil {
		all, err := workersOf(t.b, b.Id)
		if err != nil {
			return err
		}
		row.Workers = &metapb.WorkerSet{Kind: op.Workers.Kind}
		for _, w := range all {
			if name, ok := strings.CutPrefix(w.Name, op.Workers.Kind+"/"); ok {
				row.Workers.Names = append(row.Workers.Names, name)
			}
		}
	}
	return t.keepSetting(b, row, documentSetting(op.Name, op.Document, op.Bound, op.Expires))
}

// trimSetting drops the PastSettingRow with the given orderKey, or marks it as spared if a snapshot
// needs it. It returns the time of the change and the size of the row.
func (t *txn) trimSetting(b *metapb.BucketRow, order []byte, snapshots []*metapb.SnapshotRow) (int64, int, error) {
	at, _, name := splitOrderKey(order[1+bucketIDLen:])
	row, rowKey := new(metapb.PastSettingRow), pastSettingKey(b.Id, name, at)
	value, found, err := t.peek(rowKey)
	if err != nil || !found {
		return 0, 0, cmp.Or(err, invariantError("the history of the setting %q lacks its row of %x", name, at))
	}
	size := len(value)
	if err := decodeRow(value, row); err != nil {
		return 0, 0, err
	}
	if !row.Spared {
		u, err := t.usage(keptUsageKey(b.Id), true)
		if err != nil {
			return 0, 0, err
		}
		t.sumKept(u, 0, 0, -pastSettingBytes(name, size))
	}
	row.Spared, err = t.settingInSnapshot(b, name, at, snapshots)
	if err != nil {
		return row.TimeMs, size, err
	}
	if row.Spared {
		return row.TimeMs, size, t.store(rowKey, row)
	}
	t.remove(rowKey)
	t.remove(order)
	return row.TimeMs, size, nil
}

// settingInSnapshot reports whether a snapshot shows the setting that was replaced at the stamp at.
// That is so if this was the setting's first change since the last snapshot before at. snapshots
// must be sorted oldest first.
func (t *txn) settingInSnapshot(b *metapb.BucketRow, name string, at []byte, snapshots []*metapb.SnapshotRow) (first bool, err error) {
	for _, s := range slices.Backward(snapshots) {
		if stampBefore(at, s.At.Stamp) {
			continue
		}
		err = scan(t.b, pastSettingKey(b.Id, name, s.At.Stamp), prefixEnd(pastSettingKey(b.Id, name, nil)), func(k, _ []byte) (bool, error) {
			first = bytes.HasSuffix(k, at)
			return false, nil
		})
		break
	}
	return first, err
}

// eachPastSetting calls f for each setting of a bucket that has history rows at or after the stamp
// from. f gets the setting's name, an iterator at the first such row, and the key prefix of the
// setting's rows.
func eachPastSetting(r kv.Reader, bucket, from []byte, f func(name string, it *kv.Iter, prefix []byte) error) (err error) {
	table := tableKey(tablePastSettings, bucket)
	it, err := r.Iter(table, prefixEnd(table))
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, it.Err(), it.Close()) }()
	for next := table; it.SeekGE(next); {
		name, _, err := cutEscaped(it.Key()[len(table):])
		if err != nil {
			return err
		}
		prefix := pastSettingKey(bucket, name, nil)
		if it.SeekGE(slices.Concat(prefix, from)) && bytes.HasPrefix(it.Key(), prefix) {
			if err := f(name, it, prefix); err != nil {
				return err
			}
		}
		next = prefixEnd(prefix)
	}
	return nil
}

func pastSettingAt(it *kv.Iter) (*metapb.PastSettingRow, error) {
	row := new(metapb.PastSettingRow)
	value, err := it.Value()
	if err != nil {
		return row, err
	}
	return row, decodeRow(value, row)
}

// settingsKnown reports whether the history has all changes of a bucket's configuration since a
// moment. That is so if the store's format level already recorded settings then, or if the bucket's
// revision shows that there was no change.
func (p historyReader) settingsKnown(b *metapb.BucketRow, at *metapb.Moment) (known bool, err error) {
	since, from := p.c.SettingsSince, at.Stamp
	recorded := stampBefore(since.GetStamp(), from)
	if at.TimeMs != 0 {
		// The stamp of a moment that was given as a time is that of the next recorded change. Unrecorded
		// changes may lie before that stamp, so use the previous row of tableTimes.
		recorded = since.GetTimeMs() < at.TimeMs
		_, from, err = timeBefore(p.r, timeKey(at.TimeMs))
	}
	if recorded || stampBefore(since.GetStamp(), createdAt(b)) {
		return true, err
	}
	revised := stamp(b.Revision, 0, 0)
	return !stampBefore(createdAt(b), revised) || stampBefore(revised, from), err
}

// pastConfig returns the configuration that the bucket behind an alias had at the alias's moment.
// It omits documents with secrets.
func (v *view) pastConfig(b *metapb.BucketRow) (*metapb.GetConfigAnswer, error) {
	p, err := v.history()
	if err != nil || b.NotKept != "" {
		return nil, cmp.Or(err, refuse(errs.NoSuchBucket, "%s", b.NotKept))
	}
	if known, err := p.settingsKnown(b, b.At); err != nil || !known {
		return nil, cmp.Or(err, refuse(errs.NoSuchBucket, "the configuration of bucket %q may have changed since that moment, "+
			"and is only kept from format level %d on", b.Name, levelSettings))
	}
	documents := map[string]*metapb.Document{}
	err = scanConfig(v.s, b.Id, func(name string, row *metapb.ConfigRow) {
		documents[name] = &metapb.Document{Name: name, Document: row.Document, Bound: row.Bound}
	})
	if err != nil {
		return nil, err
	}
	// Each setting that has changed since the moment takes its value from the history.
	err = eachPastSetting(v.s, b.Id, b.At.Stamp, func(name string, it *kv.Iter, _ []byte) error {
		row, err := pastSettingAt(it)
		if err != nil {
			return err
		}
		switch was := row.GetWas(); name {
		case object.SettingVersioning:
			b.Versioning = was.GetVersioning()
		case object.SettingObjectLock:
			b.ObjectLock, b.Lock = was.GetObjectLock(), was.GetLock()
		default:
			documents[name] = &metapb.Document{Name: name, Document: was.GetDocument(), Bound: was.GetBound()}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	a := &metapb.GetConfigAnswer{Bucket: b, Past: true}
	for _, name := range slices.Sorted(maps.Keys(documents)) {
		if d := documents[name]; len(d.Document) > 0 && !hasSecrets(name) {
			a.Documents = append(a.Documents, d)
		}
	}
	return a, nil
}
