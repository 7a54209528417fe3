package meta

import (
	"bytes"
	"slices"

	"minikv/proto/metapb"
)

// A bucket that has a soft delete period or a snapshot keeps a history. When an object stops being
// the current object of its key, it is stored as a PastRow under the stamp of that change. Creating
// a key writes no PastRow, because the object's own row records since when it is current.
//
// The object of a key as of a moment is therefore in the key's first PastRow from that moment on,
// or else it is the current object. In both cases, the object must have become current before the
// moment.

// The kinds of history rows.
const (
	pastCurrent = 0 // an object that was current until the row's stamp
	pastVersion = 1 // a version or delete marker that was removed by its ID
	pastSetting = 2 // a PastSettingRow; used only in tablePastOrder
)

// commandLen is the length of the prefix that the stamps of all operations of one command share.
const commandLen = 10

// pastRowBytes estimates the overhead of a PastRow and its entry in tablePastOrder, in addition to
// the object's key and the row's value.
const pastRowBytes = 64

func pastPrefix(bucket []byte, key string) []byte {
	return appendEscaped(namedKey(tablePast, bucket, ""), key)
}

func pastKey(bucket []byte, key string, kind byte, stamp []byte) []byte {
	return append(append(pastPrefix(bucket, key), kind), stamp...)
}

// orderKey returns the key of a history row's entry in tablePastOrder, which sorts the rows of a
// bucket oldest first for trimming.
func orderKey(bucket, stamp []byte, kind byte, key string) []byte {
	k := make([]byte, 0, 2+len(bucket)+len(stamp)+len(key))
	return append(append(append(append(append(k, tablePastOrder), bucket...), stamp...), kind), key...)
}

// splitOrderKey splits the part of an orderKey that follows the bucket ID.
func splitOrderKey(place []byte) (stamp []byte, kind byte, key string) {
	return place[:versionLen], place[versionLen], string(place[versionLen+1:])
}

func historyKey(bucket []byte) []byte            { return tableKey(tableHistories, bucket) }
func sharedKey(version []byte) []byte            { return tableKey(tableShared, version) }
func snapshotKey(bucket []byte, n string) []byte { return namedKey(tableSnapshots, bucket, n) }
func keptUsageKey(id []byte) string              { return string([]byte{tableUsage, 'h'}) + string(id) }

// periodOf returns the soft delete period of a bucket in seconds. It is 0 for a bucket with an
// origin, because the objects at the origin have no history.
func periodOf(c *metapb.ClusterRow, b *metapb.BucketRow) uint32 {
	switch {
	case b.Origin != 0:
		return 0
	case b.KeepS != nil:
		return *b.KeepS
	}
	return c.KeepS
}

func keepsHistory(c *metapb.ClusterRow, b *metapb.BucketRow) bool {
	return b.Snapshots > 0 || periodOf(c, b) > 0
}

func (t *txn) keepsHistory(b *metapb.BucketRow) bool { return keepsHistory(t.m.cluster, b) }

// sinceOf returns the stamp at which a row became the current object of its key.
func sinceOf(o *metapb.ObjectRow) []byte {
	if len(o.Since) > 0 {
		return o.Since
	}
	return o.Version
}

func stampBefore(a, b []byte) bool { return bytes.Compare(a, b) < 0 }

// markCurrent records in row who made it the current object, or modified it as such, and when. It
// does nothing if the bucket keeps no history.
func (t *txn) markCurrent(b *metapb.BucketRow, row *metapb.ObjectRow) {
	if !t.keepsHistory(b) {
		return
	}
	t.historyChanged = true
	row.By = t.by
	row.AfterPurge = false
	row.Since = nil
	if now := t.version(); !bytes.Equal(row.Version, now) {
		row.Since = now
	}
}

// canPushOutHistory reports whether the command's writes count toward trimming histories for space.
// That is so while any history is not empty, except for restores, which need no new space.
func (t *txn) canPushOutHistory() bool {
	keptMetadata := t.follows(countsKeptMetadata) && t.m.stats.KeptMetadataBytes > 0
	kept := t.m.stats.KeptRows > 0 || keptMetadata
	return kept && t.c.GetPutBack() == nil && t.c.GetStartRestore() == nil
}

// countWritten adds to the stored totals of the bytes that clients have written. A leader of
// release 599c349 trims histories by these totals.
func (t *txn) countWritten(volumeBytes, metadataBytes int) {
	if t.canPushOutHistory() {
		t.stats.writtenBytes += int64(volumeBytes)
		t.stats.writtenMetadataBytes += int64(metadataBytes)
	}
}

// rowBytesWritten returns the metadata bytes that countWritten counts for a new object, which is
// about the size of its future PastRow.
func rowBytesWritten(key string, o *metapb.ObjectRow) int {
	n := pastRowBytes + rowBytesGuess + 2*len(key)
	if o.Inline {
		n += int(o.Size)
	}
	return n
}

// needsPast reports whether a row that is replaced or removed must be added to the history. An
// object that became current in this same command is not, because no moment lies within a command.
func (t *txn) needsPast(b *metapb.BucketRow, kind byte, was *metapb.ObjectRow) bool {
	return was != nil && t.keepsHistory(b) && (kind == pastVersion || !bytes.HasPrefix(sinceOf(was), t.version()[:commandLen]))
}

// addToHistory stores was as a PastRow with its own reference to the data, if needsPast requires
// that. last is true if the version is removed permanently. Call it after the last point at which
// the operation can be refused, and before was is modified or dropped.
func (t *txn) addToHistory(b *metapb.BucketRow, key string, kind byte, was *metapb.ObjectRow, last bool) error {
	if !t.needsPast(b, kind, was) {
		return nil
	}
	return t.storePast(b, key, kind, was, noRef, last)
}

