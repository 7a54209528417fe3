package s3api

import (
	"math"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/digest"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// copySource parses and authorizes the source of a copy. It refuses a request with a body, because
// the client may have meant to upload that body instead.
func (c *call) copySource() (objects.CopySource, error) {
	if c.HTTP.ContentLength > 0 {
		return objects.CopySource{}, s3.NewError(s3.CodeInvalidRequest, "A copy request must not have a body.")
	}
	src, err := c.parseCopySource()
	if err != nil {
		return objects.CopySource{}, err
	}
	if err := c.refuseHiddenSelfCopy(src); err != nil {
		return objects.CopySource{}, err
	}
	conditions, err := s3.ParseCopyConditions(c.Headers)
	if err != nil {
		return objects.CopySource{}, err
	}
	c.SourceTerms.Pays = c.Get("X-Amz-Request-Payer") == "requester"
	ask := objects.Ask{
		Who: c.Account, Action: iam.GetObject, Bucket: src.Bucket, Key: src.Key, Version: src.VersionID,
		Expect: c.ownerCheck(expectedSourceOwner), Facts: c.conditionValues,
		Accounts: c.s.directory, Terms: &c.SourceTerms,
	}
	permit, err := c.allowCopySource(&ask, src.Plus)
	if errs.Is(err, errs.NoSuchKey) {
		return objects.CopySource{}, s3.NewError(s3.CodeNoSuchKey, "").With("Key", string(ask.Key))
	}
	if errs.Is(err, errs.NoSuchBucket) {
		return objects.CopySource{}, s3.NewError(s3.CodeNoSuchBucket, "").With("BucketName", string(src.Bucket))
	}
	if err != nil {
		return objects.CopySource{}, err
	}
	customer, err := c.sourceCustomerKey()
	if err != nil {
		return objects.CopySource{}, err
	}
	return objects.CopySource{Permit: permit, Version: src.VersionID, Conditions: objects.ConditionsOf(&conditions), Customer: customer}, nil
}

// allowCopySource authorizes reading the source of a copy. If plus is not empty, it is another
// reading of the key, and ask.Key is first set to the one that exists.
func (c *call) allowCopySource(ask *objects.Ask, plus object.Key) (_ objects.Permit, err error) {
	if plus != "" {
		ask.Key, err = c.firstExistingKey(*ask, []object.Key{ask.Key, plus}, ask.Version)
		if err != nil {
			return objects.Permit{}, err
		}
	}
	return c.s.objects.AllowSource(c.HTTP.Context(), *ask)
}

// firstExistingKey returns the first of keys that has an object, or keys[0] if none has. The keys
// are the possible readings of an ambiguously encoded source header.
func (c *call) firstExistingKey(ask objects.Ask, keys []object.Key, version string) (object.Key, error) {
	if len(keys) == 1 {
		return keys[0], nil
	}
	for _, ask.Key = range keys {
		if _, err := c.s.objects.AllowSource(c.HTTP.Context(), ask); errs.Is(err, errs.NoSuchKey) {
			continue
		} else if err != nil {
			return "", err
		}
		obj, err := c.s.objects.Stat(c.HTTP.Context(), ask, objects.GetRequest{Version: version})
		// A missing key appears as AccessDenied to a caller who may not learn that it is missing.
		if errs.Is(err, errs.AccessDenied) {
			continue
		}
		if err != nil {
			return "", err
		}
		if obj.Row != nil && !obj.Row.DeleteMarker {
			return ask.Key, nil
		}
	}
	return keys[0], nil
}

// copyError rewrites the errors that concern the source of a copy, so that they name the source
// instead of the destination.
func (c *call) copyError(err error, src objects.CopySource) error {
	switch {
	case errs.Is(err, errs.NoSuchKey) && len(c.Headers["If-Match"]) == 0:
		return s3.NewError(s3.CodeNoSuchKey, "").With("Key", string(src.Key()))
	case errs.Is(err, errs.NoSuchVersion):
		return s3.NoSuchVersion(string(src.Key()), src.Version)
	case errs.Is(err, errs.DeleteMarker) && src.Version == "":
		return s3.NewError(s3.CodeNoSuchKey, "").With("Key", string(src.Key())).WithHeader("x-amz-delete-marker", "true")
	case errs.Is(err, errs.DeleteMarker):
		return s3.NewError(s3.CodeInvalidRequest, "The source of a copy request may not specifically refer to a delete marker by version id.")
	}
	return err
}

func (c *call) copyObject() error {
	req := objects.CopyRequest{}
	if err := c.parseCopyHeaders(&req); err != nil {
		return err
	}
	var err error
	if req.Permit, err = c.allow(); err != nil {
		return err
	}
	if req.ACL, err = c.newACL(&req.Permit); err != nil {
		return err
	}
	lock, err := s3.ParseLockHeaders(c.Headers)
	if err != nil {
		return err
	}
	req.Lock = lockPB(lock)
	if req.Encryption, err = c.encryption(); err != nil {
		return err
	}
	if req.Source, err = c.copySource(); err != nil {
		return err
	}
	if c.isNoOpCopy(&req) {
		if changes, err := c.s.objects.ChangesEncryption(c.HTTP.Context(), &req); err != nil {
			return c.copyError(err, req.Source)
		} else if !changes {
			return s3.NewError(s3.CodeInvalidRequest, "This copy request is illegal because it is trying to copy an object to itself "+
				"without changing the object's metadata, storage class, website redirect location or encryption attributes.")
		}
	}
	res, err := c.s.objects.Copy(c.HTTP.Context(), req)
	if err != nil {
		return c.copyError(err, req.Source)
	}
	c.setHeadersWithStoredTags(&req.Permit, res)
	if res.NullVersion { // Unlike other writes, a copy reports the version ID "null".
		c.setChangedVersionHeader(res)
	}
	c.setEncryptionHeaders(res.Seal)
	c.setSourceVersionHeader(&req.Source, &metapb.PutResult{Version: res.SourceVersion, NullVersion: res.SourceNull, Uuid: res.SourceUuid})
	etag := digest.ETagOf(res.Etag, res.EtagParts)
	c.repeatETag(etag)
	c.SendXML(func(dst []byte) []byte {
		return s3.AppendCopyObject(dst, etag, res.ModifiedMs, objects.DigestChecksum(res.Checksum))
	})
	return nil
}

// setSourceVersionHeader sets x-amz-copy-source-version-id, unless the source bucket is
// unversioned.
func (c *call) setSourceVersionHeader(src *objects.CopySource, version object.Versioned) {
	if len(version.GetVersion()) > 0 && src.Bucket().GetVersioning() != metapb.Versioning_UNVERSIONED {
		c.Set("x-amz-copy-source-version-id", object.VersionID(version))
	}
}

// parseCopyHeaders stores the directives, metadata, checksum algorithm and destination conditions
// of CopyObject in req.
func (c *call) parseCopyHeaders(req *objects.CopyRequest) error {
	if c.Get("X-Amz-Copy-Source-Range") != "" { // Only UploadPartCopy supports a source range.
		return s3.NotImplementedHeader("x-amz-copy-source-range")
	}
	conditions, err := c.conditions()
	if err != nil {
		return err
	}
	req.Conditions = conditions
	d, err := s3.ParseDirectives(c.Headers)
	if err != nil {
		return err
	}
	sums, err := s3.ParseChecksums(c.op, c.Headers)
	if err != nil {
		return err
	}
	req.ReplaceAttributes, req.ReplaceTags = d.ReplaceMetadata, d.ReplaceTags
	req.Checksum = sums.Algorithm
	attributes, tags, err := c.parseMetadataAndTags()
	if err != nil {
		return err
	}
	req.StorageClass, req.Redirect = attributes.StorageClass, attributes.Redirect
	if req.ReplaceAttributes {
		req.Attributes = attributes
	}
	if req.ReplaceTags {
		req.Tags = tags
	}
	return nil
}

// isNoOpCopy reports whether the request would copy an object onto itself without any change, apart
// from its encryption. As in S3, naming a storage class counts as a change, even if the object
// already has that class. An alias counts as a different bucket, although its row has the name of
// the underlying bucket.
func (c *call) isNoOpCopy(req *objects.CopyRequest) bool {
	from := req.Source.Bucket()
	sameKey := from.GetName() == string(c.bucket) && from.GetAlias() == "" && req.Source.Key() == c.key
	ofCurrentVersion := req.Source.Version == "" || from.GetVersioning() == metapb.Versioning_UNVERSIONED
	if !sameKey || !ofCurrentVersion {
		return false
	}
	changesMetadata := req.ReplaceAttributes || req.ReplaceTags || req.Checksum != 0 || req.Redirect != ""
	return !changesMetadata && c.Get("X-Amz-Storage-Class") == ""
}

func (c *call) uploadPartCopy() error {
	number, id, err := c.partTarget()
	if err != nil {
		return err
	}
	span, err := c.copyRange()
	if err != nil {
		return err
	}
	permit, err := c.allow()
	if err != nil {
		return err
	}
	src, err := c.copySource()
	if err != nil {
		return err
	}
	customer, err := c.customerKey()
	if err != nil {
		return err
	}
	repeated, err := c.conditions()
	if err != nil {
		return err
	}
	lock, err := s3.ParseLockHeaders(c.Headers)
	if err != nil {
		return err
	}
	res, err := c.s.objects.CopyPart(c.HTTP.Context(), objects.CopyPartRequest{
		UploadTarget: objects.UploadTarget{Permit: permit, ID: id, Repeated: repeated, RepeatedLock: lockPB(lock)},
		Number:       number, Source: src, Range: span, Customer: customer,
	})
	if errs.Is(err, errs.Invalid) && span != nil {
		return s3.InvalidArgument("x-amz-copy-source-range", c.Get("X-Amz-Copy-Source-Range"), errs.Message(err))
	}
	if err != nil {
		return c.copyError(err, src)
	}
	c.setSourceVersionHeader(&src, res.Source)
	c.setEncryptionHeaders(res.Upload.Seal)
	c.SendXML(func(dst []byte) []byte {
		return s3.AppendCopyPart(dst, digest.ETagOf(res.ETag[:], 0), res.ModifiedMs, partChecksum(res.Checksums, res.Upload))
	})
	return nil
}

// copyRange parses x-amz-copy-source-range into an offset and a length, and returns nil if the
// header is absent. The range is checked against the source's size later, when the source is read.
func (c *call) copyRange() (*[2]uint64, error) {
	v := c.Get("X-Amz-Copy-Source-Range")
	if v == "" {
		return nil, nil
	}
	r, err := s3.ParseCopySourceRange(v, math.MaxInt64)
	if err != nil {
		return nil, err
	}
	return &[2]uint64{r.Offset, r.Length}, nil
}
