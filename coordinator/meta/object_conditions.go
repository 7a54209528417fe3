package meta

import (
	"bytes"
	"encoding/hex"
	"strconv"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

const msPerSecond = 1000

// checkWrite evaluates the conditions of a write against the current version, which is nil if the
// key has none. It refuses with errs.NoSuchKey if a condition needs a version and there is none. A
// false condition is refused with errs.Precondition and the name of the condition.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/userguide/conditional-requests.html
func checkWrite(c *metapb.Conditions, cur *metapb.ObjectRow) error {
	if c == nil {
		return nil
	}
	if cur == nil {
		if needsVersion(c) {
			return refuse(errs.NoSuchKey, "the key does not exist")
		}
		return nil
	}
	// The refusal names the first false condition and is stored, so this order must not change.
	switch {
	case c.IfNoneMatchAny:
		return preconditionFailed(object.IfNoneMatch)
	case len(c.IfNoneMatch) > 0 && matchesAny(c.IfNoneMatch, cur):
		return preconditionFailed(object.IfNoneMatch)
	case len(c.IfMatch) > 0 && !c.IfMatchAny && !matchesAny(c.IfMatch, cur):
		return preconditionFailed(object.IfMatch)
	case c.IfMatchSize != nil && *c.IfMatchSize != cur.Size:
		return preconditionFailed(object.IfMatchSize)
	case c.IfMatchModifiedS != nil && *c.IfMatchModifiedS != modifiedSeconds(cur):
		return preconditionFailed(object.IfMatchModified)
	case c.IfUnmodifiedSinceS != nil && modifiedSeconds(cur) > *c.IfUnmodifiedSinceS:
		return preconditionFailed(object.IfUnmodifiedSince)
	case c.IfModifiedSinceS != nil && modifiedSeconds(cur) <= *c.IfModifiedSinceS:
		return preconditionFailed(object.IfModifiedSince)
	case len(c.IfRevision) > 0 && !bytes.Equal(c.IfRevision, cur.Version):
		return preconditionFailed(object.IfRevision)
	}
	return nil
}

// checkDelete is checkWrite for a delete. If the key does not exist, the conditions are ignored
// unless strict is set.
func checkDelete(c *metapb.Conditions, strict bool, cur *metapb.ObjectRow) error {
	if cur == nil && !strict {
		return nil
	}
	return checkWrite(c, cur)
}

// checkSource evaluates the conditions on the source of a copy or rename. A false condition is
// always errs.Precondition, never "not modified". As in RFC 9110, section 13.2.2, If-Match
// overrides If-Unmodified-Since, and If-None-Match overrides If-Modified-Since.
//
// Source: https://docs.aws.amazon.com/AmazonS3/latest/API/API_CopyObject.html
func checkSource(c *metapb.Conditions, row *metapb.ObjectRow) error {
	if c == nil {
		return nil
	}
	// Each condition on the time applies only without the corresponding one on the ETag.
	match := c.IfMatchAny || len(c.IfMatch) > 0
	noneMatch := c.IfNoneMatchAny || len(c.IfNoneMatch) > 0
	switch {
	case match && !c.IfMatchAny && !matchesAny(c.IfMatch, row):
		return preconditionFailed(object.SourceIfMatch)
	case !match && c.IfUnmodifiedSinceS != nil && modifiedSeconds(row) > *c.IfUnmodifiedSinceS:
		return preconditionFailed(object.SourceIfUnmodifiedSince)
	case noneMatch && (c.IfNoneMatchAny || matchesAny(c.IfNoneMatch, row)):
		return preconditionFailed(object.SourceIfNoneMatch)
	case !noneMatch && c.IfModifiedSinceS != nil && modifiedSeconds(row) <= *c.IfModifiedSinceS:
		return preconditionFailed(object.SourceIfModifiedSince)
	}
	return nil
}

func preconditionFailed(c object.Condition) error { return refuse(errs.Precondition, "%s", c) }

func needsVersion(c *metapb.Conditions) bool {
	matches := c.IfMatchAny || len(c.IfMatch) > 0 || c.IfMatchSize != nil || c.IfMatchModifiedS != nil
	return matches || len(c.IfRevision) > 0
}

// modifiedSeconds returns the modification time of an object in whole Unix seconds, the precision
// of HTTP headers.
func modifiedSeconds(o *metapb.ObjectRow) int64 { return o.ModifiedMs / msPerSecond }

func matchesAny(tags []string, o *metapb.ObjectRow) bool {
	var buf [64]byte
	etag := appendETag(buf[:0], o.Etag, o.EtagParts)
	for _, t := range tags {
		if t == "*" || sameETag(t, etag) {
			return true
		}
	}
	return false
}

// sameETag reports whether an ETag from a client, with or without quotes, equals a stored ETag in
// text form. It ignores case.
func sameETag(tag string, etag []byte) bool {
	if n := len(tag); n >= 2 && tag[0] == '"' && tag[n-1] == '"' {
		tag = tag[1 : n-1]
	}
	return bytes.EqualFold([]byte(tag), etag)
}

func appendETag(dst, sum []byte, parts uint32) []byte {
	dst = hex.AppendEncode(dst, sum)
	if parts > 0 {
		dst = strconv.AppendUint(append(dst, '-'), uint64(parts), 10)
	}
	return dst
}
