package meta

import (
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// changeRun replaces the reference from to a run with the reference to. The run must still be
// referenced. If no reference is left afterward, the run is queued for deletion (M3).
func (t *txn) changeRun(base []byte, from, to ref) error {
	row := new(metapb.RunRow)
	found, err := t.load(runKey(base), row)
	if err != nil {
		return err
	}
	if !found || row.References == 0 {
		return invariantError("run %x is referenced and not alive", base)
	}
	if err := t.changeAndCharge(references{&row.References, &row.Holds}, from, to, row.Run.GetLength(), false); err != nil {
		return err
	}
	if err := t.store(runKey(base), row); err != nil || row.References > 0 {
		return err
	}
	return t.enqueue(&metapb.QueueRow{Run: row.Run})
}

// changeSlices calls changeRun for the run of each slice of a part.
func (t *txn) changeSlices(p *metapb.PartRow, from, to ref) error {
	for _, s := range p.Slices {
		if err := t.changeRun(object.RunOfSlice(s).Base, from, to); err != nil {
			return err
		}
	}
	return nil
}

// enqueue appends a row to the deletion queue.
func (t *txn) enqueue(row *metapb.QueueRow) error {
	row.QueuedMs = t.now()
	key := queueKey(queuePosition(t.index, t.queued))
	t.queued++
	t.stats.queued++
	return t.store(key, row)
}

// changeBody replaces a reference to the body of a multipart object. If no reference is left, the
// body is queued, so that its parts are released in bounded steps (M6).
func (t *txn) changeBody(id []byte, from, to ref) error {
	row := new(metapb.BodyRow)
	found, err := t.load(bodyKey(id), row)
	if err != nil {
		return err
	}
	if !found || row.References == 0 {
		return invariantError("body %x is referenced and not alive", id)
	}
	if err := (references{&row.References, &row.Holds}).change(from, to); err != nil {
		return err
	}
	if err := t.countBody(id, row); err != nil || row.References > 0 {
		return err
	}
	return t.enqueue(&metapb.QueueRow{BodyId: id})
}

// changeReference replaces a reference to the data of an object, be it a run, a body or inline
// bytes. It adds a reference if from is noRef, and drops one if to is noRef.
func (t *txn) changeReference(o *metapb.ObjectRow, from, to ref) error {
	switch run := object.RunOf(o); {
	case from == to:
	case run != nil:
		return t.changeRun(run.Base, from, to)
	case len(o.BodyId) > 0:
		return t.changeBody(o.BodyId, from, to)
	case o.Inline:
		// Unreferenced inline bytes pass through the deletion queue, so that readers that have already
		// found the object can still read them.
		if left, err := t.changeInline(o, from, to); err != nil || left {
			return err
		}
		return t.enqueue(&metapb.QueueRow{Inline: inlineOf(o)})
	}
	return nil
}

// addBody adds a live reference to the data of an object.
func (t *txn) addBody(o *metapb.ObjectRow) error { return t.changeReference(o, noRef, liveRef) }

// dropBody drops the reference of a removed version to its data.
func (t *txn) dropBody(l removalPermit) error {
	t.unqueue(l.row)
	return t.changeReference(l.row, liveRef, noRef)
}

// unqueue removes the DueRow and the StagedRow of a version that is being removed.
func (t *txn) unqueue(o *metapb.ObjectRow) {
	t.dropDue(o)
	if o.Staged {
		t.remove(stagedKey(inlineOf(o)))
	}
}

// current returns the current object of a key, which a GET without a version ID would return, or
// nil if there is none.
func (t *txn) current(bucket []byte, key string) (*metapb.ObjectRow, error) {
	return t.objectRow(t.objectKey(bucket, key))
}

// objectRow returns the ObjectRow that is stored under at, or nil if there is none.
func (t *txn) objectRow(at []byte) (*metapb.ObjectRow, error) {
	v, found, err := t.peek(at)
	if err != nil || !found {
		return nil, err
	}
	row := new(metapb.ObjectRow)
	if err := decodeRow(v, row); err != nil {
		return nil, err
	}
	return row, nil
}

// publish makes row the current version of a key in place of old, which is nil if the key has no
// current object.
//
// In a bucket that never had versioning, each key has only the null version, so old is removed.
// Other buckets keep old as a noncurrent version; see object_versions.go.
func (t *txn) publish(b *metapb.BucketRow, key string, row, old *metapb.ObjectRow) error {
	if err := checkKeySlash(b, key); err != nil {
		return err
	}
	if t.c.Replica != nil {
		return t.publishReplica(b, key, row)
	}
	if t.c.Import != nil {
		if err := t.prepareImported(b, key, row); err != nil {
			return err
		}
	}
	t.addTerm(b, row)
	t.markCurrent(b, row)
	t.countWritten(0, rowBytesWritten(key, row))
	t.noteWrittenRow(b, key, row)
	if row.Staged {
		if err := t.stage(b, key, row); err != nil {
			return err
		}
	}
	if b.Versioning != metapb.Versioning_UNVERSIONED {
		if t.c.Import != nil {
			return t.pushImported(b, key, row, old)
		}
		return t.push(b, key, row, old)
	}
	row.NullVersion = true
	if old != nil {
		l, err := t.permitRemoval(old, false)
		if err != nil {
			return err
		}
		if err := t.retire(b, key, l); err != nil {
			return err
		}
	}
	if err := t.countObject(b, key, row, 1); err != nil {
		return err
	}
	if err := t.store(t.objectKey(b.Id, key), row); err != nil {
		return err
	}
	return t.recordAdded(b, key, row, true)
}

// unpublish deletes the current object of a key. In a versioned bucket, it adds a delete marker
// instead.
func (t *txn) unpublish(b *metapb.BucketRow, key string, old *metapb.ObjectRow) error {
	if b.Versioning != metapb.Versioning_UNVERSIONED {
		return t.push(b, key, t.newDeleteMarker(b), old)
	}
	l, err := t.permitRemoval(old, false)
	if err != nil {
		return err
	}
	t.remove(objectKey(b.Id, key))
	t.markGone(b, key)
	if err := t.retire(b, key, l); err != nil {
		return err
	}
	return t.recordChange(b, metapb.ChangeKind_CHANGE_DELETE, key, old, true)
}

// discard subtracts a permanently removed version from the usage totals, and drops its reference to
// the data.
func (t *txn) discard(b *metapb.BucketRow, key string, l removalPermit) error {
	if err := t.countObject(b, key, l.row, -1); err != nil {
		return err
	}
	return t.dropBody(l)
}

// countObject adds a version to the store's statistics and to the usage of its bucket (by = 1), or
// subtracts it (by = -1).
func (t *txn) countObject(b *metapb.BucketRow, key string, o *metapb.ObjectRow, by int64) error {
	t.countStats(o, by)
	return t.countVersionUsage(b, key, o, by)
}

// newDeleteMarker returns the row of a new delete marker for the current operation.
func (t *txn) newDeleteMarker(b *metapb.BucketRow) *metapb.ObjectRow {
	row := &metapb.ObjectRow{Version: t.version(), DeleteMarker: true, ModifiedMs: t.now(), Owner: b.Owner}
	t.addTerm(b, row)
	t.markCurrent(b, row)
	return row
}

func (t *txn) countStats(o *metapb.ObjectRow, by int64) {
	t.stats.objects += by
	t.stats.bytes += by * int64(o.Size)
	if o.Inline {
		t.stats.inlineObjects += by
		t.stats.inlineBytes += by * int64(o.Size)
	}
	if o.Staged {
		t.stats.stagedObjects += by
		t.stats.stagedBytes += by * int64(o.Size)
	}
}

func putResult(b *metapb.BucketRow, o *metapb.ObjectRow) *metapb.PutResult {
	return &metapb.PutResult{
		Version: o.Version, NullVersion: o.NullVersion, Etag: o.Etag, EtagParts: o.EtagParts, ModifiedMs: o.ModifiedMs,
		Checksum: o.Checksum, Size: o.Size, Versioning: b.Versioning, Seal: o.Seal, Uuid: o.Uuid,
	}
}
