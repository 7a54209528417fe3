package objects

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// CopySource identifies the object that a copy reads.
type CopySource struct {
	Permit                        // for iam.GetObject on the key
	Version    string             // the version ID as the client sent it; "" for the current version
	Conditions *metapb.Conditions // x-amz-copy-source-if-*
	Customer   []byte             // the source's SSE-C key, or nil
}

// CopyRequest holds the arguments of Copy.
type CopyRequest struct {
	Permit     // for iam.PutObject on the destination key
	Source     CopySource
	Conditions *metapb.Conditions // preconditions on the destination
	// ReplaceAttributes and ReplaceTags select S3's REPLACE directive for the metadata and the tags.
	// If they are false, the copy gets the source's.
	ReplaceAttributes bool
	Attributes        *metapb.Attributes
	ReplaceTags       bool
	Tags              []*metapb.Pair
	ACL               *iam.ACL     // nil for a private copy; the source's ACL is never copied
	Lock              *metapb.Lock // nil for the bucket's default; the source's lock is never copied
	// StorageClass and Redirect apply when the other attributes come from the source, because these
	// two are never copied. Empty values mean STANDARD and no redirect.
	StorageClass, Redirect string
	// Checksum requests a full-object checksum. If the source has none with that algorithm, its data
	// is read once to compute it. With digest.None, the copy keeps the source's checksum, which may be
	// COMPOSITE.
	Checksum digest.Algorithm
	// Encryption is the encryption of the copy, which is not inherited from the source. However, the
	// copy of an encrypted source is always encrypted, with SSE-S3 if nothing else applies.
	Encryption Encryption
}

// Copy creates an object that shares the source's data. It normally writes no data, unless the copy
// is encrypted differently. It returns errs.NoSuchKey, errs.NoSuchVersion or errs.DeleteMarker if
// the source is missing, and errs.Precondition if a condition on the source or the destination
// fails.
func (o *Objects) Copy(ctx context.Context, req CopyRequest) (*metapb.PutResult, error) {
	const op = "objects.Copy"
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	if err := o.authorizeCopy(ctx, &req); err != nil {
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

// authorizeCopy checks the permits of both sides, and authorizes the conditions, tags, lock and ACL
// of the copy.
func (o *Objects) authorizeCopy(ctx context.Context, req *CopyRequest) (err error) {
	if err := req.requireAction(iam.PutObject); err != nil {
		return err
	}
	if err := req.Source.requireAction(iam.GetObject); err != nil {
		return err
	}
	if req.ACL, err = o.admittedACL(ctx, &req.Permit, req.ACL); err != nil {
		return err
	}
	if !req.ReplaceTags {
		if err := o.authorizeTagCopy(ctx, req); err != nil {
			return err
		}
	}
	extras := append(extraActions(req.Conditions, req.Tags), lockActions(req.Lock)...)
	if !req.ReplaceTags { // authorizeTagCopy may have set it
		extras = append(extras, iam.PutObjectTagging)
	}
	return o.authorizeExtras(ctx, &req.Permit, req.ACL, extras...)
}

// mayCopyTags authorizes reading tags at the source and writing them at the destination.
func (o *Objects) mayCopyTags(ctx context.Context, req *CopyRequest) error {
	if err := o.authorizeExtras(ctx, &req.Source.Permit, nil, iam.GetObjectTagging); err != nil {
		return err
	}
	ask := req.ask
	return o.authorizeWith(ctx, &req.Permit, func(b bucketAccess) error {
		return ask.authorizeAction(iam.PutObjectTagging, ask.Key, b)
	})
}

// authorizeTagCopy checks that the caller may read the source's tags and write tags at the
// destination. A caller without these permissions can still copy a source that has no tags.
func (o *Objects) authorizeTagCopy(ctx context.Context, req *CopyRequest) error {
	err := o.mayCopyTags(ctx, req)
	if err == nil {
		return nil
	}
	req.Source.rule, req.Permit.rule = nil, nil // reauthorization checks the main actions again
	src, missing := o.sourceOf(ctx, &req.Source, GetRequest{})
	if missing != nil {
		return missing
	}
	if len(src.Row.Tags) > 0 {
		return err
	}
	req.ReplaceTags = true // do not copy tags that the source gets after this check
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
		made.Source, made.Bucket = req.Source.row(expect, req.Source.objectDigest()), req.ref()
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

// readSource reads the source if the copy may differ from it. It puts a different storage class or
// redirect into req.Attributes, and returns a requested checksum that the source lacks as sum. The
// result expect is the source version that these values or the permit depend on, or nil if any
// version will do.
func (o *Objects) readSource(ctx context.Context, req *CopyRequest) (expect []byte, sum *metapb.Checksum, err error) {
	summed := req.Checksum != digest.None
	if req.ReplaceAttributes && !summed && !req.Source.dependsOnObject() {
		return nil, nil, nil
	}
	if summed {
		defer o.readers.enter().leave()
	}
	src, err := o.sourceOf(ctx, &req.Source, GetRequest{WantBody: summed})
	if err != nil {
		return nil, nil, err
	}
	if a := src.Row.Attributes; !req.ReplaceAttributes && (a.GetStorageClass() != req.StorageClass || a.GetRedirect() != req.Redirect) {
		expect = src.Row.Version
		req.ReplaceAttributes = true
		req.Attributes = new(metapb.Attributes)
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

// row returns the source as a command refers to it. If expect or seen is not nil, the command fails
// unless the source still has that version or that object.Seen digest.
func (s *CopySource) row(expect, seen []byte) *metapb.Source {
	return &metapb.Source{Seen: seen, Bucket: s.ref(), Key: string(s.Key()), Version: s.Version, Conditions: s.Conditions, Expect: expect}
}

// sourceOf reads the row of a copy's source, with the extra data that req asks for, and checks the
// source's permit against it. For a missing source or a delete marker, it returns the error that
// the coordinator would.
func (o *Objects) sourceOf(ctx context.Context, s *CopySource, req GetRequest) (*Object, error) {
	const op = "objects.source"
	req.Bucket, req.Key = s.ask.Bucket, s.Key()
	req.Version = s.Version
	req.Customer = s.Customer
	src, err := o.stat(ctx, req)
	if err != nil {
		return nil, err
	}
	s.ask.setObject(src.Row)
	if err := o.recheckOnRow(ctx, &s.Permit, src.Bucket); err != nil {
		return nil, err
	}
	if s.dependsOnObject() { // check the read itself too, since a custom rule may not include it
		if err := o.authorizeOnRow(ctx, &s.ask, src.Bucket); err != nil {
			return nil, err
		}
	}
	switch {
	case src.unfinished:
		return nil, errUnfinished
	case src.Row == nil && s.Version == "", src.Row.GetDeleteMarker() && s.Version == "":
		return nil, s.hideMissingKey(s.Key(), errs.E(op, errs.NoSuchKey, "the copy source does not exist"))
	case src.Row == nil:
		return nil, errs.E(op, errs.NoSuchVersion, "the version of the copy source does not exist")
	case src.Row.DeleteMarker:
		return nil, errs.E(op, errs.DeleteMarker, "the copy source is a delete marker")
	}
	return src, nil
}
