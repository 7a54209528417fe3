package objects

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/iam"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// CopySource is what a copy reads.
type CopySource struct {
	Permit                        // for iam.GetObject on the key
	Version    string             // as the client wrote it; "": the current one
	Conditions *metapb.Conditions // x-amz-copy-source-if-*
	Customer   []byte             // the key that seals it, if its writer brought one
}

// CopyRequest copies an object without moving bytes, unless the copy is sealed otherwise.
type CopyRequest struct {
	Permit     // for iam.PutObject on the key of the destination
	Source     CopySource
	Conditions *metapb.Conditions // on the destination
	// ReplaceAttributes and ReplaceTags are the directives; without them the source's are kept.
	ReplaceAttributes bool
	Attributes        *metapb.Attributes
	ReplaceTags       bool
	Tags              []*metapb.Pair
	ACL               *iam.ACL     // nil: private, whatever the source's is
	Lock              *metapb.Lock // nil: the bucket's default, whatever the source's is
	// StorageClass and Redirect are the copy's beside attributes of the source, whose own are not
	// copied. "": STANDARD, and none.
	StorageClass, Redirect string
	// Checksum asks for a checksum of the whole object; if the source has none of that algorithm, its
	// bytes are read once. None: the source's, which may be COMPOSITE.
	Checksum digest.Algorithm
	// Encryption is the copy's, whatever the source's is; but what is sealed does not become plain.
	Encryption Encryption
}

// Copy makes an object that references the source's body. errs.NoSuchKey, errs.NoSuchVersion,
// errs.DeleteMarker: the source; errs.Precondition: either's conditions.
func (o *Objects) Copy(ctx context.Context, req CopyRequest) (*metapb.PutResult, error) {
	const op = "objects.Copy"
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	err := req.requireAction(iam.PutObject)
	if err == nil {
		err = req.Source.requireAction(iam.GetObject)
	}
	if err == nil && !req.ReplaceTags {
		err = o.authorizeTagCopy(ctx, &req)
	}
	if err == nil {
		extras := append(extraActions(req.Conditions, req.Tags), lockActions(req.Lock)...)
		if !req.ReplaceTags {
			extras = append(extras, iam.PutObjectTagging)
		}
		err = o.authorizeExtras(ctx, &req.Permit, req.ACL, extras...)
	}
	if err == nil {
		err = o.raiseLevelForACL(ctx, &req.Permit, req.ACL)
	}
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	for try := 1; ; try++ {
		res, err := o.copy(ctx, req)
		if err == nil {
			return res, nil
		}
		switch {
		case !errs.Is(err, errs.SourceChanged) && !errors.Is(err, errDefaultEncryptionChanged):
			return nil, errs.Wrap(op, err)
		case try == openTriesMax:
			return nil, errs.WrapKind(op, errs.Unavailable, err)
		case errors.Is(err, errDefaultEncryptionChanged): // the next try needs the bucket's new default
			if err := o.reauthorize(ctx, &req.Permit); err != nil {
				return nil, errs.Wrap(op, err)
			}
		}
	}
}

// authorizeTagCopy sees to it that tags come along only for who may read them there and write them
// here. Others copy what has none.
func (o *Objects) authorizeTagCopy(ctx context.Context, req *CopyRequest) error {
	err := o.authorizeExtras(ctx, &req.Source.Permit, nil, iam.GetObjectTagging)
	if err == nil {
		ask := req.ask
		err = o.authorizeWith(ctx, &req.Permit, func(b bucketAccess) error { return ask.authorizeAction(iam.PutObjectTagging, ask.Key, b) })
	}
	if err == nil {
		return nil
	}
	req.Source.rule = nil
	src, missing := o.sourceOf(ctx, &req.Source, GetRequest{})
	if missing != nil {
		return missing
	}
	if len(src.Row.Tags) > 0 {
		return err
	}
	req.ReplaceTags = true // nor those that it gets meanwhile
	return nil
}

