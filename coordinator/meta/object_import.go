package meta

import (
	"bytes"
	"cmp"

	"minikv/internal/errs"
	"minikv/internal/meta/metacmd"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// An import writes the versions that a key has in another store, oldest first, with commands that
// carry Command.Import. All but the newest go straight into tableVersions. Until the newest
// arrives, the key is unfinished: it is in no listing, and other reads and writes of it are
// refused. A key therefore appears with all its versions at once, and an older one is never
// current.
//
// The flag in the StackRow makes that check free for commands that read the row anyway. The
// ImportRow lets an interrupted import resume, and lets a bucket's imports be found without a scan
// of its keys.

// Limits of imports.
const (
	importListBytesMax = 32                         // Import.List is a digest
	discardVersionsMax = metacmd.DiscardVersionsMax // bounds the work of one DiscardImport (M6)
	importKeysMax      = 1000                       // keys in an ImportsAnswer
)

func importKey(bucket []byte, key string) []byte { return namedKey(tableImports, bucket, key) }

// importOf returns the ImportRow of a key, or an empty row if it has none.
func importOf(r getter, bucket []byte, key string) (*metapb.ImportRow, error) {
	row := new(metapb.ImportRow)
	_, err := load(r, importKey(bucket, key), row)
	return row, err
}

func importBegun(row *metapb.ImportRow) bool { return row.Written > 0 || len(row.Upload) > 0 }

func (t *txn) storeImport(b *metapb.BucketRow, key string, row *metapb.ImportRow) error {
	if importBegun(row) {
		return t.store(importKey(b.Id, key), row)
	}
	_, found, err := t.peek(importKey(b.Id, key))
	if found {
		t.remove(importKey(b.Id, key))
	}
	return err
}

// finishedStackOf is like stackOf, but refuses with errs.Unavailable if the key is unfinished.
func finishedStackOf(r getter, bucket []byte, key string) (*metapb.StackRow, error) {
	s, err := stackOf(r, bucket, key)
	if s.Unfinished {
		err = refuse(errs.Unavailable, object.Unfinished)
	}
	return s, err
}

// checkFinished refuses with errs.Unavailable if a key, whose current object is cur, is unfinished.
func (t *txn) checkFinished(b *metapb.BucketRow, key string, cur *metapb.ObjectRow) (err error) {
	if cur == nil && b.Versioning != metapb.Versioning_UNVERSIONED {
		_, err = finishedStackOf(t, b.Id, key)
	}
	return err
}

// currentFor is like current, for a write with the conditions c. Those must not take an unfinished
// key for a missing one. A write without conditions is refused later, by push.
func (t *txn) currentFor(b *metapb.BucketRow, key string, c *metapb.Conditions) (*metapb.ObjectRow, error) {
	cur, err := t.current(b.Id, key)
	if err == nil && c != nil {
		err = t.checkFinished(b, key, cur)
	}
	return cur, err
}

// knownToImport reports whether a key is known locally, or has a current delete marker. Without an
// origin, only the StackRow shows the latter.
func knownToImport(r getter, b *metapb.BucketRow, key string) (bool, error) {
	if known, err := knownLocally(r, b, key); known || err != nil || b.Versioning == metapb.Versioning_UNVERSIONED {
		return known, err
	}
	s, err := stackOf(r, b.Id, key)
	return s.Marker != nil, err
}

// acceptImport refuses a command of an import unless it is for the key's next version. It aborts
// the upload of an earlier attempt, and returns the key's progress, which the caller stores.
func (t *txn) acceptImport(b *metapb.BucketRow, key string) (*metapb.ImportRow, error) {
	v := t.c.Import
	validPosition := v.Position < v.Count && len(v.List) > 0 && len(v.List) <= importListBytesMax
	validUUID := len(v.Uuid) == 0 || len(v.Uuid) == object.UUIDLen
	validETag := v.DeleteMarker || len(v.Etag) == etagLen
	switch {
	case !validPosition || !validUUID || !validETag || t.c.Replica != nil:
		return nil, refuse(errs.Invalid, "the imported version has no valid position, UUID or ETag")
	case b.Origin != v.Origin:
		return nil, refuse(errs.SourceChanged, "the bucket %q has an origin that the import does not come from, or no longer has one", b.Name)
	case b.Versioning == metapb.Versioning_UNVERSIONED && (v.Count > 1 || len(v.Uuid) > 0 || v.DeleteMarker):
		return nil, refuse(errs.InvalidBucketState, "the key has versions, but the bucket %q has no versioning: enable it", b.Name)
	}
	if err := t.checkImportTarget(b, key); err != nil {
		return nil, err
	}
	progress, err := importOf(t, b.Id, key)
	if err != nil {
		return nil, err
	}
	// All versions of a key must come, in order, from the same listing of the source.
	otherList := v.Position > 0 && !bytes.Equal(progress.List, v.List)
	if progress.Written != v.Position || otherList {
		return nil, refuse(errs.Conflict, "another import has written or discarded versions of the key")
	}
	progress.List = v.List
	if err := t.announceLevel(); err != nil {
		return progress, err
	}
	return progress, t.abortImportUpload(b, key, progress)
}

// checkImportTarget refuses an import onto a key that is known, unless the import has one version
// and names the key's newest one.
func (t *txn) checkImportTarget(b *metapb.BucketRow, key string) error {
	v := t.c.Import
	if len(v.After) == 0 {
		known, err := knownToImport(t, b, key)
		if err == nil && known {
			return preconditionFailed(object.IfNoneMatch)
		}
		return err
	}
	cur, err := t.current(b.Id, key)
	if err != nil {
		return err
	}
	s, err := stackOf(t, b.Id, key)
	if err != nil {
		return err
	}
	newest := cmp.Or(cur, s.Marker)
	if newest == nil || v.Count > 1 || !bytes.Equal(v.After, object.Fingerprint(newest)) {
		return preconditionFailed(object.IfMatch)
	}
	return nil
}

func (t *txn) importMarker(b *metapb.BucketRow, key string) (*metapb.ObjectRow, error) {
	if err := checkKey(key); err != nil {
		return nil, err
	}
	old, err := t.current(b.Id, key)
	if err != nil {
		return nil, err
	}
	row := &metapb.ObjectRow{Version: t.version(), DeleteMarker: true, Owner: b.Owner}
	return row, t.publish(b, key, row, old)
}

// prepareImported gives a new row the ID, time and digests that it had at its source, and advances
// the import of its key.
func (t *txn) prepareImported(b *metapb.BucketRow, key string, row *metapb.ObjectRow) error {
	progress, err := t.acceptImport(b, key)
	if err != nil {
		return err
	}
	v := t.c.Import
	row.Uuid = v.Uuid
	row.NullVersion = len(v.Uuid) == 0
	row.ModifiedMs = v.ModifiedMs
	row.Etag, row.EtagParts = v.Etag, v.EtagParts
	row.OpaqueEtag = v.OpaqueEtag
	row.Checksum = v.Checksum
	if v.Split {
		row.Parts = 0
	}
	progress.Written++
	if progress.Written == v.Count {
		progress.Reset()
	}
	return t.storeImport(b, key, progress)
}

// pushImported is push for an imported version, which gets no default retention. It replaces a null
// version only if it goes on top of a key that exists.
func (t *txn) pushImported(b *metapb.BucketRow, key string, row, old *metapb.ObjectRow) error {
	s, err := stackOf(t, b.Id, key)
	if err != nil {
		return err
	}
	taken, err := hasUUID(t, b.Id, key, row.Uuid)
	if err != nil {
		return err
	}
	if row.NullVersion && len(t.c.Import.After) > 0 {
		if old, err = t.dropNull(b, key, s, old); err != nil {
			return err
		}
	}
	secondNull := row.NullVersion && len(s.Null) > 0
	if taken || secondNull {
		return refuse(errs.Invalid, "two imported versions have the id %s", object.VersionID(row))
	}
	s.Unfinished = t.c.Import.Position+1 < t.c.Import.Count
	if !s.Unfinished {
		return t.putOnTop(b, key, s, row, old)
	}
	row.ReplacedMs = t.c.Import.ReplacedMs
	return t.putBelow(b, key, s, row)
}

// beginImportUpload makes a new upload the only one of its key's import.
func (t *txn) beginImportUpload(b *metapb.BucketRow, up *metapb.UploadRow) error {
	progress, err := t.acceptImport(b, up.Key)
	if err != nil {
		return err
	}
	progress.Upload, up.Imported = up.Id, true
	return t.storeImport(b, up.Key, progress)
}

// abortImportUpload aborts the upload in progress, unless this command has just completed it.
func (t *txn) abortImportUpload(b *metapb.BucketRow, key string, progress *metapb.ImportRow) error {
	if len(progress.Upload) == 0 {
		return nil
	}
	up, at := new(metapb.UploadRow), uploadKey(b.Id, key, progress.Upload)
	progress.Upload = nil
	if found, err := t.load(at, up); err != nil || !found {
		return err
	}
	return t.dropUpload(b, at, up)
}

// forgetImportUpload removes an aborted upload from the progress of its import.
func (t *txn) forgetImportUpload(b *metapb.BucketRow, key string) error {
	progress, err := importOf(t, b.Id, key)
	if err != nil {
		return err
	}
	progress.Upload = nil
	return t.storeImport(b, key, progress)
}

// discardImport does one step of removing what an import has written of an unfinished key. No
// client has seen those versions here, so they enter no history or feed, and their locks do not
// apply.
func (t *txn) discardImport(op *metapb.DiscardImport, res *metapb.Result) error {
	b, err := t.bucket(op.Bucket)
	if err != nil {
		return err
	}
	progress, err := importOf(t, b.Id, op.Key)
	if err != nil {
		return err
	}
	r := new(metapb.ReleaseResult)
	err = scanTable(t.b, appendEscaped(tableKey(tableVersions, b.Id), op.Key), func(at, value []byte) (bool, error) {
		if r.Released == min(progress.Written, discardVersionsMax) {
			return false, nil
		}
		row := new(metapb.ObjectRow)
		if err := decodeRow(value, row); err != nil {
			return false, err
		}
		r.Released++
		t.remove(bytes.Clone(at))
		t.unindexUUID(b, op.Key, row)
		return true, t.discardNoncurrent(b, removalPermit{row})
	})
	if err != nil {
		return err
	}
	progress.List = nil
	progress.Written -= r.Released
	r.Done = progress.Written == 0
	if r.Done && r.Released > 0 {
		t.remove(stackKey(b.Id, op.Key))
	}
	res.Value = &metapb.Result_Released{Released: r}
	if err := t.announceLevel(); err != nil {
		return err
	}
	if err := t.abortImportUpload(b, op.Key, progress); err != nil {
		return err
	}
	return t.storeImport(b, op.Key, progress)
}

func (v *view) imports(q *metapb.ImportsQuery) (*metapb.ImportsAnswer, error) {
	b, err := v.bucket(q.Bucket)
	if err != nil {
		return nil, err
	}
	a := new(metapb.ImportsAnswer)
	if q.Key == "" {
		return a, scanTable(v.s, tableKey(tableImports, b.Id), func(k, _ []byte) (bool, error) {
			a.Keys = append(a.Keys, string(k[objectKeyAt:]))
			return len(a.Keys) < importKeysMax, nil
		})
	}
	progress, err := importOf(v.s, b.Id, q.Key)
	if err != nil {
		return nil, err
	}
	if importBegun(progress) {
		a.Progress = progress
	}
	a.Known, err = knownToImport(v.s, b, q.Key)
	return a, err
}
