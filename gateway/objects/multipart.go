package objects

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/payload"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// UploadID identifies a multipart upload.
type UploadID [16]byte

// UploadTarget identifies a multipart upload and carries the permit to modify it.
type UploadTarget struct {
	Permit // for iam.PutObject on the upload's key, or iam.AbortMultipartUpload to abort it
	ID     UploadID
	// Repeated, if not nil, are the conditions that came with a part or an abort. They must be
	// those of the upload, since no others would be evaluated.
	Repeated *metapb.Conditions
	// RepeatedLock is the same for the object lock that came with a part or the completion.
	RepeatedLock *metapb.Lock
}

// CreateUploadRequest holds the arguments of CreateUpload.
type CreateUploadRequest struct {
	Permit     // for iam.PutObject on the key
	Attributes *metapb.Attributes
	Tags       []*metapb.Pair
	ACL        *iam.ACL     // the object's ACL; nil for a private object
	Lock       *metapb.Lock // the object's lock; nil for the bucket's default
	// Checksum and ChecksumType are the client's choice. If both are zero, CRC64NVME is computed.
	Checksum     digest.Algorithm
	ChecksumType digest.Type
	Encryption   Encryption // applies to the object and to each part
	// Conditions must hold when the upload is created, and again when it is completed.
	Conditions *metapb.Conditions
}

// CreateUpload starts a multipart upload.
func (o *Objects) CreateUpload(ctx context.Context, req CreateUploadRequest) (*metapb.UploadRow, error) {
	const op = "objects.CreateUpload"
	if err := req.requireAction(iam.PutObject); err != nil {
		return nil, errs.Wrap(op, err)
	}
	var err error
	if req.ACL, err = o.admittedACL(ctx, &req.Permit, req.ACL); err != nil {
		return nil, errs.Wrap(op, err)
	}
	extras := append(extraActions(req.Conditions, req.Tags), lockActions(req.Lock)...)
	if err := o.authorizeExtras(ctx, &req.Permit, req.ACL, extras...); err != nil {
		return nil, errs.Wrap(op, err)
	}
	s, err := o.cipherForWrite(ctx, &req.Permit, req.Encryption)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	res, _, err := o.propose(ctx, op, func() *metapb.Command {
		owner, acl := req.ownerAndACL(req.ACL)
		return &metapb.Command{Op: &metapb.Command_CreateUpload{CreateUpload: &metapb.CreateUpload{
			Bucket: req.ref(), Key: string(req.Key()), Owner: owner, Initiator: req.initiator(owner), Attributes: req.Attributes, Tags: req.Tags,
			ChecksumAlgorithm: uint32(req.Checksum), ChecksumType: uint32(req.ChecksumType),
			Acl: acl, Lock: req.Lock, Seal: s.row(), StartedBy: startedBy(req.ask.Who, owner), Conditions: req.Conditions,
		}}}
	}, &req.Permit)
	if errors.Is(err, errDefaultEncryptionChanged) {
		return o.CreateUpload(ctx, req)
	}
	if err != nil {
		return nil, err
	}
	return res.GetUpload(), nil
}

// PutPartRequest holds the arguments of PutPart.
type PutPartRequest struct {
	UploadTarget
	Number uint32 // 1 to 10,000
	// Customer is the SSE-C key that was sent with the part, or nil.
	Customer []byte
	// Body is the part's data. Body.Want lists the checksum algorithms that the client sent; the
	// upload's own algorithm is computed as well.
	Body Body
}

// PartResult describes a stored part.
type PartResult struct {
	ETag       [16]byte // the MD5, or random bytes with SSE-KMS and SSE-C
	Size       uint64
	ModifiedMs int64
	Checksums  []*metapb.Checksum
	Upload     *metapb.UploadRow
	// Source is the row of the object that CopyPart read. PutPart leaves it nil.
	Source *metapb.ObjectRow
}

// PutPart stores a part of a multipart upload. If the upload does not exist, it returns
// errs.NoSuchUpload without reading the body. Its other errors are those of Put.
func (o *Objects) PutPart(ctx context.Context, req PutPartRequest) (*PartResult, error) {
	const op = "objects.PutPart"
	ctx, cancel := context.WithTimeout(ctx, o.writeLimit)
	defer cancel()
	if err := req.requireAction(iam.PutObject); err != nil {
		return nil, errs.Wrap(op, err)
	}
	up, err := o.openUpload(ctx, &req.UploadTarget)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if err := sameAlgorithm(up, req.Body.Want); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if err := o.checkQuota(ctx, &req.Permit, req.Body.Size); err != nil {
		return nil, errs.Wrap(op, err)
	}
	s, err := o.cipherForPart(ctx, &req.ask, up.Seal, req.Customer)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	algorithm := orDefault(digest.Algorithm(up.ChecksumAlgorithm))
	req.Body.to = destination{req.Bucket(), up.Attributes}
	w, err := o.write(ctx, req.Body, checksumsToCompute(algorithm, req.Body.Want), 0, s.encryptionKey())
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	checksums := recordedChecksums(&w.Sums, algorithm, req.Body.Want)
	made := &PartResult{ETag: etagOf(up.Seal, &w.Sums), Size: w.Size(), Checksums: checksums, Upload: up}
	res, err := o.publish(ctx, op, []*payload.Write{w}, func(written []*metapb.Written) *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_PutPart{PutPart: &metapb.PutPart{
			Upload: req.upload(), Number: req.Number, Size: made.Size, Etag: made.ETag[:], Checksums: made.Checksums, Written: written[0],
		}}}
	}, &req.Permit)
	if err != nil {
		return nil, err
	}
	made.ModifiedMs = res.GetPut().GetModifiedMs()
	return made, nil
}

