package sigv4

import (
	"crypto/hmac"
	"crypto/sha1"
	"crypto/subtle"
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file verifies Signature Version 2. boto3 uses it by default in presigned URLs for a custom
// endpoint, and older clients use it in the Authorization header.
//
// Source: "Signing and authenticating REST requests (AWS signature version 2)", Amazon S3 API
// Reference.

const (
	paramV2Key       = "AWSAccessKeyId"
	paramV2Expires   = "Expires" // a Unix time in seconds, without an upper limit
	paramV2Signature = "Signature"
)

// signedV2 is the set of query parameters that Signature Version 2 signs as part of the resource.
// Anyone who has a URL can change its other parameters, except those that act as signed headers.
var signedV2 = func() map[string]bool {
	m := make(map[string]bool)
	for _, name := range []string{
		"accelerate", "acl", "analytics", "cors", "delete", "encryption", "inventory", "legal-hold", "lifecycle", "location",
		"logging", "metrics", "notification", "object-lock", "ownershipControls", "partNumber", "policy", "policyStatus",
		"publicAccessBlock", "replication", "requestPayment", "restore", "retention", "select", "select-type", "tagging",
		"torrent", "uploadId", "uploads", "versionId", "versioning", "versions", "website",
		"response-cache-control", "response-content-disposition", "response-content-encoding", "response-content-language",
		"response-content-type", "response-expires",
	} {
		m[name] = true
	}
	return m
}()

// SignedByV2 reports whether Signature Version 2 covers a query parameter. Every parameter that
// determines which operation a request performs must be covered.
func SignedByV2(param string) bool { return signedV2[param] }

func (v *Verifier) presignedV2(r *Request, service string) (*Result, error) {
	if !v.v2 || service != ServiceS3 {
		return nil, errV2()
	}
	if len(r.Header["X-Amz-Security-Token"]) > 0 {
		return nil, errToken()
	}
	if err := r.checkToken(tokenV2(r.Query)); err != nil {
		return nil, err
	}
	for _, name := range []string{paramV2Key, paramV2Expires, paramV2Signature} {
		if r.Query.Count(name) != 1 || r.Query.Get(name) == "" {
			return nil, newError(CodeAccessDenied,
				"Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters")
		}
	}
	if err := checkExpiresV2(r.Query.Get(paramV2Expires), v.now()); err != nil {
		return nil, err
	}
	headers, err := queryHeaders(slices.DeleteFunc(slices.Clone(r.Query), isToken), r.Header)
	if err != nil {
		return nil, err
	}
	return v.verifyV2(r, &credentialsV2{
		accessKey: r.Query.Get(paramV2Key), signature: r.Query.Get(paramV2Signature), dateLine: r.Query.Get(paramV2Expires), query: r.Query,
	}, &Result{Identity: Identity{Type: AuthPresignedV2}, Time: v.now(), QueryHeaders: withContentV2(headers, r)})
}

// headerV2 verifies "Authorization: AWS KEY:SIGNATURE".
func (v *Verifier) headerV2(r *Request, service string) (*Result, error) {
	if !v.headersV2 || service != ServiceS3 {
		return nil, errV2()
	}
	var c credentialsV2
	if c.accessKey, c.signature = splitAuthorizationV2(r.Header["Authorization"][0]); c.accessKey == "" || c.signature == "" {
		return nil, newError(CodeInvalidArgument, "AWS authorization header is invalid.  Expected AwsAccessKeyId:signature").
			with("ArgumentName", "Authorization")
	}
	if err := r.checkHeaderToken(); err != nil {
		return nil, err
	}
	// If X-Amz-Date is present, it is signed with the other x-amz-* headers, and the Date line of the
	// string to sign is empty.
	dates := r.Header["X-Amz-Date"]
	if len(dates) == 0 {
		dates, c.dateLine = r.Header["Date"], r.Header.Get("Date")
	}
	if len(dates) != 1 {
		return nil, newErrorDate()
	}
	at, err := parseHTTPDate(dates[0])
	if err != nil {
		at, err = parseTime(dates[0])
	}
	if err != nil || at.Unix() < 0 {
		return nil, newErrorDate()
	}
	if now := v.now(); now.Sub(at).Abs() > skewMax {
		return nil, errSkewed(dates[0], now)
	}
	return v.verifyV2(r, &c, &Result{Identity: Identity{Type: AuthHeaderV2}, Time: at.UTC()})
}

// splitAuthorizationV2 returns the access key and the signature in an Authorization header. It
// splits at the last colon, because an access key may contain one but base64 cannot.
func splitAuthorizationV2(authorization string) (accessKey, signature string) {
	rest := strings.Trim(strings.TrimPrefix(authorization, "AWS"), " \t")
	i := strings.LastIndexByte(rest, ':')
	return rest[:max(i, 0)], rest[i+1:]
}

// credentialsV2 holds the unverified credentials of a Signature Version 2 request.
type credentialsV2 struct {
	accessKey, signature string
	dateLine             string // the Expires or Date line of the string to sign
	query                Query  // source of x-amz-* parameters that act as headers; nil unless presigned
}

// verifyV2 checks the signature and completes the result.
func (v *Verifier) verifyV2(r *Request, c *credentialsV2, res *Result) (_ *Result, err error) {
	if res.Payload, err = parsePayload(r, res.QueryHeaders, UnsignedPayload); err != nil {
		return nil, err
	}
	if res.Payload.Mode.signed() {
		return nil, newError(CodeInvalidRequest, "Signed chunks need a request that is signed with version 4.")
	}
	secret, known := v.secret(r, c.accessKey)
	if !known {
		secret = dummySecret
	}
	text := stringToSignV2(r, c, res.QueryHeaders, "")
	ok := matchesV2(secret, text, c.signature)
	for _, more := range pathSuffixesV2(r) {
		ok = ok || matchesV2(secret, stringToSignV2(r, c, res.QueryHeaders, more), c.signature)
	}
	if !known {
		return nil, errUnknownKey(c.accessKey)
	}
	if !ok {
		return nil, errMismatch(c.accessKey, c.signature, text, "")
	}
	res.AccessKey = c.accessKey
	return res, nil
}

// pathSuffixesV2 returns the suffixes that some clients append to the path in the string to sign,
// but do not send in the path. Most clients sign a path that names only a bucket with a trailing
// slash. boto3 1.26 appends the query parameter that selects the operation, and then signs it a
// second time if it is in signedV2.
func pathSuffixesV2(r *Request) (suffixes []string) {
	if r.HostBucket == "" && len(r.rawPath) > 1 && strings.LastIndexByte(r.rawPath, '/') == 0 {
		suffixes = append(suffixes, "/", "?list-type="+r.Query.Get("list-type"))
	}
	if len(r.Query) > 0 && signedV2[r.Query[0].Name] && r.Query[0].Value == "" {
		suffixes = append(suffixes, "?"+r.Query[0].Name)
	}
	return suffixes
}

func matchesV2(secret, text, provided string) bool {
	m := hmac.New(sha1.New, []byte(secret))
	m.Write([]byte(text))
	return subtle.ConstantTimeCompare([]byte(base64.StdEncoding.EncodeToString(m.Sum(nil))), []byte(provided)) == 1
}

func isToken(p Param) bool { return strings.EqualFold(p.Name, paramToken) }

// tokenV2 returns the session token in a query. It ignores the case of the name, because botocore
// writes it in lower case.
func tokenV2(q Query) (token string, given bool) {
	for i := range q {
		if isToken(q[i]) {
			if given {
				return "", true // a repeated token is invalid; checkToken refuses this result
			}
			token, given = q[i].Value, true
		}
	}
	return token, given
}

func checkExpiresV2(s string, now time.Time) error {
	seconds, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		return newError(CodeAccessDenied, "Invalid date (should be seconds since epoch): %s", s)
	}
	if now.Unix() > int64(seconds) {
		return newError(CodeAccessDenied, "Request has expired").
			with("Expires", time.Unix(int64(seconds), 0).UTC().Format(time.RFC3339)).
			with("ServerTime", now.UTC().Format(time.RFC3339))
	}
	return nil
}

