package meta

import (
	"bytes"
	"cmp"

	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// createUpload starts a multipart upload. Upload IDs sort by initiation, and the ID later becomes
// the body ID of the completed object.
func (t *txn) createUpload(op *metapb.CreateUpload, res *metapb.Result) error {
	if err := checkKey(op.Key); err != nil {
		return err
	}
	if err := t.checkSeal(op.Seal, nil); err != nil {
		return err
	}
	b, err := t.bucket(op.Bucket)
	if err != nil {
		return err
	}
	if err := checkKeySlash(b, op.Key); err != nil {
		return err
	}
	typ, err := uploadChecksumType(op)
	if err != nil {
		return err
	}
	if err := t.checkACL(op.Acl); err != nil {
		return err
	}
	if err := t.checkLock(b, op.Lock); err != nil {
		return err
	}
	if err := t.checkUploadConditions(b, op.Key, op.Conditions); err != nil {
		return err
	}
	row := &metapb.UploadRow{
		Id: t.newID(0), Key: op.Key, Owner: op.Owner, Initiator: cmp.Or(op.Initiator, op.Owner), InitiatedMs: t.now(), Attributes: op.Attributes,
		Tags: op.Tags, ChecksumAlgorithm: op.ChecksumAlgorithm, ChecksumType: uint32(typ), Initiated: t.version(), Acl: op.Acl,
		Lock: op.Lock, Seal: op.Seal, StartedBy: op.StartedBy, Conditions: op.Conditions,
	}
	if u, err := t.usage(bucketUsageKey(b.Id), false); err != nil {
		return err
	} else if u != nil {
		row.Bytes = new(uint64)
	}
	if t.c.Import != nil {
		if err := t.beginImportUpload(b, row); err != nil {
			return err
		}
	}
	t.stats.uploads++
	res.Value = &metapb.Result_Upload{Upload: row}
	return t.store(uploadKey(b.Id, op.Key, row.Id), row)
}

// checkUploadConditions evaluates the conditions of an upload, if it has any. The check at
// completion protects the key. The one at creation spares the client the transfer.
func (t *txn) checkUploadConditions(b *metapb.BucketRow, key string, c *metapb.Conditions) error {
	if c == nil {
		return nil
	}
	current, err := t.currentFor(b, key, c)
	if err != nil {
		return err
	}
	return checkWrite(c, current)
}

func uploadChecksumType(op *metapb.CreateUpload) (digest.Type, error) {
	a, typ := digest.Algorithm(op.ChecksumAlgorithm), digest.Type(op.ChecksumType)
	switch {
	case op.ChecksumAlgorithm > 255 || op.ChecksumType > 255:
		return 0, refuse(errs.InvalidRequest, "unknown checksum algorithm or type")
	case a == digest.None && typ == digest.NoType:
		return digest.NoType, nil
	case a == digest.None:
		return 0, refuse(errs.InvalidRequest, "a checksum type needs a checksum algorithm")
	case typ == digest.NoType:
		typ = digest.DefaultType(a)
	}
	if !digest.Possible(a, typ) {
		return 0, refuse(errs.InvalidRequest, "the %s checksum type cannot be used with the %s checksum algorithm", typ, a)
	}
	return typ, nil
}

// upload returns the open upload that ref names, with its bucket and the key of its row. It refuses
// with errs.NoSuchUpload if there is no such upload.
func (t *txn) upload(ref *metapb.UploadRef) (b *metapb.BucketRow, row *metapb.UploadRow, key []byte, err error) {
	if b, err = t.bucket(ref.GetBucket()); err != nil {
		return nil, nil, nil, err
	}
	if len(ref.UploadId) != idLen {
		return nil, nil, nil, noSuchUpload()
	}
	key = uploadKey(b.Id, ref.Key, ref.UploadId)
	row = new(metapb.UploadRow)
	found, err := t.load(key, row)
	if err != nil {
		return b, row, key, err
	}
	// Clients can abort the upload of an import, but neither change nor complete it.
	fromImport := t.c.Import != nil
	accessible := row.Imported == fromImport || t.c.GetAbortUpload() != nil
	if !found || !accessible {
		return b, row, key, noSuchUpload()
	}
	return b, row, key, nil
}

func noSuchUpload() error {
	return refuse(errs.NoSuchUpload, "the upload does not exist; it may have been completed or aborted")
}

// abortUpload ends an upload immediately. Its parts are released later through the deletion queue.
func (t *txn) abortUpload(op *metapb.AbortUpload) error {
	b, row, key, err := t.upload(op.Upload)
	if err != nil {
		return err
	}
	return t.dropUpload(b, key, row)
}

// dropUpload aborts the upload whose row is stored under key.
func (t *txn) dropUpload(b *metapb.BucketRow, key []byte, row *metapb.UploadRow) error {
	if row.Imported {
		if err := t.forgetImportUpload(b, row.Key); err != nil {
			return err
		}
	}
	if err := t.countPartBytes(b, -int64(row.GetBytes())); err != nil {
		return err
	}
	return t.endUpload(key, row.Id)
}

func (t *txn) endUpload(key, id []byte) error {
	t.remove(key)
	t.stats.uploads--
	return t.enqueue(&metapb.QueueRow{BodyId: id})
}

// putPart stores a part, replacing any earlier part with the same number.
func (t *txn) putPart(op *metapb.PutPart, res *metapb.Result) error {
	b, up, upKey, err := t.upload(op.Upload)
	if err != nil {
		return err
	}
	row := &metapb.PartRow{
		Number: op.Number, Etag: op.Etag, Size: op.Size, ModifiedMs: t.now(), Checksums: op.Checksums,
	}
	if err := checkPart(up, row); err != nil {
		return err
	}
	if op.EncryptsUpload {
		if err := t.encryptUpload(upKey, up); err != nil {
			return err
		}
	}
	if op.EncryptsPart {
		if err := t.keepPartTime(up, row); err != nil {
			return err
		}
	}
	if row.Slices, err = t.newRun(up, op.Written, op.Size); err != nil {
		return err
	}
	return t.storePart(b, upKey, up, row, res)
}

// copyPart creates a part from a byte range of an object. The gateway has read the range to compute
// its digests, so the source must still be the same version.
func (t *txn) copyPart(op *metapb.CopyPart, res *metapb.Result) error {
	b, up, upKey, err := t.upload(op.Upload)
	if err != nil {
		return err
	}
	if len(op.GetSource().GetExpect()) == 0 {
		return refuse(errs.Invalid, "the copy does not say which version it read")
	}
	src, err := t.source(op.Source)
	if err != nil {
		return err
	}
	row := &metapb.PartRow{
		Number: op.Number, Etag: op.Etag, Size: op.Length, ModifiedMs: t.now(), Checksums: op.Checksums,
	}
	if err := checkPart(up, row); err != nil {
		return err
	}
	if op.EncryptsUpload {
		if err := t.encryptUpload(upKey, up); err != nil {
			return err
		}
	}
	another := up.Seal.GetKind() == object.SealedByCustomer && op.Written != nil // the SSE-C key may differ from the source's
	// The source may have been staged when the gateway read it, and moved to volumes since.
	moved := t.follows(copiesMovedSources) && op.Written != nil && src.Size <= object.InlineMax
	if src.Inline || moved || another || !object.SealedAlike(up.Seal, src.Seal) {
		if !src.Inline && op.Written == nil && op.Length > 0 {
			return refuse(errs.SourceChanged, "the source is sealed otherwise than the upload: its bytes are written anew")
		}
		row.Slices, err = t.newRun(up, op.Written, op.Length)
		if err != nil {
			return err
		}
		return t.storePart(b, upKey, up, row, res)
	}
	if op.Written != nil {
		return refuse(errs.Invalid, "the source has bytes on volumes; they are referenced")
	}
	if row.Slices, err = t.slicesOf(src, op.Offset, op.Length, t.partSlicesMax(op.Number)); err != nil {
		return err
	}
	if err := t.changeSlices(row, noRef, liveRef); err != nil {
		return err
	}
	return t.storePart(b, upKey, up, row, res)
}

// newRun verifies and publishes the run that holds a part's data, and returns the part's slices.
func (t *txn) newRun(up *metapb.UploadRow, w *metapb.Written, size uint64) ([]*metapb.Slice, error) {
	if w.GetInline() != nil {
		return nil, refuse(errs.Invalid, "parts are not inline")
	}
	if err := t.verifyWrite(w, size); err != nil {
		return nil, err
	}
	if err := t.checkSeal(sealOfPart(up, w), w); err != nil {
		return nil, err
	}
	if err := t.checkUnpublished(w.GetRun()); err != nil {
		return nil, err
	}
	if w == nil {
		return nil, nil
	}
	return []*metapb.Slice{object.NewSlice(w.Run, 0, size)}, t.publishRun(w)
}

func (t *txn) storePart(b *metapb.BucketRow, upKey []byte, up *metapb.UploadRow, row *metapb.PartRow, res *metapb.Result) error {
	t.noteWriter(b)
	key := partKey(up.Id, row.Number)
	old := new(metapb.PartRow)
	found, err := t.load(key, old)
	if err != nil {
		return err
	}
	if found {
		if err := t.changeSlices(old, liveRef, noRef); err != nil {
			return err
		}
	}
	if up.Bytes != nil {
		by := int64(row.Size) - int64(old.Size)
		*up.Bytes = uint64(int64(*up.Bytes) + by)
		if err := t.countPartBytes(b, by); err != nil {
			return err
		}
		if err := t.store(upKey, up); err != nil {
			return err
		}
	}
	put := &metapb.PutResult{Version: t.version(), Etag: row.Etag, ModifiedMs: row.ModifiedMs, Size: row.Size}
	if len(row.Checksums) > 0 {
		put.Checksum = row.Checksums[0]
	}
	res.Value = &metapb.Result_Put{Put: put}
	return t.store(key, row)
}

// checkPart validates the number, size, ETag and checksums of a part. The part must have a checksum
// of the upload's algorithm, if the upload has one.
func checkPart(up *metapb.UploadRow, p *metapb.PartRow) error {
	switch {
	case p.Number < 1 || p.Number > object.PartsMax:
		return refuse(errs.Invalid, "part numbers are 1 to %d", object.PartsMax)
	case p.Size > object.PartBytesMax:
		return refuse(errs.EntityTooLarge, "%d bytes; a part has at most %d", p.Size, uint64(object.PartBytesMax))
	case len(p.Etag) != etagLen:
		return refuse(errs.Invalid, "a part needs an ETag of %d bytes", etagLen)
	case up.ChecksumAlgorithm != 0 && partChecksum(p, up.ChecksumAlgorithm) == nil:
		return refuse(errs.InvalidRequest, "the upload needs a %s checksum of every part", digest.Algorithm(up.ChecksumAlgorithm))
	}
	for _, c := range p.Checksums {
		if _, err := rowDigest(c); err != nil {
			return err
		}
	}
	return nil
}

// partChecksum returns the part's checksum of the given algorithm, or nil if it has none.
func partChecksum(p *metapb.PartRow, algorithm uint32) *metapb.Checksum {
	for _, c := range p.Checksums {
		if c.Algorithm == algorithm {
			return c
		}
	}
	return nil
}

// rowDigest converts the stored checksum of a part, which covers all of the part's bytes, to a
// digest.Checksum.
func rowDigest(c *metapb.Checksum) (digest.Checksum, error) {
	if c.GetAlgorithm() > 255 {
		return digest.Checksum{}, refuse(errs.InvalidRequest, "unknown checksum algorithm")
	}
	d, err := digest.New(digest.Algorithm(c.GetAlgorithm()), c.GetValue())
	if err != nil {
		return d, refuse(errs.InvalidRequest, "%s", errs.Message(err))
	}
	return d, nil
}

func checksumRow(d digest.Checksum) *metapb.Checksum {
	return &metapb.Checksum{
		Algorithm: uint32(d.Algorithm), Type: uint32(d.Type), Value: bytes.Clone(d.Bytes()), Parts: d.Parts,
	}
}
