package objects

import (
	"context"
	"slices"

	"minikv/gateway/payload"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The copy of an encrypted object stays encrypted, also if it is made in parts. Clients choose the
// encryption before they name the source, so the first such part encrypts the upload.

// cipherToEncryptUpload returns the encryption that an upload gets from a copied part.
func (o *Objects) cipherToEncryptUpload(ctx context.Context, p *Permit) (*writeCipher, error) {
	if !o.HasLevel(object.LevelEncryptedLater) {
		return nil, errs.E("objects.CopyPart", errs.InvalidRequest, "The source is encrypted, and the multipart upload is not. "+
			"Request encryption for the copy, with --sse in the AWS CLI, or run minikv format raise.")
	}
	return o.newCipher(ctx, &p.ask, "", Encryption{Kind: object.SealedByStore})
}

// encryptParts replaces the unencrypted parts that req lists with encrypted ones. They keep their
// ETags and checksums. A repeated call continues where an interrupted one has stopped.
func (o *Objects) encryptParts(ctx context.Context, req *CompleteRequest) error {
	for after := uint32(0); ; {
		var err error
		if after, err = o.encryptNextPart(ctx, req, after); err != nil || after == 0 {
			return err
		}
	}
}

// encryptNextPart handles the first unencrypted part above the number after. It returns its number,
// or 0 if there is none.
func (o *Objects) encryptNextPart(ctx context.Context, req *CompleteRequest, after uint32) (uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	defer o.readers.enter().leave()
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListParts{ListParts: &metapb.ListPartsQuery{
		Bucket: string(req.ask.Bucket), Key: string(req.Key()), UploadId: req.ID[:], After: after, Limit: 1, Unencrypted: true,
	}}})
	up, parts := a.GetListParts().GetUpload(), a.GetListParts().GetParts()
	if err != nil || !up.GetEncryptedLater() || len(parts) == 0 {
		return 0, err
	}
	part := parts[0]
	if !slices.ContainsFunc(req.Parts, func(p *metapb.CompletePart) bool { return p.Number == part.Number }) {
		return part.Number, nil
	}
	s, err := o.cipherForPart(ctx, &req.ask, up.Seal, nil)
	if err != nil {
		return 0, err
	}
	r, err := o.store.NewReader(ctx, payload.EachSlice(part.Slices...), part.Size, payload.ReadOptions{})
	if err != nil {
		return 0, err
	}
	defer r.Close()
	w, err := o.write(ctx, Body{Reader: r, Size: int64(part.Size), to: destination{req.Bucket(), up.Attributes}}, 0, 0, s.encryptionKey())
	if err != nil {
		return 0, err
	}
	_, err = o.publish(ctx, "", []*payload.Write{w}, func(written []*metapb.Written) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{
			Upload: req.upload(), Number: part.Number, Size: part.Size, Etag: part.Etag, Checksums: part.Checksums,
			Written: written[0], EncryptsPart: true,
		}}}
	}, &req.Permit)
	return part.Number, err
}
