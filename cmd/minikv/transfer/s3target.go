package transfer

import (
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	smithytime "github.com/aws/smithy-go/time"

	"minikv/internal/client/s3client"
	"minikv/internal/object"
)

// copiedClasses lists the storage classes that a copy keeps. Objects of these classes can be read
// without a restore, and minikv treats the class only as a label. Any other class is not sent to
// the target.
var copiedClasses = []string{"STANDARD_IA", "ONEZONE_IA", "INTELLIGENT_TIERING", "GLACIER_IR", "REDUCED_REDUNDANCY"}

// Write uploads an object with a single request, or in parts if o.Parts is set. If the server lacks
// an optional feature, Write leaves that out, and changes o to what it has written.
func (s *S3) Write(ctx context.Context, bucket string, o *Object, old *Entry, read Reader) (etag string, err error) {
	if object.HasLeadingSlash(o.Key) && s.product() == productMinIO {
		return "", errMinIORenames
	}
	if o.Lock.Until.Before(time.Now()) {
		o.Lock.Mode, o.Lock.Until = "", time.Time{}
	}
	whole := *o
	done, err := s.bucket(bucket).Negotiate(s.upload(o, old, read), func(u *s3client.Upload) (s3client.Uploaded, error) {
		*o = whole.without(u)
		if len(u.Parts) > 0 {
			return s.writeParts(ctx, bucket, o, u)
		}
		return s.writeWhole(ctx, bucket, o, u)
	})
	if errors.Is(err, errLayout) { // The caller tries again.
		*o = whole
	}
	return done.ETag, wrapWriteConflict(err)
}

// without returns the object without what an attempt to upload it omits, so that its mark names
// only what is written.
func (o Object) without(u *s3client.Upload) Object {
	if u.Omitted&s3client.Tags != 0 {
		o.Tags = ""
	}
	if u.Omitted&s3client.ACL != 0 {
		o.ACL = ""
	}
	if u.Omitted&s3client.UnevenParts != 0 {
		o.Odd, o.Parts = true, s3client.DefaultLayout(o.Size)
	}
	return o
}

// wrapWriteConflict adds errChanged to a 409 or 412 error, which means that another client wrote
// the key.
func wrapWriteConflict(err error) error {
	if status := Status(err); status == 412 || status == 409 {
		return fmt.Errorf("%w (%w)", errChanged, err)
	}
	return err
}

// condition returns the precondition that lets a write replace only old, or only create the key if
// old is nil or a delete marker. The listing that has shown old may be hours old, so the condition
// is also verified, unless the server is known to obey it.
func (s *S3) condition(old *Entry) s3client.Condition {
	c := s3client.Condition{Absent: old == nil || old.Marker, Verify: !s.isComplete()}
	if !c.Absent {
		c.ETag = old.ETag
	}
	return c
}

// isComplete reports whether the server is known to implement conditions and checksums as AWS does.
func (s *S3) isComplete() bool { return s.product() == productMinikv || s.client.IsAWS() }

// upload describes the write of an object, without its user metadata.
func (s *S3) upload(o *Object, old *Entry, read Reader) *s3client.Upload {
	u := &s3client.Upload{
		Key: o.Key, Header: s.headerOf(o), Condition: s.condition(old), Size: o.Size, Tries: s3client.AttemptsMax,
		Parts:    s3client.PartsOf(o.Parts),
		Optional: s3client.Checksum | s3client.Class | s3client.Tags | s3client.ACL | s3client.Redirect | s3client.UnevenParts,
		Data: func(ctx context.Context, offset, size int64, send func(io.Reader) error) error {
			if len(o.Parts) > 0 {
				select {
				case s.partSlots <- struct{}{}:
					defer func() { <-s.partSlots }()
				case <-ctx.Done():
					return context.Cause(ctx)
				}
			}
			body := &resumingReader{ctx: ctx, open: read, from: offset, left: size}
			defer body.Close()
			return body.cause(send(body))
		},
	}
	if len(o.Parts) == 0 {
		u.Digests = o.digests()
		return u
	}
	// Only some servers accept a full-object checksum although the parts have none. The others cannot
	// be asked by trying it: MinIO refuses such a part, but Garage 2.2 crashes.
	if sums := o.Checksums; s.isComplete() && sums.isFullObject() && sums.algorithm() != "" {
		u.ChecksumAlgorithm, u.ChecksumType = string(sums.algorithm()), string(sums.Type)
		u.Digests = sums.header()
	}
	u.Check = func(etags []string) error {
		if !o.Odd && multipartETag(etags) != o.ETag {
			return errLayout
		}
		return nil
	}
	return u
}

