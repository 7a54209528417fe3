package sigv4

import (
	"net/http"
	"strconv"
	"strings"
)

// Request holds the parts of an HTTP request that verification needs, parsed from their wire form.
type Request struct {
	Method string
	Host   string // as the client sent it, including any port
	// Header has canonical names. net/http keeps Host, Transfer-Encoding and sometimes Content-Length
	// outside of it, so they have their own fields.
	Header http.Header

	ContentLength    int64 // in bytes, or -1 if unknown
	TransferEncoding []string

	Path  string // percent-decoded once; never empty
	Query Query  // callers must use this instead of url.URL.Query (V1)

	// BodySHA256 is the SHA-256 of the body in lower-case hex. It is used as the payload line of the
	// canonical request if there is no x-amz-content-sha256, as in the form requests of STS and IAM.
	// Leave it empty for S3.
	BodySHA256 string

	// HostBucket is the bucket that the host names in a virtual-hosted-style request. Only Signature
	// Version 2 needs it, because it signs the bucket as part of the path.
	HostBucket string

	// Form holds the fields of a form upload, by lower-case name. It is nil for other requests.
	Form map[string]string

	// Key, if not nil, holds the credentials that the caller has looked up for the access key that
	// Named returns. It takes precedence over Options.Keys.
	Key *Key

	// RepeatedUnsorted means that the values of a repeated query parameter were signed in the order in
	// which they were sent, as minio-go does, instead of in sorted order.
	RepeatedUnsorted bool

	// AllowEmptyToken treats an empty session token as none, as MinIO does.
	AllowEmptyToken bool

	// AllowBase64Hash accepts an x-amz-content-sha256 in base64 whose hexadecimal form was signed as
	// the payload line, as Apache Iceberg's Java client sends it.
	AllowBase64Hash bool

	// AllowPlusAsSpace accepts a version 4 signature of the path with each '+' read as a space, as AWS
	// reads it. Verify then changes Path to what was signed, and PlusIsSpace reports that.
	AllowPlusAsSpace bool

	// AllowUnencodedPath accepts a version 4 signature of the path as it was sent, as curl makes it,
	// instead of its strict encoding. Both decode to the same Path.
	AllowUnencodedPath bool

	rawPath       string
	canonicalPath string
	plusIsSpace   bool
}

// NewRequest converts an incoming server request to a Request. It parses RequestURI instead of URL,
// which has lost the original escapes. It returns InvalidURI if the target is malformed.
func NewRequest(r *http.Request) (*Request, error) {
	return ParseRequest(r.Method, r.RequestURI, r.Host, r.Header, r.ContentLength, r.TransferEncoding)
}

// ParseRequest builds a Request from its parts. target is the request target as it was sent, in
// origin or absolute form. length is in bytes, or -1 if unknown. ParseRequest returns InvalidURI if
// the target is malformed.
func ParseRequest(method, target, host string, header http.Header, length int64, encodings []string) (*Request, error) {
	rawPath, rawQuery := SplitTarget(target)
	path, canonical, ok := reencode(rawPath, false)
	if !ok || path == "" {
		return nil, newError(CodeInvalidURI, "Couldn't parse the specified URI.")
	}
	query, err := ParseQuery(rawQuery)
	if err != nil {
		return nil, err
	}
	return &Request{
		Method: method, Host: host, Header: header,
		ContentLength: length, TransferEncoding: encodings,
		Path: path, Query: query, rawPath: rawPath, canonicalPath: canonical,
	}, nil
}

// SplitTarget splits a request target into the raw path and the raw query, without the '?'. It
// drops the scheme and authority of a target in absolute form. An empty path becomes "/".
func SplitTarget(target string) (path, query string) {
	if !strings.HasPrefix(target, "/") {
		if _, rest, ok := strings.Cut(target, "://"); ok {
			if i := strings.IndexAny(rest, "/?"); i >= 0 {
				target = rest[i:]
			} else {
				target = ""
			}
		}
	}
	path, query, _ = strings.Cut(target, "?")
	if path == "" {
		path = "/"
	}
	return path, query
}

// CanonicalPath returns the strictly encoded path, the canonical URI.
func (r *Request) CanonicalPath() string { return r.canonicalPath }

