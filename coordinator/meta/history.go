package meta

import (
	"bytes"
	"slices"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A bucket that has a soft delete period or a snapshot keeps a history. Whatever stops being the
// current object of a key becomes a PastRow, under the stamp of that change. A new key writes no
// such row: its own says since when it is there. So a key as of a moment is its first PastRow from
// that moment on, or else its current object, provided that this was there before the moment.

// The kinds of PastRows.
const (
	pastCurrent = 0 // the current object of the key until the stamp
	pastVersion = 1 // a version or delete marker that was removed by its id
	pastSetting = 2 // only in the order of trimming: a PastSettingRow
)

// commandLen is the part of a stamp that the operations of one command share.
const commandLen = 10

// pastRowBytes estimates what a PastRow and its place in the order take beside their key and value.
const pastRowBytes = 64

func pastPrefix(bucket []byte, key string) []byte {
	return appendEscaped(namedKey(tablePast, bucket, ""), key)
}

func pastKey(bucket []byte, key string, kind byte, stamp []byte) []byte {
	return append(append(pastPrefix(bucket, key), kind), stamp...)
}

func orderKey(bucket, stamp []byte, kind byte, key string) []byte {
	k := make([]byte, 0, 2+len(bucket)+len(stamp)+len(key))
	return append(append(append(append(append(k, tablePastOrder), bucket...), stamp...), kind), key...)
}

// splitOrderKey splits what follows the bucket in an orderKey.
func splitOrderKey(place []byte) (stamp []byte, kind byte, key string) {
	return place[:versionLen], place[versionLen], string(place[versionLen+1:])
}

func historyKey(bucket []byte) []byte            { return tableKey(tableHistories, bucket) }
func sharedKey(version []byte) []byte            { return tableKey(tableShared, version) }
func snapshotKey(bucket []byte, n string) []byte { return namedKey(tableSnapshots, bucket, n) }
func keptUsageKey(id []byte) string              { return string([]byte{tableUsage, 'h'}) + string(id) }

// periodOf returns the soft delete period of a bucket in seconds. One with an origin has none: the
// objects there have no history.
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

// sinceOf returns the stamp from which on a row was the current object.
func sinceOf(o *metapb.ObjectRow) []byte {
	if len(o.Since) > 0 {
		return o.Since
	}
	return o.Version
}

func stampBefore(a, b []byte) bool { return bytes.Compare(a, b) < 0 }

// markCurrent notes in a row that this operation makes it the current object, or changes it there.
func (t *txn) markCurrent(b *metapb.BucketRow, row *metapb.ObjectRow) {
	if !t.keepsHistory(b) {
		return
	}
	t.historyChanged, row.By, row.Since, row.AfterPurge = true, t.by, nil, false
	if now := t.version(); !bytes.Equal(row.Version, now) {
		row.Since = now
	}
}

// canPushOutHistory reports whether what the command writes could push something out of a history.
// Restores take no new room.
func (t *txn) canPushOutHistory() bool {
	kept := t.m.stats.KeptRows > 0 || t.m.cluster.Level >= object.LevelSettings && t.m.stats.KeptMetadataBytes > 0
	return kept && t.c.GetPutBack() == nil && t.c.GetStartRestore() == nil
}

// countWritten adds to the stored sums of what clients have written. Leaders of release 599c349
// trim by them.
func (t *txn) countWritten(volumeBytes, metadataBytes int) {
	if t.canPushOutHistory() {
		t.stats.writtenBytes += int64(volumeBytes)
		t.stats.writtenMetadataBytes += int64(metadataBytes)
	}
}

// rowBytesWritten is what wrote counts for the row of an object: about what its PastRow will take.
func rowBytesWritten(key string, o *metapb.ObjectRow) int {
	n := pastRowBytes + rowBytesGuess + 2*len(key)
	if o.Inline {
		n += int(o.Size)
	}
	return n
}

// needsPast reports whether a row that goes must be kept. No moment lies within a command.
func (t *txn) needsPast(b *metapb.BucketRow, kind byte, was *metapb.ObjectRow) bool {
	return was != nil && t.keepsHistory(b) && (kind == pastVersion || !bytes.HasPrefix(sinceOf(was), t.version()[:commandLen]))
}

// addToHistory gives a row to the history, with a reference of its own to the bytes. last says that
// the version goes for good. Call it after the last refusal, and before the row is edited or
// dropped.
func (t *txn) addToHistory(b *metapb.BucketRow, key string, kind byte, was *metapb.ObjectRow, last bool) error {
	if !t.needsPast(b, kind, was) {
		return nil
	}
	return t.storePast(b, key, kind, was, noRef, last)
}

// retire is discard for the current object of a key. The history takes over its reference.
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

// storePast adds a row to the history. from is the reference that it takes over, or noRef.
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
	if t.usesHolds() && !(last && neverShared(b, was)) {
		row.Held, row.Last = true, false
	}
	t.put(orderKey(b.Id, now, kind, key), []byte{})
	t.historyChanged = true
	return t.putPast(b, key, pastKey(b.Id, key, kind, now), row, from)
}

// neverShared reports whether an object that goes has inline bytes that no other row has or will
// have: copies and restores duplicate them. It needs no hold, which saves small overwrites a row.
func neverShared(b *metapb.BucketRow, o *metapb.ObjectRow) bool {
	return o.Inline && b.Versioning == metapb.Versioning_UNVERSIONED && len(o.Since) == 0 && len(o.InlineOf) == 0
}

// putPast stores a PastRow that is in no sums, counts it, and gives it its reference.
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

// countPast adds a PastRow with a value of that size to the sums (1), or takes it out (-1). That
// includes its data only if it has no hold.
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

// sumKept changes the sums of a bucket's history, and those of the store.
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

// currentMoment returns the moment before this command. Its time is the first that means no earlier
// one.
func (t *txn) currentMoment() *metapb.Moment {
	return &metapb.Moment{Stamp: stamp(t.index, t.number, 0), TimeMs: t.now()}
}

// latestMoment returns a moment that is not before any of the given ones, by stamp and by time.
func latestMoment(moments ...*metapb.Moment) *metapb.Moment {
	out := new(metapb.Moment)
	for _, m := range moments {
		out.Stamp = slices.MaxFunc([][]byte{out.Stamp, m.GetStamp()}, bytes.Compare)
		out.TimeMs = max(out.TimeMs, m.GetTimeMs())
	}
	return out
}

// floorOf returns the oldest moment from which on the history of a bucket has no gap.
func floorOf(c *metapb.ClusterRow, b *metapb.BucketRow, h *metapb.HistoryRow) *metapb.Moment {
	if b.KeepS != nil {
		return latestMoment(h.Floor, c.HistoryFloor)
	}
	return latestMoment(h.Floor, c.HistoryFloor, c.KeepSince)
}
