package objects

import (
	"bytes"
	"context"

	"minikv/gateway/payload"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// encryptCopy chooses the encryption of a copy and records it in made. If the copy cannot share the
// source's data, encryptCopy rewrites the data, gives the copy its own ETag and checksum, and
// returns the write. It sets *expect to the source version if the result depends on that version.
func (o *Objects) encryptCopy(ctx context.Context, req *CopyRequest, expect *[]byte, made *metapb.CopyObject) ([]*payload.Write, error) {
	want := req.Encryption
	if want.Kind == 0 {
		want = o.defaultEncryption(req.bucket)
	}
	leave := o.readers.enter().leave
	defer leave()
	src, err := o.sourceOf(ctx, &req.Source, GetRequest{WantBody: true})
	if err != nil {
		return nil, err
	}
	if err := o.unlockSource(ctx, &req.Source, src); err != nil {
		return nil, err
	}
	if len(*expect) > 0 && !bytes.Equal(*expect, src.Row.Version) {
		return nil, errs.E("objects.Copy", errs.SourceChanged, "the source was replaced since it was read")
	}
	if want.Kind == 0 && src.Row.Seal != nil && req.Encryption.Kind == 0 { // the copy of an encrypted object must stay encrypted
		req.Encryption = Encryption{Kind: object.SealedByStore}
	}
	s, err := o.cipherForWrite(ctx, &req.Permit, req.Encryption)
	if err != nil {
		return nil, err
	}
	made.Seal = s.row()
	overflows := src.Row.Staged && o.staging.backlogged() // sharing staged data would add the copy to the full backlog
	if !overflows && sameEncryption(made.Seal, src.Row.Seal, want.Customer, req.Source.Customer) {
		if src.Row.Seal != nil {
			made.Seal.Customer = src.Row.Seal.Customer
			*expect = src.Row.Version
		}
		return nil, nil
	}
	if src.Size > object.PartBytesMax {
		return nil, errs.E("objects.Copy", errs.InvalidRequest,
			"The specified copy source is larger than the maximum allowable size for a copy source: %d", uint64(object.PartBytesMax))
	}
	own := copiedChecksum(req, src.Row)
	to := destination{req.Bucket(), req.Attributes}
	if !req.ReplaceAttributes {
		to.attributes = &metapb.Attributes{StorageClass: req.StorageClass, ContentEncoding: src.Row.Attributes.GetContentEncoding()}
	}
	w, err := o.writeRange(ctx, to, src, 0, src.Size, own, s.encryptionKey())
	if err != nil {
		return nil, err
	}
	etag := etagOf(made.Seal, &w.Sums)
	made.Etag = etag[:]
	made.Checksum = ProtoChecksum(w.Sums.Checksum(own))
	*expect = src.Row.Version
	return []*payload.Write{w}, nil
}

// ChangesEncryption reports whether a copy of an object onto itself counts as a change of its
// encryption: the request specifies one, has an SSE-C key for the source, or gets a default. The
// bucket's default always counts, and the store's default counts only for an unencrypted object.
func (o *Objects) ChangesEncryption(ctx context.Context, req *CopyRequest) (bool, error) {
	switch {
	case req.Encryption.Kind != 0 || len(req.Source.Customer) > 0:
		return true, nil
	case req.Source.bucket.encryption != nil:
		return true, o.Renew(ctx, &req.Permit) // the permit's cached bucket row may predate the default
	case o.encrypt.Kind == 0:
		return false, nil
	}
	src, err := o.sourceOf(ctx, &req.Source, GetRequest{})
	return err == nil && src.Row.Seal == nil, err
}

// copiedChecksum returns the checksum algorithm of a copy whose data is rewritten: the requested
// one, or else the source's.
func copiedChecksum(req *CopyRequest, src *metapb.ObjectRow) digest.Algorithm {
	if req.Checksum != digest.None {
		return req.Checksum
	}
	return orDefault(DigestChecksum(src.Checksum).Algorithm)
}

// unlockSource checks the SSE-C key for a copy's source, and that the caller may use the source's
// KMS key.
func (o *Objects) unlockSource(ctx context.Context, s *CopySource, src *Object) error {
	if err := src.Unlock(s.Customer); err != nil {
		return err
	}
	return o.mayDecrypt(ctx, &s.ask, src.Row)
}

// sameEncryption reports whether a copy and its source are encrypted in the same way, so that they
// can share data. The arguments a and b are their SSE-C keys.
func sameEncryption(to, from *metapb.Seal, a, b []byte) bool {
	return object.SealedAlike(to, from) && (to.GetKind() != object.SealedByCustomer || bytes.Equal(a, b))
}
