package objects

import (
	"bytes"
	"context"
	"errors"

	"minikv/gateway/iam"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// replicator is the initiator of the uploads that a primary begins in its standby.
var replicator = &metapb.Principal{Id: "minikv-primary", Name: "minikv-primary"}

// ReplicaRequest is a write that a primary sends to its standby. The coordinators refuse it with
// errs.InvalidBucketState if it is of another pair or term, or if it comes late.
type ReplicaRequest struct {
	Permit  // for iam.ReplicateObject on the key; for iam.ReplicateDelete to remove or add a marker
	Replica *metapb.Replica

	// Of an object or a new upload:
	Attributes *metapb.Attributes
	Seal       *metapb.Seal // how the primary has encrypted it
	KMSKey     string       // with SSE-KMS: the name of the primary's key; "": its store's own
	SameKey    *bool        // is set to true if this store uses its key of that name; may be nil
	// Of an object or a part:
	Body      Body
	Checksums []*metapb.Checksum // which the body must have
	// Of an upload that has begun:
	Upload []byte
}

func (r *ReplicaRequest) upload() *metapb.UploadRef {
	return &metapb.UploadRef{Bucket: r.ref(), Key: string(r.Key()), UploadId: r.Upload}
}

// refuseWrite refuses the actions that change objects, in a bucket that is read-only for clients.
func refuseWrite(action iam.Action, b *metapb.BucketRow) error {
	if b.GetPair() == nil {
		return nil
	}
	switch action {
	case iam.PutObject, iam.DeleteObject, iam.PutObjectTagging, iam.DeleteObjectTagging, iam.PutObjectACL,
		iam.PutObjectRetention, iam.PutObjectLegalHold:
		if why := object.ReadOnly(b); why != "" {
			return accessDenied(why)
		}
	}
	return nil
}

// mayReplicate checks the permit of a write. Tags and replacing a version need rights of their
// own.
func (o *Objects) mayReplicate(ctx context.Context, r *ReplicaRequest) error {
	err := r.requireAction(iam.ReplicateObject)
	if err == nil && r.Replica.GetReplace() {
		err = o.authorizeExtras(ctx, &r.Permit, nil, iam.ReplicateDelete)
	}
	if err != nil || len(r.Replica.GetVersion().GetTags()) == 0 {
		return err
	}
	return o.authorizeExtras(ctx, &r.Permit, nil, iam.ReplicateTags)
}

// cipherForReplica encrypts as the primary does, with the keys of this store. For SSE-KMS it uses
// the key with the name of the primary's key, so that the same policies protect the object, and
// without one the bucket's default key. What the primary has not encrypted follows the bucket's
// default.
func (o *Objects) cipherForReplica(ctx context.Context, r *ReplicaRequest) (*writeCipher, error) {
	want := Encryption{Kind: r.Seal.GetKind()}
	switch want.Kind {
	case 0, object.SealedByStore:
	case object.SealedByMaster:
		want.Context, want.BucketKey = r.Seal.Context, r.Seal.BucketKey
		if r.KMSKey != "" {
			want.Master = "alias/" + r.KMSKey // of the bucket's account, also if the name looks like an ARN
			s, err := o.newCipher(ctx, r.asService(), r.bucket.GetOwner(), o.withDefault(want, r.bucket))
			if r.SameKey != nil {
				*r.SameKey = err == nil
			}
			if refusal, ok := errors.AsType[*s3.Error](err); !ok || refusal.Code != s3.CodeKMSNotFound {
				return s, err
			}
		}
		want.Master = o.defaultEncryption(r.bucket).Master
	default:
		return nil, errs.E("objects.sealReplica", errs.InvalidRequest, "objects with this kind of encryption cannot be replicated")
	}
	return o.newCipher(ctx, &r.ask, r.bucket.GetOwner(), o.withDefault(want, r.bucket))
}

// asService returns the request of the sender as one of the store itself. The sender needs no
// permission for a key that the primary has chosen: it only makes fewer callers able to read.
func (r *ReplicaRequest) asService() *Ask {
	ask := r.ask
	ask.Who = iam.ReplicationService
	return &ask
}

// writeReplica writes the body, and verifies the primary's checksums.
func (o *Objects) writeReplica(ctx context.Context, r *ReplicaRequest, inlineMax int, s *writeCipher) (*payload.Write, error) {
	const op = "objects.writeReplica"
	var set digest.Set
	for _, c := range r.Checksums {
		if DigestChecksum(c).IsZero() {
			return nil, errs.E(op, errs.InvalidRequest, "the checksum algorithm %d is not known", c.GetAlgorithm())
		}
		set = set.With(digest.Algorithm(c.Algorithm))
	}
	w, err := o.write(ctx, r.Body, set, inlineMax, s.encryptionKey())
	if err != nil {
		return nil, err
	}
	for _, c := range r.Checksums {
		a := digest.Algorithm(c.Algorithm)
		if got := w.Sums.Checksum(a); !bytes.Equal(got.Bytes(), c.Value) {
			w.Abort()
			return nil, errs.E(op, errs.BadDigest, "the %s of the data is not the primary's", a)
		}
	}
	return w, nil
}

// PutReplica stores an object of the primary. If the version is there, it amends it instead.
func (o *Objects) PutReplica(ctx context.Context, r ReplicaRequest) error {
	const op = "objects.PutReplica"
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	if err := o.mayReplicate(ctx, &r); err != nil {
		return err
	}
	s, err := o.cipherForReplica(ctx, &r)
	if err != nil {
		return err
	}
	keep, most := o.inlineLimits()
	r.Body.to = destination{r.Bucket(), r.Attributes}
	w, err := o.writeReplica(ctx, &r, most, s)
	if err != nil {
		return err
	}
	_, err = o.publish(ctx, op, []*payload.Write{w}, func(written []*metapb.Written) *metapb.Command {
		if written[0].GetInline() != nil && w.Size() > uint64(keep) {
			written[0].Staged = true
		}
		made := &metapb.NewObject{Size: w.Size(), Etag: w.Sums.MD5[:], Owner: r.bucket.Owner, Attributes: r.Attributes, Seal: s.row()}
		return &metapb.Command{Replica: r.Replica, Op: &metapb.Command_PutObject{PutObject: &metapb.PutObject{
			Bucket: r.ref(), Key: string(r.Key()), Object: made, Written: written[0],
		}}}
	}, &r.Permit)
	if errs.Is(err, errs.Precondition) {
		return o.amendReplica(ctx, &r, new(metapb.AmendReplica))
	}
	return err
}

// AmendReplica gives a version the primary's tags, lock and storage class, or adds a delete marker.
// errs.NoSuchKey: the standby lacks the object.
func (o *Objects) AmendReplica(ctx context.Context, r ReplicaRequest) error {
	err := r.requireAction(iam.ReplicateDelete)
	if !r.Replica.GetVersion().GetDeleteMarker() {
		err = o.mayReplicate(ctx, &r)
	}
	if err != nil {
		return err
	}
	return o.amendReplica(ctx, &r, new(metapb.AmendReplica))
}

// RemoveReplica removes a version. A lock that keeps it is errs.AccessDenied. With keepLocked, a
// legal hold and GOVERNANCE keep it whatever rights the sender has.
func (o *Objects) RemoveReplica(ctx context.Context, r ReplicaRequest, keepLocked bool) error {
	if err := r.requireAction(iam.ReplicateDelete); err != nil {
		return err
	}
	return o.amendReplica(ctx, &r, &metapb.AmendReplica{Remove: true, KeepLocked: keepLocked})
}

func (o *Objects) amendReplica(ctx context.Context, r *ReplicaRequest, op *metapb.AmendReplica) error {
	_, _, err := o.propose(ctx, "objects.AmendReplica", func() *metapb.Command {
		op.Bucket, op.Key, op.Bypass = r.ref(), string(r.Key()), r.bucket.ObjectLock && r.ask.mayBypassGovernance(r.bucket)
		return &metapb.Command{Replica: r.Replica, Op: &metapb.Command_AmendReplica{AmendReplica: op}}
	}, &r.Permit)
	return err
}

// BeginReplica begins the upload of a multipart object of the primary, and returns its id. The
// primary sends one object of a key at a time, so it has abandoned its earlier uploads of the key.
func (o *Objects) BeginReplica(ctx context.Context, r ReplicaRequest) ([]byte, error) {
	if err := o.mayReplicate(ctx, &r); err != nil {
		return nil, err
	}
	s, err := o.cipherForReplica(ctx, &r)
	if err != nil {
		return nil, err
	}
	res, _, err := o.propose(ctx, "objects.BeginReplica", func() *metapb.Command {
		return &metapb.Command{Replica: r.Replica, Op: &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{
			Bucket: r.ref(), Key: string(r.Key()), Owner: r.bucket.Owner, Attributes: r.Attributes, Seal: s.row(), StartedBy: replicator,
		}}}
	}, &r.Permit)
	if err != nil {
		return nil, err
	}
	id := res.GetUpload().GetId()
	open, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListUploads{ListUploads: &metapb.ListUploadsQuery{
		Bucket: r.bucket.Name, Prefix: string(r.Key()), Limit: 100,
	}}})
	for _, e := range open.GetListUploads().GetEntries() {
		if up := e.Upload; up.GetKey() == string(r.Key()) && up.StartedBy.GetId() == replicator.Id && bytes.Compare(up.Id, id) < 0 {
			r.Upload = up.Id
			_ = o.AbortReplica(ctx, r) // it only takes space
		}
	}
	return id, err
}

