package objects

import (
	"context"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/payload"
	"minikv/gateway/payload/sse"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// CopyPartRequest holds the arguments of CopyPart.
type CopyPartRequest struct {
	UploadTarget
	Number uint32
	Source CopySource
	// Range is the offset and length in bytes, or nil for the whole source. A range that extends past
	// the end of the source is errs.Invalid.
	Range *[2]uint64
	// Customer is the upload's SSE-C key, or nil.
	Customer []byte

	to             destination
	encryptsUpload bool // the source is encrypted, and the upload is not yet
}

// CopyPart creates a part that references a range of an existing object. It writes data only if the
// source is inline, is encrypted differently, or stores the range in too many slices. It reads the
// range once to compute its digests, unless the range is exactly one part or a whole single-part
// object that already has the upload's checksum.
func (o *Objects) CopyPart(ctx context.Context, req CopyPartRequest) (*PartResult, error) {
	const op = "objects.CopyPart"
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	if err := req.requireAction(iam.PutObject); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if err := req.Source.requireAction(iam.GetObject); err != nil {
		return nil, errs.Wrap(op, err)
	}
	for try := 1; ; try++ {
		made, err := o.copyPart(ctx, &req)
		if err == nil {
			return made, nil
		}
		switch {
		case !errs.Is(err, errs.SourceChanged):
			return nil, errs.Wrap(op, err)
		case try == openTriesMax:
			return nil, errs.WrapKind(op, errs.Unavailable, err)
		}
	}
}

// copyPart makes one attempt at CopyPart: it gets the digests of one version of the source, and
// proposes the part. It returns errs.SourceChanged if that version is gone, or if the upload has
// been encrypted meanwhile.
func (o *Objects) copyPart(ctx context.Context, req *CopyPartRequest) (*PartResult, error) {
	up, err := o.openUpload(ctx, &req.UploadTarget)
	if err != nil {
		return nil, err
	}
	s, err := o.cipherForPart(ctx, &req.ask, up.Seal, req.Customer)
	if err != nil {
		return nil, err
	}
	algorithm := orDefault(digest.Algorithm(up.ChecksumAlgorithm))
	req.to = destination{req.Bucket(), up.Attributes}
	defer o.readers.enter().leave()
	var hint uint64
	if req.Range != nil {
		hint = req.Range[0]
	}
	src, err := o.sourceOf(ctx, &req.Source, GetRequest{WantBody: true, Offset: hint})
	if err != nil {
		return nil, err
	}
	off, n := uint64(0), src.Size
	if req.Range != nil {
		off, n = req.Range[0], req.Range[1]
	}
	if req.Range != nil && off >= src.Size {
		return nil, errs.E("objects.CopyPart", errs.InvalidRequest, "The specified copy range is invalid for the source object size: %d", src.Size)
	}
	if n > src.Size-off {
		return nil, errs.E("objects.CopyPart", errs.Invalid, "Range specified is not valid for source object of size: %d", src.Size)
	}
	if n > object.PartBytesMax { // fail before the range is read for its digests
		return nil, errs.E("objects.CopyPart", errs.EntityTooLarge,
			"%d bytes of the source; a part has at most %d", n, uint64(object.PartBytesMax))
	}
	if err := o.unlockSource(ctx, &req.Source, src); err != nil {
		return nil, err
	}
	req.encryptsUpload = up.Seal == nil && src.Row.Seal != nil
	if req.encryptsUpload {
		if s, err = o.cipherToEncryptUpload(ctx, &req.Permit); err != nil {
			return nil, err
		}
		up = proto.CloneOf(up)
		up.Seal = s.row()
	}
	made, ok := src.recordedDigests(off, n, algorithm)
	var writes []*payload.Write
	switch {
	case n > 0 && (src.Row.Inline || !sameEncryption(s.row(), src.Row.Seal, req.Customer, req.Source.Customer)):
		w, err := o.writeRange(ctx, req.to, src, off, n, algorithm, s.encryptionKey())
		if err != nil {
			return nil, err
		}
		writes = []*payload.Write{w}
		made = &PartResult{ETag: etagOf(s.row(), &w.Sums), Size: n, Checksums: recordedChecksums(&w.Sums, algorithm, nil)}
	case !ok:
		sums, err := src.computeDigests(ctx, off, n, algorithm)
		if err != nil {
			return nil, err
		}
		made = &PartResult{ETag: etagOf(s.row(), &sums), Size: n, Checksums: recordedChecksums(&sums, algorithm, nil)}
	}
	made.Source, made.Upload = src.Row, up
	res, err := o.publish(ctx, "", writes, func(written []*metapb.Written) *metapb.Command {
		var bytes *metapb.Written
		if len(written) > 0 {
			bytes = written[0]
		}
		source := req.Source.row(src.Row.Version, req.Source.objectDigest())
		return &metapb.Command{Op: &metapb.Command_CopyPart{CopyPart: &metapb.CopyPart{
			Upload: req.upload(), Number: req.Number, Source: source, Offset: off, Length: n,
			Etag: made.ETag[:], Checksums: made.Checksums, Written: bytes, EncryptsUpload: req.encryptsUpload,
		}}}
	}, &req.Source.Permit, &req.Permit)
	if errs.Is(err, errs.LimitExceeded) && len(writes) == 0 {
		made, err = o.rewritePart(ctx, req, src, off, n, algorithm, s)
		if err == nil {
			made.Upload = up
		}
		return made, err
	}
	if err != nil {
		return nil, err
	}
	made.ModifiedMs = res.GetPut().GetModifiedMs()
	return made, nil
}

// rewritePart stores a range as a part with its own copy of the data, after the coordinator has
// refused to reference so many slices. The coordinator checks the source's conditions before that
// refusal, so they need no second check.
func (o *Objects) rewritePart(ctx context.Context, req *CopyPartRequest, src *Object, off, n uint64, own digest.Algorithm, s *writeCipher) (*PartResult, error) {
	w, err := o.writeRange(ctx, req.to, src, off, n, own, s.encryptionKey())
	if err != nil {
		return nil, err
	}
	made := &PartResult{ETag: etagOf(s.row(), &w.Sums), Size: n, Checksums: recordedChecksums(&w.Sums, own, nil), Source: src.Row}
	res, err := o.publish(ctx, "", []*payload.Write{w}, func(written []*metapb.Written) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{
			Upload: req.upload(), Number: req.Number, Size: n, Etag: made.ETag[:], Checksums: made.Checksums, Written: written[0],
			EncryptsUpload: req.encryptsUpload,
		}}}
	}, &req.Source.Permit, &req.Permit)
	if err != nil {
		return nil, err
	}
	made.ModifiedMs = res.GetPut().GetModifiedMs()
	return made, nil
}