// digests returns the headers with which a server verifies the object in a single request.
func (o *Object) digests() http.Header {
	h := http.Header{}
	if o.parts() == 0 {
		h = o.fullObjectChecksums()
	}
	if sum, err := hex.DecodeString(o.ETag); err == nil && len(sum) == md5.Size && !o.Odd {
		h.Set("Content-Md5", base64.StdEncoding.EncodeToString(sum))
	}
	return h
}

// addMetadata adds the object's user metadata and its mark to h.
func addMetadata(h http.Header, o *Object) {
	for name, value := range markedMetadata(o) {
		h.Set("X-Amz-Meta-"+name, value)
	}
}

// headerOf returns the headers that give a new object its other properties.
func (s *S3) headerOf(o *Object) http.Header {
	h := http.Header{}
	values := map[string]string{
		"Content-Type": o.Headers.ContentType, "Content-Encoding": o.Headers.ContentEncoding, "Content-Language": o.Headers.ContentLanguage,
		"Content-Disposition": o.Headers.ContentDisposition, "Cache-Control": o.Headers.CacheControl, "Expires": o.Headers.ExpiresText,
		"X-Amz-Website-Redirect-Location": o.Headers.Redirect, "X-Amz-Storage-Class": copiedClass(o),
		"X-Amz-Tagging":          strings.ReplaceAll(o.Tags, "+", "%20"), // Ceph would store a plus sign.
		"X-Amz-Object-Lock-Mode": o.Lock.Mode, "X-Amz-Object-Lock-Legal-Hold": holdStatus(o.Lock.Hold), "X-Amz-Acl": string(cannedACLs[o.ACL]),
		"X-Amz-Server-Side-Encryption":                o.Encryption.Algorithm,
		"X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id": aws.ToString(s.keyID(o.Encryption)),
	}
	if !o.Headers.Expires.IsZero() {
		values["Expires"] = o.Headers.Expires.UTC().Format(http.TimeFormat)
	}
	if !o.Lock.Until.IsZero() {
		values["X-Amz-Object-Lock-Retain-Until-Date"] = smithytime.FormatDateTime(o.Lock.Until)
	}
	for name, value := range values {
		if value != "" {
			h.Set(name, value)
		}
	}
	return h
}

func (s *S3) writeWhole(ctx context.Context, bucket string, o *Object, u *s3client.Upload) (s3client.Uploaded, error) {
	addMetadata(u.Header, o)
	done, err := s.bucket(bucket).Attempt(ctx, u)
	if s3client.Code(err) == "BadDigest" {
		err = errLayout
		if o.Odd { // The ETag was not sent as Content-MD5, so a checksum failed.
			err = errChecksum
		}
	}
	return done, err
}

// writeParts uploads an object in the parts o.Parts. If they do not reproduce the object's ETag, it
// aborts the upload before the object becomes visible, and returns errLayout.
func (s *S3) writeParts(ctx context.Context, bucket string, o *Object, u *s3client.Upload) (s3client.Uploaded, error) {
	begun, have := s.resume(ctx, bucket, o) // This may give o the mark of an earlier run's upload.
	addMetadata(u.Header, o)
	for i := range u.Parts {
		u.Parts[i].ETag = have[i]
	}
	if begun == nil {
		id, err := s.bucket(bucket).Begin(ctx, u)
		if err != nil {
			return s3client.Uploaded{}, err
		}
		begun = s.remember(bucket, o, id)
	}
	u.ID = begun.Upload
	done, err := s.bucket(bucket).Attempt(ctx, u)
	switch {
	case err == nil:
		begun.forget()
	// Abort the upload unless the next run can resume it.
	case begun.file == "", ctx.Err() == nil && !s3client.Temporary(err):
		s.abandon(ctx, bucket, o.Key, begun)
	}
	if s3client.Code(err) == "EntityTooSmall" {
		err = errLayout
	}
	return done, err
}

func optionalString(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func holdStatus(on bool) string {
	if on {
		return "ON"
	}
	return ""
}

func copiedClass(o *Object) string {
	if !slices.Contains(copiedClasses, o.Headers.StorageClass) {
		return ""
	}
	return o.Headers.StorageClass
}

// Remove deletes the newest version of a key, provided that it is still old.
func (s *S3) Remove(ctx context.Context, bucket string, old Entry) error {
	_, err := s.remove(ctx, bucket, old)
	return err
}

// remove is like Remove, but also returns the version ID of the delete marker, if the server
// created one.
func (s *S3) remove(ctx context.Context, bucket string, old Entry) (marker string, err error) {
	var c s3client.Condition
	if !old.Marker {
		c = s.condition(&old)
	}
	marker, err = s.bucket(bucket).Delete(ctx, old.Key, "", c, nil)
	return marker, wrapWriteConflict(err)
}

// removeVersion permanently deletes a version or a delete marker.
func (s *S3) removeVersion(ctx context.Context, bucket, key, version string) error {
	_, err := s.bucket(bucket).Delete(ctx, key, version, s3client.Condition{}, nil)
	return err
}
