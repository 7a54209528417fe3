package meta

import (
	"bytes"
	"cmp"
	"slices"

	"minikv/coordinator/kv"
	"minikv/internal/meta/metacmd"
	"minikv/proto/metapb"
)

// Limits of one TrimHistory command.
const (
	trimRowsMax  = metacmd.TrimRowsMax
	trimBytesMax = 8 << 20 // total size of the rows that the command reads
)

// trimHistory drops the oldest history rows of a bucket, and raises the floor of its history above
// them. Rows that a snapshot shows stay, and are marked as spared. Without a bucket ID, it
// continues the recount of an upgraded store and trims tableTimes instead.
func (t *txn) trimHistory(op *metapb.TrimHistory, res *metapb.Result) error {
	out := new(metapb.TrimResult)
	res.Value = &metapb.Result_Trimmed{Trimmed: out}
	// Count the waiting bodies first, so that the result includes the space that earlier trims have
	// freed.
	t.slicesLeft = countSlicesTrim
	waiting, err := t.countBodies()
	out.More = waiting
	if err != nil {
		return err
	}
	t.noteFreed(out)
	if len(op.BucketId) == 0 {
		recountErr := t.recount(clampLimit(op.Limit, trimRowsMax, trimRowsMax))
		out.More = int64(t.m.stats.Uncounted)+t.stats.uncounted > 0
		// trimTimes runs even if the recount is refused. It deletes directly from the batch, so
		// skipping it would leave other rows than on a coordinator of another release.
		trimErr := t.trimTimes(op.BeforeMs)
		return cmp.Or(recountErr, trimErr)
	}
	past, h := t.history(), new(metapb.HistoryRow)
	if found, err := t.load(historyKey(op.BucketId), h); err != nil || !found {
		return err
	}
	b, _, err := past.bucketByID(op.BucketId, h.Name)
	if err != nil {
		return err
	}
	forSpace := op.Bytes > 0 || op.MetadataBytes > 0
	end, err := past.trimEnd(b, h, op.BeforeMs, forSpace)
	if err != nil {
		return err
	}
	snapshots, err := snapshotsOf(t.b, b.Id)
	if err != nil {
		return err
	}
	limit := uint64(clampLimit(op.Limit, trimRowsMax, trimRowsMax))
	table := tableKey(tablePastOrder, b.Id)
	kept, err := t.usage(keptUsageKey(b.Id), false)
	if err != nil {
		return err
	}
	floor := floorOf(past.c, b, h).Stamp
	read := 0
	ended := true // the scan has passed the last row of the history
	err = scan(t.b, slices.Concat(table, h.Swept), prefixEnd(table), func(k, _ []byte) (bool, error) {
		place := k[len(table):]
		at := bytes.Clone(place[:versionLen])
		exhausted := t.follows(usesHolds) && kept.GetKeptBytes() == 0 // further rows would free nothing on volumes
		enough := forSpace && (out.Bytes >= op.Bytes || exhausted) && out.MetadataBytes >= op.MetadataBytes
		if enough || !stampBefore(at, end) {
			ended = false
			return false, nil
		}
		if out.More = out.Rows+out.Settings == limit || read > trimBytesMax || t.slicesLeft == 0; out.More {
			ended = false
			return false, nil
		}
		trim, count := t.trimRow, &out.Rows
		if place[versionLen] == pastSetting {
			trim, count = t.trimSetting, &out.Settings
		}
		timeMs, size, err := trim(b, bytes.Clone(k), snapshots)
		if err != nil {
			return false, err
		}
		if !stampBefore(at, floor) {
			h.Floor = latestMoment(h.Floor, momentAfter(at, timeMs))
			if forSpace && periodOf(past.c, b) > 0 {
				h.CutMs = t.now()
				t.stats.pushedOut++
			}
		}
		h.Swept = append(bytes.Clone(place), 0)
		read += size
		*count++
		t.noteFreed(out)
		return true, nil
	})
	if err != nil {
		return err
	}
	out.More = out.More || t.slicesLeft == 0
	if ended && h.Deleted != nil && stampBefore(h.DeletedAt.Stamp, end) {
		return t.forgetBucket(b)
	}
	return t.store(historyKey(b.Id), h)
}

// noteFreed sets in out the bytes that have stopped counting as kept during this command.
func (t *txn) noteFreed(out *metapb.TrimResult) {
	out.Bytes = uint64(int64(t.charged.Volumes) - t.stats.keptBytes)
	out.MetadataBytes = uint64(int64(t.charged.Metadata) - t.stats.keptMetadataBytes)
}

// momentAfter returns the first moment that shows the effects of the command with the stamp at and
// the time ms.
func momentAfter(at []byte, ms int64) *metapb.Moment {
	next := make([]byte, versionLen)
	copy(next, prefixEnd(at[:commandLen]))
	return &metapb.Moment{Stamp: next, TimeMs: (ms/msPerSecond + 1) * msPerSecond}
}