// PutReplicaPart stores a part under the primary's number and ETag.
func (o *Objects) PutReplicaPart(ctx context.Context, r ReplicaRequest, number uint32, etag []byte) error {
	const op = "objects.PutReplicaPart"
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	if err := o.mayReplicate(ctx, &r); err != nil {
		return err
	}
	target := UploadTarget{Permit: r.Permit}
	copy(target.ID[:], r.Upload)
	up, err := o.openUpload(ctx, &target)
	if err != nil {
		return err
	}
	s, err := o.cipherForPart(ctx, r.asService(), up.Seal, nil)
	if err != nil {
		return err
	}
	r.Body.to = destination{r.Bucket(), up.Attributes}
	w, err := o.writeReplica(ctx, &r, 0, s)
	if err != nil {
		return err
	}
	_, err = o.publish(ctx, op, []*payload.Write{w}, func(written []*metapb.Written) *metapb.Command {
		return &metapb.Command{Replica: r.Replica, Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{
			Upload: r.upload(), Number: number, Size: w.Size(), Etag: etag, Checksums: r.Checksums, Written: written[0],
		}}}
	}, &r.Permit)
	return err
}

// CompleteReplica publishes an upload. If the version is there, it amends it instead.
func (o *Objects) CompleteReplica(ctx context.Context, r ReplicaRequest, parts []*metapb.CompletePart) error {
	if err := o.mayReplicate(ctx, &r); err != nil {
		return err
	}
	_, _, err := o.propose(ctx, "objects.CompleteReplica", func() *metapb.Command {
		return &metapb.Command{Replica: r.Replica, Op: &metapb.Command_CompleteUpload{CompleteUpload: &metapb.CompleteUpload{
			Upload: r.upload(), Parts: parts,
		}}}
	}, &r.Permit)
	if errs.Is(err, errs.Precondition) {
		_ = o.AbortReplica(ctx, r) // it only takes space
		return o.amendReplica(ctx, &r, new(metapb.AmendReplica))
	}
	return err
}

// AbortReplica drops an upload and its parts.
func (o *Objects) AbortReplica(ctx context.Context, r ReplicaRequest) error {
	if err := r.requireAction(iam.ReplicateObject); err != nil {
		return err
	}
	_, _, err := o.propose(ctx, "objects.AbortReplica", func() *metapb.Command {
		return &metapb.Command{Replica: r.Replica, Op: &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{Upload: r.upload()}}}
	}, &r.Permit)
	return err
}
