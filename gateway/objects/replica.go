package objects

import (
	"bytes"
	"context"
	"errors"

	"minikv/gateway/auth/iam"
	"minikv/gateway/payload"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/lazyregexp"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// replicator is the initiator that is recorded for the uploads that a primary starts in its
// standby.
var replicator = &metapb.Principal{Id: "minikv-primary", Name: "minikv-primary"}

// ReplicaRequest is a write that a primary sends to its standby. The coordinators refuse it with
// errs.InvalidBucketState if it belongs to another pair or term, or if it arrives late.
type ReplicaRequest struct {
	// Permit is for iam.ReplicateObject on the key, or for iam.ReplicateDelete to remove a version or
	// add a delete marker.
	Permit
	Replica *metapb.Replica

	// Attributes, Seal, KMSKey and SameKey describe an object or a new upload.
	Attributes *metapb.Attributes
	Seal       *metapb.Seal // how the primary encrypted the object
	KMSKey     string       // the name of the primary's SSE-KMS key; "" for its store's default key
	SameKey    *bool        // if not nil, is set to whether this store uses its key named KMSKey
	// Body and Checksums describe the data of an object or a part.
	Body      Body
	Checksums []*metapb.Checksum // checksums that the body must match
	// Upload is the ID of an upload that BeginReplica started.
	Upload []byte
}

func (r *ReplicaRequest) upload() *metapb.UploadRef {
	return &metapb.UploadRef{Bucket: r.ref(), Key: string(r.Key()), UploadId: r.Upload}
}

// refuseDuringCut returns errs.Unavailable for a request that reads or writes the objects of a
// bucket whose cut is running. The bucket's configuration stays available.
func (a *Ask) refuseDuringCut(b *metapb.BucketRow) error {
	if !object.Cutting(b) || a.Who == iam.ReplicationService || a.Who == iam.Service {
		return nil
	}
	switch a.Action {
	case iam.GetObject, iam.PutObject, iam.DeleteObject, iam.ListBucket, iam.ListBucketVersions:
	default:
		if a.Key == "" {
			return nil
		}
	}
	return errs.E("objects.Ask", errs.Unavailable, "%s", object.ReadOnly(b))
}

// refuseWrite returns an error if the action modifies objects and the bucket is read-only for
// clients, as a standby is.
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

// mayReplicate authorizes a replicated write. Replacing a version also needs iam.ReplicateDelete,
// and tags also need iam.ReplicateTags.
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

// cipherForReplica chooses the same kind of encryption as the primary, with the keys of this store.
// For SSE-KMS it uses the key with the name of the primary's key, so that the same policies protect
// the object. An object that the primary did not encrypt gets the bucket's default encryption.
func (o *Objects) cipherForReplica(ctx context.Context, r *ReplicaRequest) (*writeCipher, error) {
	want := Encryption{Kind: r.Seal.GetKind()}
	switch want.Kind {
	case 0, object.SealedByStore:
	case object.SealedByMaster:
		want.Context, want.BucketKey = r.Seal.Context, r.Seal.BucketKey
		if r.KMSKey != "" {
			return o.cipherOfNamedKey(ctx, r, want)
		}
		want.Master = o.defaultEncryption(r.bucket).Master
	default:
		return nil, errs.E("objects.sealReplica", errs.InvalidRequest, "objects with this kind of encryption cannot be replicated")
	}
	return o.newCipher(ctx, &r.ask, r.bucket.GetOwner(), o.withDefault(want, r.bucket))
}

// cipherOfNamedKey encrypts with the KMS key that has the name of the primary's, and creates it if
// it is missing.
func (o *Objects) cipherOfNamedKey(ctx context.Context, r *ReplicaRequest, want Encryption) (*writeCipher, error) {
	want.Master = "alias/" + r.KMSKey // resolves in the bucket's account, even if the name looks like an ARN
	want = o.withDefault(want, r.bucket)
	s, err := o.newCipher(ctx, r.asService(), r.bucket.GetOwner(), want)
	refusal, isRefused := errors.AsType[*s3.Error](err)
	keys, creates := o.keys.(KeyCreator)
	if creates && isRefused && refusal.Code == s3.CodeKMSNotFound && keyNameForm.MatchString(r.KMSKey) {
		if _, err := keys.EnsureMaster(ctx, r.bucket.GetOwner(), r.KMSKey, false); err != nil {
			return nil, err
		}
		s, err = o.newCipher(ctx, r.asService(), r.bucket.GetOwner(), want)
	}
	if r.SameKey != nil {
		*r.SameKey = err == nil
	}
	return s, err
}

// keyNameForm matches the names that a KMS key can be created with.
var keyNameForm = lazyregexp.New(`^[\w+=,.@-]{1,128}$`)

// asService returns a copy of the authorization request with iam.ReplicationService as its caller.
// The sender needs no permission for a KMS key that the primary has chosen, because the key only
// reduces the set of callers that can read the object.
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

// PutReplica stores an object version from the primary. If the version already exists, PutReplica
// amends it instead, like AmendReplica.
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
// It returns errs.NoSuchKey if the standby lacks the object.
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

// RemoveReplica removes a version from the standby. It returns errs.AccessDenied if an object lock
// protects the version. With keepLocked, a legal hold or GOVERNANCE retention protects it
// regardless of the sender's permissions.
func (o *Objects) RemoveReplica(ctx context.Context, r ReplicaRequest, keepLocked bool) error {
	if err := r.requireAction(iam.ReplicateDelete); err != nil {
		return err
	}
	return o.amendReplica(ctx, &r, &metapb.AmendReplica{Remove: true, KeepLocked: keepLocked})
}

func (o *Objects) amendReplica(ctx context.Context, r *ReplicaRequest, op *metapb.AmendReplica) error {
	_, _, err := o.propose(ctx, "objects.AmendReplica", func() *metapb.Command {
		op.Bucket, op.Key = r.ref(), string(r.Key())
		op.Bypass = r.bucket.ObjectLock && r.ask.mayBypassGovernance(r.bucket)
		return &metapb.Command{Replica: r.Replica, Op: &metapb.Command_AmendReplica{AmendReplica: op}}
	}, &r.Permit)
	return err
}

// BeginReplica starts the upload of a multipart object from the primary, and returns its ID. It
// aborts the primary's earlier uploads of the key, which are abandoned because the primary sends
// one object of a key at a time.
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
			_ = o.AbortReplica(ctx, r) // a leftover upload only wastes space
		}
	}
	return id, err
}

// PutReplicaPart stores a part with the part number and ETag that it has on the primary.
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

// CompleteReplica publishes an upload from the primary. If the version already exists,
// CompleteReplica amends it instead, like AmendReplica.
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
		_ = o.AbortReplica(ctx, r) // a leftover upload only wastes space
		return o.amendReplica(ctx, &r, new(metapb.AmendReplica))
	}
	return err
}

// AbortReplica deletes an upload from the primary and its parts.
func (o *Objects) AbortReplica(ctx context.Context, r ReplicaRequest) error {
	if err := r.requireAction(iam.ReplicateObject); err != nil {
		return err
	}
	_, _, err := o.propose(ctx, "objects.AbortReplica", func() *metapb.Command {
		return &metapb.Command{Replica: r.Replica, Op: &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{Upload: r.upload()}}}
	}, &r.Permit)
	return err
}