// trimEnd returns the stamp before which the history rows of a bucket may be dropped. Those are all
// rows below the floor, and the rows from before beforeMs that no running restore job needs. If
// forSpace is set, restore jobs are ignored.
func (p historyReader) trimEnd(b *metapb.BucketRow, h *metapb.HistoryRow, beforeMs int64, forSpace bool) ([]byte, error) {
	end, err := stampAt(p.r, beforeMs, p.now)
	if periodOf(p.c, b) == 0 {
		end = p.now
	}
	if err == nil && !forSpace && p.restoring {
		err = scanRestores(p.r, func(job *metapb.RestoreRow) {
			if job.EndedMs == 0 && bytes.Equal(job.BucketId, b.Id) && stampBefore(job.Spec.To, end) {
				end = job.Spec.To
			}
		})
	}
	return latestMoment(&metapb.Moment{Stamp: end}, floorOf(p.c, b, h)).Stamp, err
}

// trimRow drops the PastRow with the given orderKey, or marks it as spared if a snapshot shows it.
// It returns the time of the change and the size of the row.
func (t *txn) trimRow(b *metapb.BucketRow, order []byte, snapshots []*metapb.SnapshotRow) (int64, int, error) {
	at, kind, key := splitOrderKey(order[1+bucketIDLen:])
	row, rowKey := new(metapb.PastRow), pastKey(b.Id, key, kind, at)
	value, found, err := t.peek(rowKey)
	if err != nil || !found {
		return 0, 0, cmp.Or(err, invariantError("the history of %q lacks its row of %x", key, at))
	}
	size := len(value)
	if err := decodeRow(value, row); err != nil {
		return 0, 0, err
	}
	if err := t.countPast(b, key, row, size, -1); err != nil {
		return 0, 0, err
	}
	from := pastRef(b.Id, row)
	if row.Spared = inSnapshot(snapshots, row, kind, at); row.Spared {
		return row.TimeMs, size, t.putPast(b, key, rowKey, row, from)
	}
	t.remove(rowKey)
	t.remove(order)
	return row.TimeMs, size, t.changeReference(row.Was, from, noRef)
}

// inSnapshot reports whether a snapshot shows the object in row, which was replaced at the stamp
// at. snapshots must be sorted oldest first.
func inSnapshot(snapshots []*metapb.SnapshotRow, row *metapb.PastRow, kind byte, at []byte) bool {
	// The first snapshot after the object became current shows it, unless the object had been replaced
	// by then.
	i, _ := slices.BinarySearchFunc(snapshots, append(bytes.Clone(sinceOf(row.Was)), 0), func(s *metapb.SnapshotRow, since []byte) int {
		return bytes.Compare(s.At.Stamp, since)
	})
	return kind == pastCurrent && i < len(snapshots) && !stampBefore(at, snapshots[i].At.Stamp)
}

// countSpared adds size, which may be negative, to the bytes that only snapshots hold, which count
// toward quotas. It clamps the bucket's total at 0, because a bucket that was deleted and recreated
// has lost the earlier additions.
func (t *txn) countSpared(b *metapb.BucketRow, size int64) error {
	t.stats.snapshotBytes += size
	u, err := t.usage(bucketUsageKey(b.Id), false)
	if err != nil || u == nil {
		return err
	}
	return t.sumSnapshots(b, u, max(size, -int64(u.SnapshotBytes)))
}

func (t *txn) sumSnapshots(b *metapb.BucketRow, u *metapb.UsageRow, bytes int64) error {
	a, err := t.usage(accountUsageKey(b.Owner), true)
	if err == nil {
		u.SnapshotBytes = uint64(int64(u.SnapshotBytes) + bytes)
		a.SnapshotBytes = uint64(int64(a.SnapshotBytes) + bytes)
	}
	return err
}

// trimTimes removes the rows of tableTimes before a time, and raises the floor of all histories so
// that no moment can name those seconds.
func (t *txn) trimTimes(beforeMs int64) error {
	some := false
	err := scan(t.b, []byte{tableTimes}, timeKey(beforeMs), func(_, _ []byte) (bool, error) {
		some = true
		return false, nil
	})
	if err != nil || !some {
		return err
	}
	c := t.clusterForUpdate()
	c.HistoryFloor = latestMoment(c.HistoryFloor, &metapb.Moment{TimeMs: beforeMs})
	t.m.notedSecond = 0
	if t.m.lastSecond.Load() < beforeMs/msPerSecond {
		t.m.lastSecond.Store(0)
	}
	if err := t.setCluster(c); err != nil {
		return err
	}
	return t.b.DeleteRange([]byte{tableTimes}, timeKey(beforeMs))
}

// snapshotsOf returns the snapshots of a bucket, oldest first.
func snapshotsOf(r kv.Reader, bucket []byte) (all []*metapb.SnapshotRow, err error) {
	err = scanTable(r, tableKey(tableSnapshots, bucket), func(_, v []byte) (bool, error) {
		all = append(all, new(metapb.SnapshotRow))
		return true, decodeRow(v, all[len(all)-1])
	})
	slices.SortStableFunc(all, func(a, b *metapb.SnapshotRow) int { return bytes.Compare(a.At.GetStamp(), b.At.GetStamp()) })
	return all, err
}
