package meta

import (
	"bytes"
	"cmp"

	"google.golang.org/protobuf/proto"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// A restore job reverts the keys of a bucket to an earlier moment. Its whole state is a RestoreRow.
// The leader plans the next step with a query, and proposes it as a PutBack command, which changes
// the keys and advances the job's cursor atomically. A job therefore survives any crash.

// Limits of the rows of restore jobs.
const (
	restoresMax     = 1000    // jobs; the oldest ended job is removed to make room
	conflictsMax    = 100     // conflicting keys that a job lists
	conflictsBytes  = 8 << 10 // total size of the conflicting keys that a job lists
	restoreTextMax  = 2048
	putBackItemsMax = 2000 // items and versions together
)

func restoreKey(id []byte) []byte { return tableKey(tableRestores, id) }

func scanRestores(r kv.Reader, f func(*metapb.RestoreRow)) error {
	return scanTable(r, []byte{tableRestores}, func(_, v []byte) (bool, error) {
		job := new(metapb.RestoreRow)
		err := decodeRow(v, job)
		if err == nil {
			f(job)
		}
		return true, err
	})
}

// startRestore creates a restore job. It brings back a deleted bucket and the chosen settings at
// once, and leaves the objects to the job's steps; see putBack.
func (t *txn) startRestore(op *metapb.StartRestore, res *metapb.Result) error {
	past := t.history()
	b, h, err := past.bucketByID(op.BucketId, op.Bucket)
	if err != nil {
		return err
	}
	if err := checkWritable(b); err != nil {
		return err
	}
	spec, impossible, err := past.reachableSpec(b, h, op.Spec)
	switch {
	case err != nil:
		return err
	case impossible != "":
		return refuse(errs.InvalidBucketState, "%s", impossible)
	case len(spec.Prefix)+len(spec.AccessKey)+len(spec.User) > restoreTextMax || stampBefore(past.now, spec.Until):
		return refuse(errs.Invalid, "the prefix, key or user of the restore is too long, or its end is in the future")
	// Only an undelete is cut to the remaining history without the caller's consent.
	case spec.Partial && !op.Spec.Partial && !spec.Undelete:
		return refuse(errs.InvalidBucketState, "the history of bucket %q no longer reaches back to that moment", b.Name)
	}
	if err := t.makeRoomForRestore(); err != nil {
		return err
	}
	// The settings were chosen from a plan, which holds only for the revision that it has read.
	if len(op.Settings) > 0 && op.Revision != b.Revision {
		return refuse(errs.Conflict, "the configuration of bucket %q has just changed: check the plan, and try again", b.Name)
	}
	if h.Deleted != nil {
		if err := t.recreateBucket(h); err != nil {
			return err
		}
	}
	t.by = RestoreActor(past.now)
	for _, ref := range op.Settings {
		if b, err = t.putBackSetting(b, ref); err != nil {
			return err
		}
	}
	job := &metapb.RestoreRow{Id: past.now, BucketId: b.Id, Bucket: b.Name, Spec: spec, Counts: new(metapb.RestoreCounts), StartedMs: t.now()}
	job.Incomplete = op.Spec.Partial
	t.stats.restoring++
	return t.storeRestore(job, res)
}

func (t *txn) makeRoomForRestore() error {
	n, oldest := 0, []byte(nil)
	err := scanRestores(t.b, func(job *metapb.RestoreRow) {
		n++
		if oldest == nil && job.EndedMs != 0 {
			oldest = job.Id
		}
	})
	switch {
	case err != nil || n < restoresMax:
		return err
	case oldest == nil:
		return refuse(errs.LimitExceeded, "%d restore jobs are running: wait for one, or cancel one", n)
	}
	t.remove(restoreKey(oldest))
	return nil
}

func (t *txn) storeRestore(job *metapb.RestoreRow, res *metapb.Result) error {
	res.Value = &metapb.Result_Restore{Restore: withoutNames(job)}
	if job.EndedMs != 0 {
		job = res.GetRestore()
	}
	return t.store(restoreKey(job.Id), job)
}

func (t *txn) runningRestore(id []byte) (*metapb.RestoreRow, error) {
	job := new(metapb.RestoreRow)
	switch found, err := t.load(restoreKey(id), job); {
	case err != nil:
		return nil, err
	case !found:
		return nil, refuse(errs.NoSuchKey, "there is no restore job %x", id)
	case job.EndedMs != 0:
		return nil, refuse(errs.Conflict, "restore job %x has ended", id)
	}
	job.Counts = cmp.Or(job.Counts, new(metapb.RestoreCounts))
	return job, nil
}

func (t *txn) endRestore(job *metapb.RestoreRow) {
	job.EndedMs = max(1, t.now())
	t.stats.restoring--
}

func (t *txn) interruptRestore(op *metapb.InterruptRestore, res *metapb.Result) error {
	job, err := t.runningRestore(op.Job)
	if err != nil {
		return err
	}
	if len(op.Error) > restoreTextMax {
		return refuse(errs.Invalid, "the error of a restore job has at most %d bytes", restoreTextMax)
	}
	job.Error = op.Error
	if op.End {
		job.Canceled = op.Error == ""
		t.endRestore(job)
	}
	return t.storeRestore(job, res)
}

// putBack applies one step of a restore job. It never calls flush, because the quota check at the
// end may still refuse the whole command.
func (t *txn) putBack(op *metapb.PutBack, res *metapb.Result) error {
	job, err := t.runningRestore(op.Job)
	if err != nil {
		return err
	}
	b, h, err := t.history().bucketByID(job.BucketId, job.Bucket)
	if err != nil {
		return err
	}
	if job.Cursor != op.After || h.Deleted != nil || !t.keepsHistory(b) || stampBefore(op.Seen, floorOf(t.m.cluster, b, h).Stamp) {
		return refuse(errs.Conflict, "the job or the history has changed since the step was planned")
	}
	if err := checkWritable(b); err != nil {
		return err
	}
	if err := checkPutBack(op); err != nil {
		return err
	}
	t.by = RestoreActor(job.Id)
	job.Cursor = op.Cursor
	job.Error = ""
	job.Incomplete = job.Incomplete || op.Incomplete
	job.Counts.Examined += op.Examined
	for _, key := range op.Conflicts {
		noteConflict(job, key)
	}
	for i, item := range op.Items {
		t.op = uint16(i)
		versions := job.Counts.Versions
		if err := t.putBackKey(b, job, item, op.Seen); err != nil {
			return err
		}
		if op.Unfinished && i == len(op.Items)-1 && job.Counts.Versions == versions {
			job.Cursor = item.Key // skip the key, as another step would make no progress
		}
		if len(t.arena) > batchRowBytesMax {
			return refuse(errs.LimitExceeded, "the step writes more than %d MiB of metadata", batchRowBytesMax>>20)
		}
	}
	if op.Done {
		t.endRestore(job)
	}
	return t.storeRestore(job, res)
}

func checkPutBack(op *metapb.PutBack) error {
	rows, last := 0, op.After
	for _, item := range op.Items {
		if rows += 1 + len(item.Versions); rows > putBackItemsMax || item.Key <= last {
			return refuse(errs.Invalid, "a step has ascending keys, and at most %d items and versions", putBackItemsMax)
		}
		last = item.Key
	}
	return nil
}

func noteConflict(job *metapb.RestoreRow, key string) {
	job.Counts.Conflicts++
	if len(job.Conflicts) == conflictsMax {
		return
	}
	size := len(key)
	for _, k := range job.Conflicts {
		size += len(k)
	}
	if size <= conflictsBytes {
		job.Conflicts = append(job.Conflicts, key)
	}
}

// changedSince reports whether a key has changed at or after the stamp seen, or is being imported.
func (t *txn) changedSince(b *metapb.BucketRow, key string, cur *metapb.ObjectRow, seen []byte) (changed bool, err error) {
	if err = t.checkFinished(b, key, cur); isRefusal(err, errs.Unavailable) {
		return true, nil
	}
	changed = cur != nil && !stampBefore(sinceOf(cur), seen)
	for kind := byte(pastCurrent); kind <= pastVersion && !changed && err == nil; kind++ {
		if kind == pastVersion && b.Versioning == metapb.Versioning_UNVERSIONED {
			break
		}
		err = scan(t.b, pastKey(b.Id, key, kind, seen), pastKey(b.Id, key, kind+1, nil), func(_, _ []byte) (bool, error) {
			changed = true
			return false, nil
		})
	}
	return changed, err
}

// pastObject returns the object in a PastRow, in the form in which the restore job brings it back.
func (t *txn) pastObject(job *metapb.RestoreRow, key string, kind byte, at []byte) (*metapb.ObjectRow, error) {
	row := new(metapb.PastRow)
	if found, err := t.load(pastKey(job.BucketId, key, kind, at), row); err != nil || !found {
		return nil, cmp.Or(err, refuse(errs.Conflict, "the history was trimmed since the step was planned"))
	}
	return prepareForRestore(row.Was, job.Spec), nil
}

// putBackKey brings back the removed versions of a key, and then its current object (I21).
func (t *txn) putBackKey(b *metapb.BucketRow, job *metapb.RestoreRow, item *metapb.PutBackItem, seen []byte) error {
	was, err := t.current(b.Id, item.Key)
	if err != nil {
		return err
	}
	changed, err := t.changedSince(b, item.Key, was, seen)
	if err != nil {
		return err
	}
	if changed { // a change after the step was planned must not be overwritten
		noteConflict(job, item.Key)
		return nil
	}
	cur := was // a reinserted version can become the current object
	replaces := item.Delete || len(item.Object) > 0
	for _, at := range item.Versions {
		row, err := t.pastObject(job, item.Key, pastVersion, at)
		if err != nil {
			return err
		}
		var inserted bool
		if cur, inserted, err = t.reinsertVersion(b, item.Key, row, cur, replaces); err != nil {
			return err
		} else if inserted {
			job.Counts.Versions++
		}
	}
	if !replaces {
		return nil
	}
	var want *metapb.ObjectRow
	if !item.Delete {
		if want, err = t.pastObject(job, item.Key, pastCurrent, item.Object); err != nil {
			return err
		}
	}
	// The counts compare with the object before the step, even if a reinserted version has already
	// made the key what it should be.
	if !sameObject(was, want) {
		countPutBack(job.Counts, was, want)
	}
	if sameObject(cur, want) {
		return nil
	}
	nullReturned := cur != was && cur.GetNullVersion()
	if b, err = t.bucketPreservingNull(b, item.Key, nullReturned); err != nil {
		return err
	}
	if want == nil {
		return t.unpublish(b, item.Key, cur)
	}
	if err := t.republish(b, item.Key, want, cur); err != nil {
		return err
	}
	return t.revertPublicACL(b, item)
}

// revertPublicACL gives the version that a restore has copied its earlier ACL again, if it has been
// made public since. Anyone could otherwise still read the restored data by that version's ID.
func (t *txn) revertPublicACL(b *metapb.BucketRow, item *metapb.PutBackItem) error {
	if b.Versioning == metapb.Versioning_UNVERSIONED || !t.follows(revertsPublicACLs) {
		return nil
	}
	past, row := new(metapb.PastRow), new(metapb.ObjectRow)
	if found, err := t.load(pastKey(b.Id, item.Key, pastCurrent, item.Object), past); err != nil || !found || isPublic(past.Was) {
		return err
	}
	at := versionKey(b.Id, item.Key, past.Was.Version)
	if found, err := t.load(at, row); err != nil || !found || !isPublic(row) {
		return err
	}
	row.Acl = past.Was.Acl
	if err := t.store(at, row); err != nil {
		return err
	}
	return t.recordChange(b, metapb.ChangeKind_CHANGE_ACL, item.Key, row, false)
}

// bucketPreservingNull returns the bucket row to use when a restore changes a key. While versioning
// is suspended, the new version would become the null version, and discard the key's existing one.
// If that one is noncurrent, or was just restored (returned), the result is a copy of b with
// versioning enabled, so that the new version gets an ID of its own.
func (t *txn) bucketPreservingNull(b *metapb.BucketRow, key string, returned bool) (*metapb.BucketRow, error) {
	if b.Versioning != metapb.Versioning_SUSPENDED || !t.follows(preservesNullVersions) {
		return b, nil
	}
	s, err := stackOf(t, b.Id, key)
	if err == nil && (returned || len(s.Null) > 0) {
		b = proto.CloneOf(b)
		b.Versioning = metapb.Versioning_ENABLED
	}
	return b, err
}

// republish publishes an object from the history as a new version, with the current time and
// without its old lock.
func (t *txn) republish(b *metapb.BucketRow, key string, row, cur *metapb.ObjectRow) (err error) {
	if row.Inline {
		err = t.copyInline(t.version(), inlineOf(row))
	} else {
		err = t.addBody(row)
	}
	if err != nil {
		return err
	}
	row.Version, row.Uuid = t.version(), nil
	row.InlineOf = nil
	row.ModifiedMs, row.ReplacedMs = t.now(), 0
	row.Stored, row.Amended = nil, nil
	clearLock(row)
	return t.publish(b, key, row, cur)
}

// reinsertVersion puts a removed version back under its ID, and returns the key's current object.
// It skips a version that exists already, and a second null version unless keepsItsID applies. It
// also skips a version that would change the current object, unless the caller replaces that object
// anyway.
func (t *txn) reinsertVersion(b *metapb.BucketRow, key string, row, cur *metapb.ObjectRow, replaces bool) (_ *metapb.ObjectRow, inserted bool, err error) {
	s, err := stackOf(t, b.Id, key)
	if err != nil {
		return nil, false, err
	}
	// A later import may have brought the same version again.
	if taken, err := hasUUID(t, b.Id, key, row.Uuid); err != nil || taken {
		return cur, false, err
	}
	if hasNullVersion(cur, s) && keepsItsID(t.m.cluster, row) {
		row.NullVersion = false
	}
	top := cmp.Or(cur, s.Marker)
	onTop := top == nil || bytes.Compare(row.Version, top.Version) > 0
	there, err := hasVersion(t, b.Id, key, row.Version, cur, s)
	if err != nil {
		return cur, false, err
	}
	secondNull := row.NullVersion && hasNullVersion(cur, s)
	// A delete marker on top of a key that has no object changes nothing for readers.
	changesCurrent := onTop && (cur != nil || !row.DeleteMarker)
	if there || secondNull || (changesCurrent && !replaces) {
		return cur, false, nil
	}
	row.Staged = false // the history shares the inline bytes, which are not moved
	if err := t.addBody(row); err != nil {
		return nil, false, err
	}
	row.ReplacedMs = 0
	t.noteAmended(b, row)
	cur, err = t.insertVersion(b, key, s, row, cur)
	return cur, true, err
}

// insertVersion inserts row among the versions of a key, in the order of their IDs, and returns the
// key's current object afterward.
func (t *txn) insertVersion(b *metapb.BucketRow, key string, s *metapb.StackRow, row, cur *metapb.ObjectRow) (*metapb.ObjectRow, error) {
	if err := checkKeySlash(b, key); err != nil {
		return nil, err
	}
	if top := cmp.Or(cur, s.Marker); top == nil || bytes.Compare(row.Version, top.Version) > 0 {
		row.ReplacedMs = 0
		if row.DeleteMarker {
			return nil, t.putOnTop(b, key, s, row, cur)
		}
		t.markCurrent(b, row)
		return row, t.putOnTop(b, key, s, row, cur)
	}
	if err := t.recordAdded(b, key, row, false); err != nil {
		return nil, err
	}
	return cur, t.putBelow(b, key, s, row)
}