// withContentV2 adds the content-type and content-md5 query parameters to headers, if the request
// lacks those headers. botocore puts the values that it has signed into the query.
func withContentV2(headers http.Header, r *Request) http.Header {
	for i := range r.Query {
		name := strings.ToLower(r.Query[i].Name)
		if name != "content-type" && name != "content-md5" {
			continue
		}
		key := canonicalName(name)
		if len(r.Header[key]) > 0 || strings.ContainsAny(r.Query[i].Value, "\r\n\x00") {
			continue
		}
		if headers == nil {
			headers = make(http.Header)
		}
		headers[key] = []string{r.Query[i].Value}
	}
	return headers
}

// stringToSignV2 returns the string to sign of Signature Version 2:
//
//	method \n Content-MD5 \n Content-Type \n Expires or Date \n (x-amz-name ":" value \n)* path ?signed=parameters
//
// pathSuffix is inserted after the path.
func stringToSignV2(r *Request, c *credentialsV2, extra http.Header, pathSuffix string) string {
	var b strings.Builder
	b.WriteString(r.Method + "\n")
	for _, name := range []string{"Content-Md5", "Content-Type"} {
		v := r.Header[name]
		if len(v) == 0 {
			v = extra[name]
		}
		if len(v) > 0 {
			b.WriteString(strings.Trim(v[0], " \t"))
		}
		b.WriteByte('\n')
	}
	b.WriteString(c.dateLine + "\n")
	for _, line := range amzLinesV2(r.Header, c.query) {
		b.WriteString(line + "\n")
	}
	if r.HostBucket != "" {
		b.WriteString("/" + r.HostBucket)
	}
	b.WriteString(r.rawPath)
	b.WriteString(pathSuffix)
	for i, p := range signedParamsV2(r.Query) {
		b.WriteByte("?&"[min(i, 1)])
		b.WriteString(p.Name)
		if p.Value != "" {
			b.WriteString("=" + p.Value)
		}
	}
	return b.String()
}