// writeRange copies a range of a source to new blobs, for when the source's data cannot be shared.
func (o *Objects) writeRange(ctx context.Context, to destination, src *Object, off, n uint64, own digest.Algorithm, key *sse.Key) (*payload.Write, error) {
	r, err := src.openRange(ctx, off, n)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return o.write(ctx, Body{Reader: r, Size: int64(n), to: to}, digest.SetOf(own), 0, key)
}

// recordedDigests returns the ETag and checksum of a range if the metadata already has them. That
// requires the range to be exactly one part, or the whole of a single-part object.
func (obj *Object) recordedDigests(off, n uint64, own digest.Algorithm) (*PartResult, bool) {
	etag, sums := obj.Row.Etag, []*metapb.Checksum{obj.Row.Checksum}
	if obj.Row.Parts > 0 {
		p := obj.partAt(off, n)
		if p == nil {
			return nil, false
		}
		etag, sums = p.Etag, p.Checksums
	} else if off != 0 || n != obj.Size || obj.Row.EtagParts > 0 || obj.Row.OpaqueEtag {
		return nil, false
	}
	made := &PartResult{Size: n}
	if copy(made.ETag[:], etag) != len(made.ETag) {
		return nil, false
	}
	for _, c := range sums {
		if d := DigestChecksum(c); d.Algorithm == own && d.Type == digest.FullObject {
			made.Checksums = append(made.Checksums, c)
			return made, true
		}
	}
	return nil, false
}

// partAt returns the part that covers exactly the given range, or nil. It searches only the page of
// parts that was read with the object's row.
func (obj *Object) partAt(off, n uint64) *metapb.PartRow {
	for _, p := range obj.parts {
		if p.Completed && p.Offset == off && p.Size == n {
			return p
		}
	}
	return nil
}

// computeDigests reads a range to compute its MD5 and one checksum. The range is limited to the
// maximum size of a part, because the client waits for the read.
func (obj *Object) computeDigests(ctx context.Context, off, n uint64, own digest.Algorithm) (digest.Sums, error) {
	if n > object.PartBytesMax {
		return digest.Sums{}, errs.E("objects.sums", errs.InvalidRequest,
			"The specified copy source is larger than the maximum allowable size for a copy source: %d", uint64(object.PartBytesMax))
	}
	r, err := obj.openRange(ctx, off, n)
	if err != nil {
		return digest.Sums{}, err
	}
	defer r.Close()
	h := digest.NewHasher(digest.Options{MD5: true, Checksums: digest.SetOf(own)})
	defer h.Release()
	if _, err := r.WriteTo(h); err != nil {
		return digest.Sums{}, err
	}
	return h.Sums(), nil
}
