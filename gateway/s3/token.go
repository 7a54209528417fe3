package s3

import (
	"encoding/base64"
	"encoding/binary"

	"minikv/internal/digest/crc32c"
	"minikv/internal/object"
)

// A continuation token is the base64 encoding (URL alphabet, no padding) of:
//
//	byte 0       1      2                      2+n      6+n
//	     | version | kind | last key or prefix | CRC32C |
//
// The kind is 0 for a key and 1 for a common prefix. The CRC detects truncated or mistyped tokens.
// A token grants no access, so it needs no signature.
const (
	tokenVersion    = 1
	tokenOverhead   = 6
	tokenKeyMax     = object.KeyBytesMax
	tokenKindKey    = 0
	tokenKindPrefix = 1
)

// appendToken appends the continuation token for the page after last, which is a key or, if prefix
// is true, a common prefix. It uses the end of dst as scratch space for the unencoded bytes,
// because a separate buffer would escape to the heap.
func appendToken(dst []byte, last string, prefix bool) []byte {
	n := len(dst)
	kind := byte(tokenKindKey)
	if prefix {
		kind = tokenKindPrefix
	}
	dst = append(dst, tokenVersion, kind)
	dst = append(dst, last...)
	dst = binary.BigEndian.AppendUint32(dst, crc32c.Checksum(dst[n:]))
	end := len(dst)
	dst = base64.RawURLEncoding.AppendEncode(dst, dst[n:end])
	return append(dst[:n], dst[end:]...)
}

// parseToken decodes a continuation token. It returns 400 InvalidArgument if the token is invalid.
func parseToken(s string) (last string, prefix bool, err error) {
	bad := InvalidArgument("continuation-token", s, "The continuation token provided is incorrect")
	if base64.RawURLEncoding.DecodedLen(len(s)) > tokenKeyMax+tokenOverhead {
		return "", false, bad
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)
	if err != nil || len(b) < tokenOverhead || b[0] != tokenVersion || b[1] > tokenKindPrefix {
		return "", false, bad
	}
	n := len(b) - 4
	if binary.BigEndian.Uint32(b[n:]) != crc32c.Checksum(b[:n]) {
		return "", false, bad
	}
	return string(b[2:n]), b[1] == tokenKindPrefix, nil
}