// amzLinesV2 returns a "name:value" line for each x-amz-* header, and for each query parameter that
// acts as one, sorted by name.
func amzLinesV2(h http.Header, q Query) []string {
	values := make(map[string]string)
	for i := range q {
		if hasPrefixFold(q[i].Name, "x-amz-") {
			values[strings.ToLower(q[i].Name)] = strings.Trim(q[i].Value, " \t")
		}
	}
	for name, lines := range h { // a name that is also in the query has the same value there
		if lower := lowerName(name); strings.HasPrefix(lower, "x-amz-") && lower != "x-amz-cf-id" { // a CDN adds x-amz-cf-id after signing
			trimmed := make([]string, len(lines))
			for i := range lines {
				trimmed[i] = strings.Trim(lines[i], " \t")
			}
			values[lower] = strings.Join(trimmed, ",")
		}
	}
	lines := make([]string, 0, len(values))
	for name, value := range values {
		lines = append(lines, name+":"+value)
	}
	slices.SortFunc(lines, func(a, b string) int { // compare only the names, because ':' sorts after '-'
		a, _, _ = strings.Cut(a, ":")
		b, _, _ = strings.Cut(b, ":")
		return strings.Compare(a, b)
	})
	return lines
}

func signedParamsV2(q Query) []Param {
	var out []Param
	for i := range q {
		if signedV2[q[i].Name] {
			out = append(out, q[i])
		}
	}
	slices.SortStableFunc(out, func(a, b Param) int { return strings.Compare(a.Name, b.Name) })
	return out
}