// retire is like discard, but for the current object of a key. If the history keeps the object, the
// PastRow takes over its reference to the data.
func (t *txn) retire(b *metapb.BucketRow, key string, l removalPermit) error {
	if !t.needsPast(b, pastCurrent, l.row) {
		return t.discard(b, key, l)
	}
	if err := t.countObject(b, key, l.row, -1); err != nil {
		return err
	}
	t.unqueue(l.row)
	return t.storePast(b, key, pastCurrent, l.row, liveRef, true)
}

// storePast adds a PastRow to the history. from is the reference to the data that the row takes
// over, or noRef if the row adds one.
func (t *txn) storePast(b *metapb.BucketRow, key string, kind byte, was *metapb.ObjectRow, from ref, last bool) error {
	u, err := t.usage(keptUsageKey(b.Id), true)
	if err != nil {
		return err
	}
	if u.KeptRows == 0 {
		if err := t.changeHistory(b, func(*metapb.HistoryRow) {}); err != nil {
			return err
		}
	}
	now, row := t.version(), &metapb.PastRow{Was: was, By: t.by, TimeMs: t.now(), Last: last}
	if t.follows(usesHolds) && !(last && neverShared(b, was)) {
		row.Held, row.Last = true, false
	}
	t.put(orderKey(b.Id, now, kind, key), []byte{})
	t.historyChanged = true
	return t.putPast(b, key, pastKey(b.Id, key, kind, now), row, from)
}

// neverShared reports whether a removed object has inline bytes that no other row references or
// ever will, since copies and restores duplicate inline bytes. Its PastRow needs no hold, which
// saves a row for each overwrite of a small object.
func neverShared(b *metapb.BucketRow, o *metapb.ObjectRow) bool {
	return o.Inline && b.Versioning == metapb.Versioning_UNVERSIONED && len(o.Since) == 0 && len(o.InlineOf) == 0
}

// putPast stores a PastRow, adds it to the usage totals, and replaces the reference from with the
// row's own. The row must not be counted in the totals yet.
func (t *txn) putPast(b *metapb.BucketRow, key string, rowKey []byte, row *metapb.PastRow, from ref) error {
	used := len(t.arena)
	if err := t.store(rowKey, row); err != nil {
		return err
	}
	if err := t.countPast(b, key, row, len(t.arena)-used, 1); err != nil {
		return err
	}
	return t.changeReference(row.Was, from, pastRef(b.Id, row))
}

// countPast adds a PastRow, whose encoded size is valueBytes, to the usage totals (by = 1) or
// subtracts it (by = -1). If the row has a hold, its data is left out here, and is counted when the
// holds change.
func (t *txn) countPast(b *metapb.BucketRow, key string, row *metapb.PastRow, valueBytes int, by int64) error {
	switch {
	case row.Spared && row.Held:
		return nil
	case row.Spared:
		return t.countSpared(b, by*int64(row.Was.Size))
	}
	u, err := t.usage(keptUsageKey(b.Id), true)
	if err != nil {
		return err
	}
	size := Space{Metadata: uint64(pastRowBytes + 2*len(key) + valueBytes)}
	if row.Last {
		size.add(row.Was.Size, row.Was.Inline)
	}
	t.sumKept(u, by, by*int64(size.Volumes), by*int64(size.Metadata))
	return nil
}

// sumKept adds to the usage totals of a bucket's history, and to those of the whole store.
func (t *txn) sumKept(u *metapb.UsageRow, rows, onVolumes, inMetadata int64) {
	u.KeptRows = uint64(int64(u.KeptRows) + rows)
	u.KeptBytes = uint64(int64(u.KeptBytes) + onVolumes)
	u.KeptMetadataBytes = uint64(int64(u.KeptMetadataBytes) + inMetadata)
	t.stats.keptRows += rows
	t.stats.keptBytes += onVolumes
	t.stats.keptMetadataBytes += inMetadata
}

// changeHistory changes the HistoryRow of a bucket, which it creates if necessary.
func (t *txn) changeHistory(b *metapb.BucketRow, change func(*metapb.HistoryRow)) error {
	h := &metapb.HistoryRow{Name: b.Name}
	if _, err := t.load(historyKey(b.Id), h); err != nil {
		return err
	}
	change(h)
	return t.store(historyKey(b.Id), h)
}

// currentMoment returns the moment just before this command, with the command's time.
func (t *txn) currentMoment() *metapb.Moment {
	return &metapb.Moment{Stamp: stamp(t.index, t.number, 0), TimeMs: t.now()}
}

// latestMoment returns a moment with the highest stamp and the highest time of the given moments.
func latestMoment(moments ...*metapb.Moment) *metapb.Moment {
	out := new(metapb.Moment)
	for _, m := range moments {
		out.Stamp = slices.MaxFunc([][]byte{out.Stamp, m.GetStamp()}, bytes.Compare)
		out.TimeMs = max(out.TimeMs, m.GetTimeMs())
	}
	return out
}

// floorOf returns the floor of a bucket's history: the oldest moment from which the history is
// complete.
func floorOf(c *metapb.ClusterRow, b *metapb.BucketRow, h *metapb.HistoryRow) *metapb.Moment {
	if b.KeepS != nil {
		return latestMoment(h.Floor, c.HistoryFloor)
	}
	return latestMoment(h.Floor, c.HistoryFloor, c.KeepSince)
}
