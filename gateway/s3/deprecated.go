package s3

import (
	"net/http"

	"minikv/internal/digest"
)

// NextToken returns the continuation token that follows a key or a common prefix.
//
// Deprecated: The functions that write a listing add its token.
func NextToken(last string, prefix bool) string { return string(appendToken(nil, last, prefix)) }

// SetChecksumKind sets the headers for the checksum algorithm and type of an upload, if it has one.
//
// Deprecated: Set HeaderChecksumAlgorithm and HeaderChecksumType.
func SetChecksumKind(h http.Header, a digest.Algorithm, t digest.Type) {
	if a != digest.None {
		h[HeaderChecksumAlgorithm] = []string{a.String()}
		h[HeaderChecksumType] = []string{t.String()}
	}
}

// CheckCopy evaluates the conditions on the source of a copy. It returns nil or a 412 error, never
// a 304.
//
// Deprecated: Use [ReadConditions.Check].
func (c *ReadConditions) CheckCopy(e digest.ETag, modifiedMS int64) error {
	if failed, notModified := c.evaluate(e, modifiedMS); failed+notModified != "" {
		return PreconditionFailed(c.prefix + failed + notModified)
	}
	return nil
}
