package s3

import (
	"net/http"
	"net/textproto"
	"strconv"
	"strings"
)

func utoa(n uint64) string { return strconv.FormatUint(n, 10) }

// parseUint parses a decimal number without a sign or spaces.
func parseUint(s string) (uint64, bool) {
	n, err := strconv.ParseUint(s, 10, 64)
	return n, err == nil && s[0] != '+'
}

// headerValues returns the values of a header. name must be either canonical or all lowercase.
func headerValues(h http.Header, name string) []string {
	if c := name[0]; 'A' <= c && c <= 'Z' {
		return h[name]
	}
	if c, ok := canonicalNames[name]; ok {
		return h[c]
	}
	return h[textproto.CanonicalMIMEHeaderKey(name)]
}

// canonicalNames caches the canonical forms of common header names, so that they are not computed
// for each request.
var canonicalNames = func() map[string]string {
	m := make(map[string]string)
	for _, name := range []string{
		HeaderChecksumAlgorithm, HeaderSDKChecksumAlgorithm, HeaderChecksumType, HeaderChecksumMode, HeaderTrailer, HeaderObjectSize,
		headerMatchModified, headerMatchSize, headerMatchInitiated, headerCopySource, headerCopySourceRange, "x-amz-request-route",
		"content-type", HeaderEncryption, HeaderMaster, headerContext, HeaderBucketKey,
		HeaderCustomerAlgorithm, headerCustomerKey, HeaderCustomerMD5,
	} {
		m[name] = textproto.CanonicalMIMEHeaderKey(name)
	}
	return m
}()

// headerValue returns the first value of a header, or "" if the header is absent.
func headerValue(h http.Header, name string) string {
	if v := headerValues(h, name); len(v) > 0 {
		return v[0]
	}
	return ""
}

// hasControl reports whether s contains an ASCII control character other than tab.
func hasControl(s string) bool {
	return strings.IndexFunc(s, func(r rune) bool { return (r < ' ' && r != '\t') || r == 0x7F }) >= 0
}