// sameAlgorithm rejects a part whose checksum algorithm differs from its upload's, and a part
// without a checksum if the upload's type is COMPOSITE. The parts of a FULL_OBJECT upload need no
// checksum. An upload without an algorithm accepts any, because aws-sdk-go-v2 sends CRC32 with
// UploadPart by default but names no algorithm when it creates the upload.
//
// Source:
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/checking-object-integrity-upload.html
func sameAlgorithm(up *metapb.UploadRow, want []uint32) error {
	name := func(a uint32) string {
		if a == 0 {
			return "null"
		}
		return strings.ToLower(digest.Algorithm(a).String())
	}
	mismatch := func(actual uint32) error {
		return errs.E("objects.sameAlgorithm", errs.InvalidRequest, "Checksum Type mismatch occurred, expected checksum Type: %s, actual checksum Type: %s",
			name(up.ChecksumAlgorithm), name(actual))
	}
	if up.ChecksumAlgorithm != 0 && digest.Type(up.ChecksumType) == digest.Composite && len(want) == 0 {
		return mismatch(0)
	}
	for _, a := range want {
		if up.ChecksumAlgorithm != 0 && a != up.ChecksumAlgorithm {
			return mismatch(a)
		}
	}
	return nil
}

// upload returns the reference to the upload for a command.
func (t *UploadTarget) upload() *metapb.UploadRef {
	return &metapb.UploadRef{Bucket: t.ref(), Key: string(t.Key()), UploadId: t.ID[:]}
}

// openUpload reads the upload's row, and rechecks the permit against the bucket row of the same
// read. It returns errs.NoSuchUpload if the upload does not exist.
func (o *Objects) openUpload(ctx context.Context, t *UploadTarget) (*metapb.UploadRow, error) {
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_GetUpload{GetUpload: &metapb.GetUploadQuery{
		Bucket: string(t.ask.Bucket), Key: string(t.Key()), UploadId: t.ID[:],
	}}})
	if err != nil {
		return nil, err
	}
	if a.GetGetUpload().GetBucket() == nil {
		return nil, errs.E("objects.openUpload", errs.NoSuchBucket, "%s", t.ask.Bucket)
	}
	if err := o.recheckOnRow(ctx, &t.Permit, a.GetGetUpload().Bucket); err != nil {
		return nil, err
	}
	if a.GetGetUpload().GetUpload() == nil {
		return nil, errs.E("objects.openUpload", errs.NoSuchUpload, "the upload does not exist; it may have been completed or aborted")
	}
	up := a.GetGetUpload().Upload
	if t.Repeated != nil && !proto.Equal(t.Repeated, up.Conditions) {
		return nil, errs.E("objects.openUpload", errs.Unsupported, "In this request, If-Match and If-None-Match can only repeat those of "+
			"CreateMultipartUpload. Send them there, or with CompleteMultipartUpload.")
	}
	if !hasLock(up, t.RepeatedLock) {
		return nil, errs.E("objects.openUpload", errs.Unsupported, "In this request, object lock headers can only repeat those of CreateMultipartUpload.")
	}
	return up, nil
}

// hasLock reports whether an upload has all that a lock, which may be nil, asks for.
func hasLock(up *metapb.UploadRow, asked *metapb.Lock) bool {
	hasHold := asked.GetHold() != object.HoldOn || up.Lock.GetHold() == object.HoldOn
	sameRetention := asked.GetMode() == up.Lock.GetMode() && asked.GetUntilMs() == up.Lock.GetUntilMs()
	return hasHold && (asked.GetMode() == 0 || sameRetention)
}

// CompleteRequest holds the arguments of CompleteUpload.
type CompleteRequest struct {
	UploadTarget
	Parts        []*metapb.CompletePart
	Conditions   *metapb.Conditions
	Checksum     *metapb.Checksum // the checksum of the whole object, as the client sent it
	ObjectSize   *uint64          // x-amz-mp-object-size
	ChecksumType digest.Type      // as the client sent it
	Brought      *metapb.Brought  // set if the object is copied from the bucket's origin
}