func (o *Objects) copy(ctx context.Context, req CopyRequest) (*metapb.PutResult, error) {
	expect, sum, err := o.readSource(ctx, &req)
	if err != nil {
		return nil, err
	}
	made := &metapb.CopyObject{
		Key: string(req.Key()), Conditions: req.Conditions,
		ReplaceAttributes: req.ReplaceAttributes, Attributes: req.Attributes, ReplaceTags: req.ReplaceTags, Tags: req.Tags,
		Checksum: sum, Lock: req.Lock,
	}
	writes, err := o.encryptCopy(ctx, &req, &expect, made)
	if err != nil {
		return nil, err
	}
	res, err := o.publish(ctx, "", writes, func(written []*metapb.Written) *metapb.Command {
		if len(written) > 0 {
			made.Written = written[0]
		}
		made.Owner, made.Acl = req.ownerAndACL(req.ACL)
		made.Source, made.Bucket = req.Source.row(expect, req.Source.objectDigest(ctx, o)), req.ref()
		return &metapb.Command{Op: &metapb.Command_CopyObject{CopyObject: made}}
	}, &req.Source.Permit, &req.Permit)
	if errors.Is(err, errDefaultEncryptionChanged) {
		abort(writes)
	}
	if err != nil && !needsObject(req.Conditions) {
		err = req.Source.hideMissingKey(req.Source.Key(), err)
	}
	if err != nil {
		return nil, err
	}
	return res.GetPut(), nil
}

// readSource finds what the copy has otherwise than its source: the storage class and where it
// redirects, which it puts into the request's attributes, and a checksum that the source lacks.
// expect is the version of which that is true; nil: any.
func (o *Objects) readSource(ctx context.Context, req *CopyRequest) (expect []byte, sum *metapb.Checksum, err error) {
	summed := req.Checksum != digest.None
	if req.ReplaceAttributes && !summed && !req.Source.dependsOnObject() {
		return nil, nil, nil
	}
	if summed {
		defer o.readers.enter()()
	}
	src, err := o.sourceOf(ctx, &req.Source, GetRequest{WantBody: summed})
	if err != nil {
		return nil, nil, err
	}
	if a := src.Row.Attributes; !req.ReplaceAttributes && (a.GetStorageClass() != req.StorageClass || a.GetRedirect() != req.Redirect) {
		req.ReplaceAttributes, req.Attributes, expect = true, new(metapb.Attributes), src.Row.Version
		proto.Merge(req.Attributes, a)
		req.Attributes.StorageClass, req.Attributes.Redirect = req.StorageClass, req.Redirect
	}
	if req.Source.dependsOnObject() {
		expect = src.Row.Version
	}
	if !summed {
		return expect, nil, nil
	}
	if err := o.unlockSource(ctx, &req.Source, src); err != nil {
		return nil, nil, err
	}
	if have := DigestChecksum(src.Row.Checksum); have.Algorithm != req.Checksum || have.Type != digest.FullObject {
		sums, err := src.computeDigests(ctx, 0, src.Size, req.Checksum)
		if err != nil {
			return nil, nil, err
		}
		sum = ProtoChecksum(sums.Checksum(req.Checksum))
	}
	return src.Row.Version, sum, nil
}

// row is the source as a command names it, of the given version or any.
func (s *CopySource) row(expect, seen []byte) *metapb.Source {
	return &metapb.Source{Seen: seen, Bucket: s.ref(), Key: string(s.Key()), Version: s.Version, Conditions: s.Conditions, Expect: expect}
}

// sourceOf reads the source's row, and what more the request says. It refuses what Apply would
// refuse.
func (o *Objects) sourceOf(ctx context.Context, s *CopySource, req GetRequest) (*Object, error) {
	const op = "objects.source"
	req.Bucket, req.Key, req.Version, req.Customer = s.ask.Bucket, s.Key(), s.Version, s.Customer
	src, err := o.stat(ctx, req)
	if err == nil {
		s.ask.setObject(src.Row)
		err = o.recheckOnRow(ctx, &s.Permit, src.Bucket)
	}
	if err == nil && s.dependsOnObject() { // whatever else was asked for
		err = o.authorizeOnRow(ctx, &s.ask, src.Bucket)
	}
	switch {
	case err != nil:
		return nil, err
	case src.Row == nil && s.Version == "", src.Row.GetDeleteMarker() && s.Version == "":
		return nil, s.hideMissingKey(s.Key(), errs.E(op, errs.NoSuchKey, "the copy source does not exist"))
	case src.Row == nil:
		return nil, errs.E(op, errs.NoSuchVersion, "the version of the copy source does not exist")
	case src.Row.DeleteMarker:
		return nil, errs.E(op, errs.DeleteMarker, "the copy source is a delete marker")
	}
	return src, nil
}
