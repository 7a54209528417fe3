package meta

import (
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// addRun counts one more reference to a run that is alive.
func (t *txn) addRun(base []byte) error {
	row := new(metapb.RunRow)
	found, err := t.load(runKey(base), row)
	if err != nil {
		return err
	}
	if !found || row.References == 0 {
		return broken("run %x is referenced and not alive", base)
	}
	row.References++
	return t.store(runKey(base), row)
}

// dropRun counts one reference less; at 0 the run is queued for deletion (M3).
func (t *txn) dropRun(base []byte) error {
	row := new(metapb.RunRow)
	found, err := t.load(runKey(base), row)
	if err != nil {
		return err
	}
	if !found || row.References == 0 {
		return broken("run %x is referenced and not alive", base)
	}
	row.References--
	if err := t.store(runKey(base), row); err != nil || row.References > 0 {
		return err
	}
	return t.enqueue(&metapb.QueueRow{Run: row.Run})
}

// enqueue appends to the deletion queue.
func (t *txn) enqueue(row *metapb.QueueRow) error {
	row.QueuedMs = t.now()
	key := queueKey(queuePosition(t.index, t.queued))
	t.queued++
	t.stats.queued++
	return t.store(key, row)
}

// livingBody is the row of what was uploaded in parts and has references.
func (t *txn) livingBody(id []byte) (*metapb.BodyRow, error) {
	row := new(metapb.BodyRow)
	found, err := t.load(bodyKey(id), row)
	if err != nil {
		return nil, err
	}
	if !found || row.References == 0 {
		return nil, broken("body %x is referenced and not alive", id)
	}
	return row, nil
}

// addBody counts one more reference to what the object row points to.
func (t *txn) addBody(o *metapb.ObjectRow) error {
	switch run := object.RunOf(o); {
	case run != nil:
		return t.addRun(run.Base)
	case len(o.BodyId) > 0:
		row, err := t.livingBody(o.BodyId)
		if err != nil {
			return err
		}
		row.References++
		return t.store(bodyKey(o.BodyId), row)
	case o.Inline:
		return t.shareInline(inlineOf(o))
	}
	return nil
}

// dropBody lets go of the bytes of a version that leaves.
func (t *txn) dropBody(l leave) error {
	t.unqueue(l.row)
	return t.dropReference(l.row)
}

// unqueue removes the rows by which a version that leaves waits to expire or to be moved.
func (t *txn) unqueue(o *metapb.ObjectRow) {
	if t.dropDue(o); o.Staged {
		t.remove(stagedKey(inlineOf(o)))
	}
}

// dropReference counts one reference less to what the object row points to. At 0 a body's parts are
// released through the queue, in bounded commands (M6).
func (t *txn) dropReference(o *metapb.ObjectRow) error {
	switch run := object.RunOf(o); {
	case run != nil:
		return t.dropRun(run.Base)
	case len(o.BodyId) > 0:
		row, err := t.livingBody(o.BodyId)
		if err != nil {
			return err
		}
		row.References--
		if err := t.store(bodyKey(o.BodyId), row); err != nil || row.References > 0 {
			return err
		}
		return t.enqueue(&metapb.QueueRow{BodyId: o.BodyId})
	case o.Inline:
		return t.dropInline(inlineOf(o))
	}
	return nil
}

// current is the row that a plain GET of the key answers with; nil when there is none.
func (t *txn) current(bucket []byte, key string) (*metapb.ObjectRow, error) {
	v, found, err := t.peek(t.objectKey(bucket, key))
	if err != nil || !found {
		return nil, err
	}
	row, err := t.decoder.ObjectRow(v)
	if err != nil {
		return nil, errs.WrapKind("meta.decodeRow", errs.Corrupt, err)
	}
	return row, nil
}

// publish makes row the current version of a key in place of old, the current one so far (nil:
// none).
//
// A bucket that was never versioned has one version per key, the null version: the old one goes.
// Others keep it: see versions.go.
func (t *txn) publish(b *metapb.BucketRow, key string, row, old *metapb.ObjectRow) error {
	if t.c.Replica != nil {
		return t.publishReplica(b, key, row)
	}
	t.addTerm(b, row)
	t.arrives(b, row)
	t.wrote(0, rowBytesWritten(key, row))
	if row.Staged {
		if err := t.stage(b, key, row); err != nil {
			return err
		}
	}
	if b.Versioning != metapb.Versioning_UNVERSIONED {
		return t.push(b, key, row, old)
	}
	row.NullVersion = true
	if old != nil {
		l, err := t.mayLeave(old, false)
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
	return cmpErr(t.store(t.objectKey(b.Id, key), row), t.recordAdded(b, key, row, true))
}

// unpublish removes the current version of a key; a versioned bucket gets a delete
// marker on top of it.
func (t *txn) unpublish(b *metapb.BucketRow, key string, old *metapb.ObjectRow) error {
	if b.Versioning != metapb.Versioning_UNVERSIONED {
		return t.push(b, key, t.marker(b), old)
	}
	l, err := t.mayLeave(old, false)
	if err != nil {
		return err
	}
	t.remove(objectKey(b.Id, key))
	t.gone(b, key)
	return cmpErr(t.retire(b, key, l), t.record(b, metapb.ChangeKind_CHANGE_DELETE, key, old, true))
}

// discard gives up a version for good.
func (t *txn) discard(b *metapb.BucketRow, key string, l leave) error {
	if err := t.countObject(b, key, l.row, -1); err != nil {
		return err
	}
	return t.dropBody(l)
}

func (t *txn) countObject(b *metapb.BucketRow, key string, o *metapb.ObjectRow, by int64) error {
	t.countStats(o, by)
	return t.holds(b, key, o, by)
}

// marker is a new delete marker.
func (t *txn) marker(b *metapb.BucketRow) *metapb.ObjectRow {
	row := &metapb.ObjectRow{Version: t.version(), DeleteMarker: true, ModifiedMs: t.now(), Owner: b.Owner}
	t.addTerm(b, row)
	t.arrives(b, row)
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
		Checksum: o.Checksum, Size: o.Size, Versioning: b.Versioning, Seal: o.Seal,
	}
}
