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

// encryptCopy says how the copy is sealed. Unless the source is sealed alike, its bytes are
// written anew; then the copy has an ETag and a checksum of its own. It names the version
// of which that is true.
func (o *Objects) encryptCopy(ctx context.Context, req *CopyRequest, expect *[]byte, made *metapb.CopyObject) ([]*payload.Write, error) {
	want := req.Encryption
	if want.Kind == 0 {
		want = o.defaultEncryption(req.bucket)
	}
	if want.Kind == 0 && len(req.Source.Customer) == 0 && o.meta.Layout().GetCluster().GetLevel() < object.LevelSealed {
		return nil, nil // nothing is sealed
	}
	leave := o.readers.enter()
	defer leave()
	src, err := o.sourceOf(ctx, &req.Source, GetRequest{WantBody: true})
	if err == nil {
		err = o.unlockSource(ctx, &req.Source, src)
	}
	if err != nil {
		return nil, err
	}
	if len(*expect) > 0 && !bytes.Equal(*expect, src.Row.Version) {
		return nil, errs.E("objects.Copy", errs.SourceChanged, "the source was replaced since it was read")
	}
	if want.Kind == 0 && src.Row.Seal != nil && req.Encryption.Kind == 0 { // what is sealed does not become plain
		req.Encryption = Encryption{Kind: object.SealedByStore}
	}
	s, err := o.cipherForWrite(ctx, &req.Permit, req.Encryption)
	if err != nil {
		return nil, err
	}
	made.Seal = s.row()
	overflows := src.Row.Staged && o.staging.backlogged() // the copy would be staged, too
	if !overflows && sameEncryption(made.Seal, src.Row.Seal, want.Customer, req.Source.Customer) {
		if src.Row.Seal != nil {
			made.Seal.Customer, *expect = src.Row.Seal.Customer, src.Row.Version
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
	made.Etag, made.Checksum, *expect = etag[:], ProtoChecksum(w.Sums.Checksum(own)), src.Row.Version
	return []*payload.Write{w}, nil
}

// ChangesEncryption reports whether a copy of an object onto itself counts as a change of its
// encryption: the request names one, gives a customer key for the source, or gets a default. A
// default that the bucket's owner has set always counts, that of the store only for a plain object.
func (o *Objects) ChangesEncryption(ctx context.Context, req *CopyRequest) (bool, error) {
	switch {
	case req.Encryption.Kind != 0 || len(req.Source.Customer) > 0:
		return true, nil
	case req.Source.bucket.encryption != nil:
		return true, o.Renew(ctx, &req.Permit) // its row may be older than the default
	case o.encrypt.Kind == 0:
		return false, nil
	}
	src, err := o.sourceOf(ctx, &req.Source, GetRequest{})
	return err == nil && src.Row.Seal == nil, err
}

// copiedChecksum is the algorithm of a copy that is written anew: the one asked for, or the
// source's.
func copiedChecksum(req *CopyRequest, src *metapb.ObjectRow) digest.Algorithm {
	if req.Checksum != digest.None {
		return req.Checksum
	}
	return orDefault(DigestChecksum(src.Checksum).Algorithm)
}

// unlockSource checks the key that came for a source, and whether the asker may decrypt it.
func (o *Objects) unlockSource(ctx context.Context, s *CopySource, src *Object) error {
	if err := src.Unlock(s.Customer); err != nil {
		return err
	}
	return o.mayDecrypt(ctx, &s.ask, src.Row)
}

// sameEncryption says whether bytes of a source can stand in its copy as they are. a and b are the
// keys that clients brought for them.
func sameEncryption(to, from *metapb.Seal, a, b []byte) bool {
	return object.SealedAlike(to, from) && (to.GetKind() != object.SealedByCustomer || bytes.Equal(a, b))
}
