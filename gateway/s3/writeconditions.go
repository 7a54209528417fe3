package s3

import (
	"net/http"
	"slices"

	"minikv/internal/digest"
)

// WriteConditions are the conditions of PutObject, multipart uploads and DeleteObject, and
// those on the destination of CopyObject and RenameObject. They must be evaluated at the write's
// commit point.
type WriteConditions struct {
	// IfMatch has at most one ETag. If it is set but has neither Any nor an ETag, it matches nothing.
	IfMatch        Match
	IfNoneMatchAny bool // If-None-Match: *
	// ModifiedSeconds and Size apply only to DeleteObject.
	ModifiedSeconds *int64  // x-amz-if-match-last-modified-time, in Unix seconds
	Size            *uint64 // x-amz-if-match-size
	// ModifiedSince and UnmodifiedSince apply only to the destination of RenameObject. They are in
	// Unix seconds.
	ModifiedSince   *int64 // If-Modified-Since, which fails if no object exists
	UnmodifiedSince *int64 // If-Unmodified-Since
}

// Header names of the conditions of DeleteObject.
const (
	headerMatchModified  = "x-amz-if-match-last-modified-time"
	headerMatchSize      = "x-amz-if-match-size"
	headerMatchInitiated = "x-amz-if-match-initiated-time"
)

// writeConditionsOf lists the conditional headers that each write operation supports. The
// parts and the abort of an upload can only repeat the conditions with which it was created.
var writeConditionsOf = map[string][]string{
	"PutObject":               {"If-Match", "If-None-Match"},
	"CopyObject":              {"If-Match", "If-None-Match"},
	"CompleteMultipartUpload": {"If-Match", "If-None-Match"},
	"CreateMultipartUpload":   {"If-Match", "If-None-Match"},
	"UploadPart":              {"If-Match", "If-None-Match"},
	"UploadPartCopy":          {"If-Match", "If-None-Match"},
	"AbortMultipartUpload":    {"If-Match", "If-None-Match"},
	"RenameObject":            {"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since"},
	"DeleteObject":            {"If-Match", headerMatchModified, headerMatchSize},
}

// allConditions lists every conditional header that a client may send with a write.
var allConditions = []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since",
	headerMatchModified, headerMatchSize, headerMatchInitiated}

// ParseWriteConditions parses the conditional headers of a write. It returns 501 NotImplemented,
// with the header's name, for a condition that the operation does not support, and 400
// InvalidArgument for a malformed time or size.
func ParseWriteConditions(op *Operation, h http.Header) (c WriteConditions, err error) {
	known := writeConditionsOf[op.Name]
	for _, name := range allConditions {
		if len(headerValues(h, name)) > 0 && !slices.Contains(known, name) {
			return c, NotImplementedHeader(name)
		}
	}
	if len(known) == 0 {
		return c, nil
	}
	if c.IfMatch, err = writeMatch(h); err != nil {
		return c, err
	}
	if none := headerValues(h, "If-None-Match"); len(none) > 0 {
		if len(none) > 1 || none[0] != "*" {
			return c, NotImplementedHeader("If-None-Match")
		}
		c.IfNoneMatchAny = true
	}
	if c.ModifiedSeconds, err = timeCondition(h, headerMatchModified); err != nil {
		return c, err
	}
	if c.ModifiedSince, err = timeCondition(h, "If-Modified-Since"); err != nil {
		return c, err
	}
	if c.UnmodifiedSince, err = timeCondition(h, "If-Unmodified-Since"); err != nil {
		return c, err
	}
	if c.IfMatch.Set { // ETag conditions override date conditions (RFC 9110, section 13.2.2).
		c.UnmodifiedSince = nil
	}
	if c.IfNoneMatchAny {
		c.ModifiedSince = nil
	}
	if v := headerValues(h, headerMatchSize); len(v) > 0 {
		n, ok := parseUint(v[0])
		if !ok {
			return c, InvalidArgument(headerMatchSize, v[0], "The size is not a number")
		}
		c.Size = &n
	}
	return c, nil
}

// writeMatch parses the If-Match header of a write, which may hold only one ETag or "*".
func writeMatch(h http.Header) (Match, error) {
	v := headerValues(h, "If-Match")
	m := parseMatch(v, false)
	if len(v) > 1 || len(m.ETags) > 1 || (m.Any && len(m.ETags) > 0) {
		return Match{}, NotImplementedHeader("If-Match")
	}
	return m, nil
}

// Any reports whether any condition is set.
func (c *WriteConditions) Any() bool {
	comparesTime := c.ModifiedSeconds != nil || c.ModifiedSince != nil || c.UnmodifiedSince != nil
	return c.IfMatch.Set || c.IfNoneMatchAny || c.Size != nil || comparesTime
}

// Check evaluates the conditions against the current version of a key. exists is false if the key
// has no object or its current version is a delete marker. Check returns nil, 412
// PreconditionFailed, or 404 NoSuchKey for If-Match on a missing object. The size and time
// conditions of DeleteObject hold for a missing object.
func (c *WriteConditions) Check(exists bool, e digest.ETag, modifiedMS int64, size uint64) error {
	if !exists {
		if c.IfMatch.Set {
			return NewError(CodeNoSuchKey, "")
		}
		if c.ModifiedSince != nil {
			return PreconditionFailed("If-Modified-Since")
		}
		return nil
	}
	switch {
	case c.IfMatch.Set && !c.IfMatch.Matches(e):
		return PreconditionFailed("If-Match")
	case c.IfNoneMatchAny:
		return PreconditionFailed("If-None-Match")
	case c.ModifiedSeconds != nil && *c.ModifiedSeconds != floorSeconds(modifiedMS):
		return PreconditionFailed(headerMatchModified)
	case c.Size != nil && *c.Size != size:
		return PreconditionFailed(headerMatchSize)
	case c.UnmodifiedSince != nil && floorSeconds(modifiedMS) > *c.UnmodifiedSince:
		return PreconditionFailed("If-Unmodified-Since")
	case c.ModifiedSince != nil && floorSeconds(modifiedMS) <= *c.ModifiedSince:
		return PreconditionFailed("If-Modified-Since")
	}
	return nil
}
