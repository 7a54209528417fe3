package backups

// This file copies one object from a backup. The store writes it as a service, so the bucket's
// owner owns it, and it has no ACL: whom an old one named may have lost that access since.

import (
	"bytes"
	"context"
	"encoding/hex"
	"time"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// abortWait limits the attempt to abort the upload of a copy that has failed.
const abortWait = 5 * time.Second

// copy writes o to the target, unless this is a dry run. Without replaces, the key must be free.
func (j *objectRestore) copy(ctx context.Context, o restoredObject, replaces bool) error {
	if _, err := object.ParseKey(o.toKey); err != nil {
		return err
	}
	lock := lockInForce(o.row.Lock)
	switch {
	case o.row.Seal.GetKind() == object.SealedByCustomer:
		return errs.E("", errs.InvalidRequest, "it needs its SSE-C key: read it with that key from minikv repo serve")
	case lock != nil && !j.target.ObjectLock:
		return errs.E("", errs.InvalidRequest, "it is locked, and the bucket %s has no object lock", j.ToBucket)
	case j.DryRun:
		return nil
	}
	permit, err := j.allow(ctx, iam.PutObject, o.toKey)
	if err != nil {
		return err
	}
	put := objects.PutRequest{
		Permit: permit, Attributes: o.row.Attributes, Tags: o.row.Tags, Lock: lock,
		Encryption: encryptionOf(o.row.Seal), Checksum: objects.DigestChecksum(o.row.Checksum).Algorithm,
	}
	if !replaces {
		put.Conditions = &metapb.Conditions{IfNoneMatchAny: true}
	}
	if o.row.ExpiresMs != 0 {
		put.TTL = max(time.Until(time.UnixMilli(o.row.ExpiresMs)), 0) // Once it is over, the copy has none.
	}
	if o.row.Parts > 0 || o.row.Size > object.PartBytesMax {
		err = j.copyInParts(ctx, o, put)
	} else {
		err = j.read(ctx, o, 0, func(body objects.Body) error {
			put.Body = body
			_, err := j.store.Objects.Put(ctx, put)
			return err
		})
	}
	if errs.Is(err, errs.Precondition) {
		return errs.E("", errs.Conflict, "a client has written that key during the restore")
	}
	return err
}

func (j *objectRestore) allow(ctx context.Context, action iam.Action, key string) (objects.Permit, error) {
	return j.store.Objects.Allow(ctx, objects.Ask{
		Who: iam.OriginService, Action: action, Bucket: object.Bucket(j.ToBucket), Key: object.Key(key),
		// The bucket could be deleted, and its name taken by another account.
		Expect: func(owner string) error {
			if owner != j.target.Owner {
				return errs.E("", errs.AccessDenied, "the bucket %s now belongs to another account", j.ToBucket)
			}
			return nil
		},
	})
}

// lockInForce returns what still protects a version of a lock, or nil.
func lockInForce(l *metapb.Lock) *metapb.Lock {
	retained, held := l.GetUntilMs() > time.Now().UnixMilli(), l.GetHold() == object.HoldOn
	switch {
	case retained:
		return l
	case held:
		return &metapb.Lock{Hold: l.Hold}
	}
	return nil
}

// encryptionOf returns the encryption of a copy: the KMS key of the original, or else the default
// of the target, which must not be less than the original had.
func encryptionOf(s *metapb.Seal) objects.Encryption {
	if s.GetKind() == object.SealedByMaster {
		return objects.Encryption{Kind: s.Kind, Master: s.Master, Context: s.Context, BucketKey: s.BucketKey}
	}
	return objects.Encryption{WithoutDefault: s.GetKind()}
}

// read calls write with one part of o, or with all of it if part is 0. An object that has no parts
// is divided into the largest possible ones.
func (j *objectRestore) read(ctx context.Context, o restoredObject, part uint32, write func(objects.Body) error) error {
	get := objects.GetRequest{WantBody: true}
	if o.row.Parts > 0 {
		get.PartNumber = part
	}
	var offset, size uint64
	choose := func(obj *objects.Object) (_, _ uint64, err error) {
		if get.PartNumber > 0 {
			offset, size, err = obj.PartRange(part)
			return offset, size, err
		}
		offset = uint64(max(part, 1)-1) * object.PartBytesMax
		size = min(obj.Size-offset, object.PartBytesMax)
		return offset, size, nil
	}
	_, data, err := j.view.gateway.Objects.Open(ctx, j.askBackup(iam.GetObject, o.key), get, choose)
	if err != nil {
		return err
	}
	defer data.Close()
	if size == 0 {
		return write(objects.Body{Reader: bytes.NewReader(nil)})
	}
	return write(objects.Body{Reader: data, Size: int64(size)})
}

// copyInParts writes o with its own parts, which keeps its ETag.
func (j *objectRestore) copyInParts(ctx context.Context, o restoredObject, put objects.PutRequest) error {
	sum := objects.DigestChecksum(o.row.Checksum)
	row, err := j.store.Objects.CreateUpload(ctx, objects.CreateUploadRequest{
		Permit: put.Permit, Attributes: put.Attributes, Tags: put.Tags, Lock: put.Lock, Encryption: put.Encryption,
		Checksum: sum.Algorithm, ChecksumType: checksumTypeInParts(sum), Conditions: put.Conditions,
	})
	if err != nil {
		return err
	}
	upload := objects.UploadTarget{Permit: put.Permit, ID: objects.UploadID(row.Id)}
	if err = j.completeUpload(ctx, o, upload, row.ChecksumAlgorithm); err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortWait)
	defer cancel()
	if permit, refused := j.allow(ctx, iam.AbortMultipartUpload, o.toKey); refused == nil {
		upload.Permit = permit
		_ = j.store.Objects.AbortUpload(ctx, upload) // minikv ls --incomplete shows what is left
	}
	return err
}

// checksumTypeInParts returns the type of checksum of an upload. Only a CRC can cover a whole
// object that is written in parts.
func checksumTypeInParts(sum digest.Checksum) digest.Type {
	if sum.Algorithm.Valid() && !sum.Algorithm.IsCRC() {
		return digest.Composite
	}
	return sum.Type
}

func (j *objectRestore) completeUpload(ctx context.Context, o restoredObject, upload objects.UploadTarget, algorithm uint32) error {
	count := o.row.Parts
	if count == 0 {
		count = uint32((o.row.Size-1)/object.PartBytesMax + 1)
	}
	complete := objects.CompleteRequest{UploadTarget: upload, ObjectSize: &o.row.Size}
	for number := uint32(1); number <= count; number++ {
		err := j.read(ctx, o, number, func(body objects.Body) error {
			if algorithm != 0 {
				body.Want = []uint32{algorithm}
			}
			part, err := j.store.Objects.PutPart(ctx, objects.PutPartRequest{UploadTarget: upload, Number: number, Body: body})
			if err != nil {
				return err
			}
			listed := &metapb.CompletePart{Number: number, Etag: hex.EncodeToString(part.ETag[:])}
			if algorithm != 0 {
				listed.Checksum = part.Checksums[0]
			}
			complete.Parts = append(complete.Parts, listed)
			return nil
		})
		if err != nil {
			return err
		}
	}
	_, err := j.store.Objects.CompleteUpload(ctx, complete)
	return err
}