// PlusIsSpace reports whether Verify has found that each '+' in the path was signed as a space.
func (r *Request) PlusIsSpace() bool { return r.plusIsSpace }

// otherReadings returns a copy of the request for each other form in which its path may be signed.
// In each of them, Path is the signed path, decoded once.
func (r *Request) otherReadings() (all []Request) {
	if r.AllowUnencodedPath && r.rawPath != r.canonicalPath {
		unencoded := *r
		unencoded.canonicalPath = r.rawPath
		all = append(all, unencoded)
	}
	if r.AllowPlusAsSpace && strings.Contains(r.rawPath, "+") {
		spaced := *r
		spaced.plusIsSpace = true
		spaced.rawPath = strings.ReplaceAll(r.rawPath, "+", "%20")
		spaced.Path, spaced.canonicalPath, _ = reencode(spaced.rawPath, false) // ParseRequest has checked it
		all = append(all, spaced)
	}
	return all
}

// headerValues returns the values of the header with the given lower-case name, and whether the
// request has it. It reconstructs the headers that net/http keeps outside of http.Header.
func (r *Request) headerValues(name string, one *[1]string) ([]string, bool) {
	switch name {
	case "host":
		one[0] = r.Host
		return one[:], true
	case "transfer-encoding":
		if len(r.TransferEncoding) > 0 {
			return r.TransferEncoding, true
		}
	}
	if v, ok := r.Header[canonicalName(name)]; ok && len(v) > 0 {
		return v, true
	}
	switch {
	case name == "content-length" && r.ContentLength >= 0:
		one[0] = strconv.FormatInt(r.ContentLength, 10)
		return one[:], true
	case name == "expect":
		// Go's HTTP/2 server handles the Expect header and removes it. Its only valid value is
		// 100-continue.
		one[0] = "100-continue"
		return one[:], true
	}
	return nil, false
}

// headerOrQuery returns the first value of a header, from the request's headers or else from extra,
// the query parameters of a presigned URL that act as headers.
func (r *Request) headerOrQuery(name string, extra http.Header) (string, bool) {
	key := canonicalName(name)
	if v := r.Header[key]; len(v) > 0 {
		return v[0], true
	}
	if v := extra[key]; len(v) > 0 {
		return v[0], true
	}
	return "", false
}

// canonicalName is http.CanonicalHeaderKey without allocation for the names that S3 clients sign.
func canonicalName(lower string) string {
	if c, ok := canonicalNames[lower]; ok {
		return c
	}
	return http.CanonicalHeaderKey(lower)
}

var canonicalNames = func() map[string]string {
	m := make(map[string]string)
	for _, lower := range []string{
		"accept", "accept-encoding", "amz-sdk-invocation-id", "amz-sdk-request", "authorization", "cache-control",
		"content-disposition", "content-encoding", "content-language", "content-length", "content-md5", "content-type",
		"date", "expect", "expires", "host", "if-match", "if-modified-since", "if-none-match", "if-unmodified-since",
		"range", "transfer-encoding", "user-agent", "x-amz-acl", "x-amz-checksum-algorithm", "x-amz-checksum-crc32",
		"x-amz-checksum-crc32c", "x-amz-checksum-crc64nvme", "x-amz-checksum-mode", "x-amz-checksum-sha1",
		"x-amz-checksum-sha256", "x-amz-checksum-type", "x-amz-content-sha256", "x-amz-copy-source", "x-amz-date",
		"x-amz-decoded-content-length", "x-amz-expected-bucket-owner", "x-amz-meta-mtime", "x-amz-metadata-directive",
		"x-amz-sdk-checksum-algorithm", "x-amz-security-token", "x-amz-storage-class", "x-amz-tagging",
		"x-amz-trailer", "x-amz-user-agent",
	} {
		m[lower] = http.CanonicalHeaderKey(lower)
	}
	return m
}()

// lowerName is the inverse of canonicalName.
func lowerName(canonical string) string {
	if l, ok := lowerNames[canonical]; ok {
		return l
	}
	return strings.ToLower(canonical)
}

var lowerNames = func() map[string]string {
	m := make(map[string]string, len(canonicalNames))
	for lower, canonical := range canonicalNames {
		m[canonical] = lower
	}
	return m
}()