// CompleteUpload assembles the parts and publishes the object. An identical retry gets the same
// result (I8).
func (o *Objects) CompleteUpload(ctx context.Context, req CompleteRequest) (*metapb.PutResult, error) {
	const op = "objects.CompleteUpload"
	if err := req.requireAction(iam.PutObject); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if err := o.authorizeExtras(ctx, &req.Permit, nil, extraActions(req.Conditions, nil)...); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if req.RepeatedLock != nil {
		// The coordinator answers the retry of a completed upload.
		if _, err := o.openUpload(ctx, &req.UploadTarget); err != nil && !errs.Is(err, errs.NoSuchUpload) {
			return nil, errs.Wrap(op, err)
		}
	}
	if err := o.checkUploadACL(ctx, &req.UploadTarget); err != nil {
		return nil, errs.Wrap(op, err)
	}
	complete := func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_CompleteUpload{CompleteUpload: &metapb.CompleteUpload{
			Upload: req.upload(), Parts: req.Parts, Conditions: req.Conditions, Checksum: req.Checksum,
			ObjectSize: req.ObjectSize, ChecksumType: uint32(req.ChecksumType), Brought: req.Brought,
		}}}
	}
	res, _, err := o.propose(ctx, op, complete, &req.Permit)
	if errs.Is(err, errs.SourceChanged) {
		if err := o.encryptParts(ctx, &req); err != nil {
			return nil, errs.Wrap(op, err)
		}
		res, _, err = o.propose(ctx, op, complete, &req.Permit)
	}
	if err != nil {
		return nil, err
	}
	return res.GetPut(), nil
}

// AbortUpload deletes a multipart upload and its parts. It returns errs.NoSuchUpload if the upload
// does not exist.
func (o *Objects) AbortUpload(ctx context.Context, t UploadTarget) error {
	const op = "objects.AbortUpload"
	if err := t.requireAction(iam.AbortMultipartUpload); err != nil {
		return errs.Wrap(op, err)
	}
	if t.Repeated != nil {
		if _, err := o.openUpload(ctx, &t); err != nil {
			return errs.Wrap(op, err)
		}
	}
	_, _, err := o.propose(ctx, op, func() *metapb.Command {
		return &metapb.Command{Op: &metapb.Command_AbortUpload{AbortUpload: &metapb.AbortUpload{Upload: t.upload()}}}
	}, &t.Permit)
	return err
}

// ListParts returns a page of the parts of an open upload to the key that ask names. It returns
// errs.NoSuchBucket or errs.NoSuchUpload if either does not exist, and a *Denied if the request is
// refused.
func (o *Objects) ListParts(ctx context.Context, ask Ask, q *metapb.ListPartsQuery) (*metapb.ListPartsAnswer, error) {
	const op = "objects.ListParts"
	if err := ask.requireAction(iam.ListUploadParts); err != nil {
		return nil, err
	}
	q.Bucket, q.Key = string(ask.Bucket), string(ask.Key)
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListParts{ListParts: q}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if a.GetListParts().GetBucket() == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", q.GetBucket())
	}
	b, err := o.loadAccess(ctx, a.GetListParts().Bucket)
	if err != nil {
		return nil, err
	}
	up := a.GetListParts().Upload
	ask.owner = up.GetInitiator()
	if err := ask.authorize(b); err != nil {
		return nil, err
	}
	if up == nil {
		return nil, errs.E(op, errs.NoSuchUpload, "")
	}
	b.setEffectiveOwner(&up.Owner)
	return a.GetListParts(), nil
}

// ListUploads returns a page of the open uploads in the bucket that ask names. It returns
// errs.NoSuchBucket if there is no such bucket, and a *Denied if the request is refused.
func (o *Objects) ListUploads(ctx context.Context, ask Ask, q *metapb.ListUploadsQuery) (*metapb.ListUploadsAnswer, error) {
	const op = "objects.ListUploads"
	if err := ask.requireAction(iam.ListUploads); err != nil {
		return nil, err
	}
	q.Bucket = string(ask.Bucket)
	a, err := o.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_ListUploads{ListUploads: q}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	if a.GetListUploads().GetBucket() == nil {
		return nil, errs.E(op, errs.NoSuchBucket, "%s", q.GetBucket())
	}
	b, err := o.loadAccess(ctx, a.GetListUploads().Bucket)
	if err != nil {
		return nil, err
	}
	if err := ask.authorize(b); err != nil {
		return nil, err
	}
	for _, e := range a.GetListUploads().Entries {
		if e.Upload != nil {
			b.setEffectiveOwner(&e.Upload.Owner)
		}
	}
	return a.GetListUploads(), nil
}
