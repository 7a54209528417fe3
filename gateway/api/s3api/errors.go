package s3api

import (
	"errors"
	"slices"
	"strconv"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// s3Error converts err to an S3 error response, and adds the details that S3 includes, such as the
// bucket name or the key.
func (c *call) s3Error(err error) *s3.Error {
	e, complete := c.ErrorOf(err)
	if complete {
		return e
	}
	if errs.Is(err, errs.DeleteMarker) {
		return s3.IsDeleteMarker(c.HTTP.Method, c.version)
	}
	if e.Code == s3.CodeNoSuchBucket && isAlias(string(c.bucket)) {
		return c.missingAlias(err)
	}
	switch e.Code {
	case s3.CodeNoSuchBucket, s3.CodeBucketAlreadyExists, s3.CodeBucketAlreadyOwnedByYou, s3.CodeBucketNotEmpty:
		e.With("BucketName", string(c.bucket))
	case s3.CodeNoSuchKey:
		e.With("Key", string(c.key))
	case s3.CodeNoSuchVersion:
		return s3.NoSuchVersion(string(c.key), c.version)
	case s3.CodeNoSuchUpload:
		e.With("UploadId", c.query.Get("uploadId"))
	case s3.CodePreconditionFailed:
		e.With("Condition", c.failedCondition(err))
	case s3.CodeInvalidArgument:
		if c.version != "" && object.RefusalOf(err).Version {
			e.With("ArgumentName", "versionId").With("ArgumentValue", c.version)
		}
		if object.RefusalOf(err).PastRetention {
			name, value := c.retainUntil()
			e.With("ArgumentName", name).With("ArgumentValue", value)
		}
	case s3.CodeInvalidPart, s3.CodeEntityTooSmall:
		withPart(e, object.RefusalOf(err).Part)
	}
	return e
}

// withPart adds the number and size of the offending part to an error of CompleteMultipartUpload.
func withPart(e *s3.Error, p object.RefusedPart) {
	if p.Short {
		e.With("ProposedSize", strconv.FormatUint(p.Size, 10)).With("MinSizeAllowed", strconv.Itoa(object.PartBytesMin))
	}
	if p.Number > 0 {
		e.With("PartNumber", strconv.FormatUint(uint64(p.Number), 10))
	}
}

// completeError adds the upload ID and the offending part's ETag to an error of
// CompleteMultipartUpload. It reports a checksum type that differs from the upload's as
// InvalidRequest, because clients treat BadDigest as corruption in transit and retry.
func (c *call) completeError(err error, parts []s3.CompletePart) error {
	e := c.s3Error(err)
	switch {
	case e.Code == s3.CodeBadDigest && object.RefusalOf(err).ChecksumType:
		return s3.NewError(s3.CodeInvalidRequest, "The checksum type of the request differs from the one that the upload was created with.")
	case e.Code == s3.CodeInvalidPartOrder:
		return e.With("UploadId", c.query.Get("uploadId"))
	case e.Code != s3.CodeInvalidPart && e.Code != s3.CodeEntityTooSmall:
		return err
	}
	for i := range parts {
		if slices.Contains(e.Fields, s3.Field{Name: "PartNumber", Value: strconv.FormatUint(uint64(parts[i].Number), 10)}) {
			e.With("ETag", parts[i].ETag.String())
		}
	}
	if e.Code == s3.CodeInvalidPart {
		e.With("UploadId", c.query.Get("uploadId"))
	}
	return e
}

// conditionNames maps conditions to their names in S3's PreconditionFailed errors.
var conditionNames = map[object.Condition]string{
	object.IfMatch: "If-Match", object.IfNoneMatch: "If-None-Match",
	object.IfModifiedSince: "If-Modified-Since", object.IfUnmodifiedSince: "If-Unmodified-Since",
	object.IfMatchSize: "x-amz-if-match-size", object.IfMatchModified: "x-amz-if-match-last-modified-time",
	object.SourceIfMatch:           "x-amz-copy-source-If-Match",
	object.SourceIfNoneMatch:       "x-amz-copy-source-If-None-Match",
	object.SourceIfModifiedSince:   "x-amz-copy-source-If-Modified-Since",
	object.SourceIfUnmodifiedSince: "x-amz-copy-source-If-Unmodified-Since",
}

// failedCondition returns the header name of the condition that caused err. If err does not
// identify one, it picks a conditional header of the request.
func (c *call) failedCondition(err error) string {
	if name, ok := conditionNames[object.RefusalOf(err).Condition]; ok {
		return name
	}
	for _, name := range []string{"If-None-Match", "If-Match", "X-Amz-If-Match-Size", "X-Amz-If-Match-Last-Modified-Time"} {
		if len(c.Headers[name]) > 0 {
			return name
		}
	}
	return "If-Match"
}

// Fail implements request.Handler.
func (c *call) Fail(err error) {
	e := c.s3Error(err)
	if c.Status == 0 {
		c.applyBucketCORS()
	}
	// SDKs discover a bucket's region with an unsigned request, so an AccessDenied response must
	// include the region.
	if e.Code == s3.CodeAccessDenied && c.target.Level == s3.LevelBucket {
		if denied := (*objects.Denied)(nil); errors.As(err, &denied) && denied.Bucket != nil {
			c.region = c.s.regionOf(denied.Bucket)
		}
		if c.region != "" {
			e.WithHeader("x-amz-bucket-region", c.region)
		}
	}
	format := s3port.S3Errors
	if c.Operation == controlOperation {
		format = s3port.QueryErrors
	}
	c.WriteError(err, e, format)
}
