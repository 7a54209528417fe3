package s3

import (
	"net/http"
	"slices"
	"strings"

	"minikv/internal/lazyregexp"
)

// unknownOperation returns a placeholder for a request that matches no row of the operation table.
func unknownOperation(method string, level Level) *Operation {
	return &Operation{Name: "Unknown", Method: method, Level: level, State: NotImplemented}
}

// Route finds the operation of a request from its method, level, query keys and headers.
//
// The operation is never nil. If the error is not nil, the caller should send it after
// authenticating the request. It is one of:
//   - 501 NotImplemented for an unsupported operation or subresource
//   - 405 MethodNotAllowed for a method that the level or subresource does not support
//   - 400 InvalidArgument for query keys that conflict or are incomplete
//   - 412 PreconditionFailed for a POST to a bucket that is not a form upload
//   - 403 AccessForbidden for OPTIONS
//
// Operations with State NoneAnswer are returned without an error.
func Route(method string, level Level, q Query, h http.Header) (*Operation, error) {
	if method == http.MethodOptions {
		return &Operation{Name: "Preflight", Method: method, Level: level, State: NotImplemented}, NewError(CodeAccessForbidden, "")
	}
	rows := operationsFor(method, level)
	if len(rows) == 0 {
		return unknownOperation(method, level), methodNotAllowed(method, level, "")
	}
	sub, err := subresourceOf(method, level, q)
	if err != nil {
		return unknownOperation(method, level), err
	}
	op := pick(rows, sub, q, h)
	if op == nil {
		return unknownOperation(method, level), noMatch(method, level, sub)
	}
	if err := refuseNewerOperation(op, q, h); err != nil {
		return unknownOperation(method, level), err
	}
	if err := checkParams(op, q); err != nil {
		return op, err
	}
	if op.State == NotImplemented {
		return op, notImplemented(op.Name)
	}
	return op, nil
}

// refuseNewerOperation refuses a request that matches op, but has a sign of an operation that is
// newer than the table. SDKs name many operations in x-id, and select the others with a query key
// that has no value. Only a signed request counts for that, because links have all kinds of keys.
func refuseNewerOperation(op *Operation, q Query, h http.Header) error {
	for _, p := range q {
		if p.Name == "x-id" && p.Value != op.Name && isMissingOperation(p.Value) {
			return notImplemented(p.Value)
		}
		mayBeSubresource := p.Value == "" && p.Name != op.Query2 && !subresources[p.Name] && subresourceName.MatchString(p.Name)
		isKnown := isParameter(p.Name) || (p.Name == "suffix" && q.Has("events")) // a filter of MinIO's event stream
		if mayBeSubresource && op.Method == http.MethodGet && !isKnown && isSignedV4(q, h) {
			return notImplemented("The query parameter " + p.Name)
		}
	}
	return nil
}

// These expressions match names in the style of AWS's operations and subresources.
var (
	operationName   = lazyregexp.New(`^[A-Z][a-z]+[A-Za-z0-9]*$`)
	subresourceName = lazyregexp.New(`^[a-z][A-Za-z-]{2,}$`)
)

func isMissingOperation(name string) bool {
	isServed := slices.ContainsFunc(operations, func(op Operation) bool { return op.Name == name && op.State != NotImplemented })
	return !isServed && operationName.MatchString(name)
}

func isSignedV4(q Query, h http.Header) bool {
	return q.Has("X-Amz-Signature") || strings.HasPrefix(h.Get("Authorization"), "AWS4-")
}

// pick returns the most specific operation that matches the request, or nil. A request with a
// subresource matches only operations on that subresource, so that DELETE /b?metrics without an id
// never becomes DeleteBucket.
func pick(rows []*Operation, sub string, q Query, h http.Header) *Operation {
	var best *Operation
	bestScore := -1
	for _, op := range rows {
		if sub != "" && op.Query != sub {
			continue
		}
		if s := op.score(q, h); s > bestScore {
			best, bestScore = op, s
		}
	}
	return best
}

// score returns -1 if the operation does not match the request, and otherwise a number that is
// higher for a more specific match.
func (o *Operation) score(q Query, h http.Header) int {
	s := 0
	if o.Query != "" {
		v, ok := q.Lookup(o.Query)
		if !ok || (o.Value != "" && v != o.Value) {
			return -1
		}
		s += 4
	}
	if o.Query2 != "" {
		if !q.Has(o.Query2) {
			return -1
		}
		s += 2
	}
	if o.Header != "" {
		v := headerValues(h, o.Header)
		if len(v) == 0 || (o.Name == "PostObject" && !isForm(v[0])) {
			return -1
		}
		s++
	}
	return s
}

func isForm(contentType string) bool {
	t, _, _ := strings.Cut(contentType, ";")
	return strings.EqualFold(strings.Trim(t, " \t"), "multipart/form-data")
}

// subresources is the set of query keys that name a subresource, such as "acl" or "tagging". It is
// derived from the operation table.
var subresources = func() map[string]bool {
	m := make(map[string]bool)
	for i := range operations {
		if q := operations[i].Query; q != "" && !parameters[q] {
			m[q] = true
		}
	}
	return m
}()

// parameters are the known query keys that are not subresources. isParameter also accepts
// response-* and X-Amz-*, which carries the signature and headers of presigned requests.
var parameters = map[string]bool{
	"x-id": true, "versionId": true, "partNumber": true, "uploadId": true, "list-type": true, "id": true, "select-type": true,
	"annotationName": true, "annotation-prefix": true, "max-annotation-results": true,
	"prefix": true, "delimiter": true, "encoding-type": true, "max-keys": true, "marker": true, "continuation-token": true,
	"start-after": true, "fetch-owner": true, "key-marker": true, "version-id-marker": true, "upload-id-marker": true,
	"max-uploads": true, "max-parts": true, "part-number-marker": true, "max-buckets": true, "bucket-region": true,
	"max-directory-buckets": true,
	"AWSAccessKeyId":        true, "Signature": true, "Expires": true, "content-type": true, "content-md5": true, // SigV2
	// The AWS SDK for JavaScript v2 leaves these in presigned URLs. As in S3, they are ignored and the
	// request's headers apply.
	"Content-Type": true, "Content-MD5": true, "Cache-Control": true,
}

// standardHeaders are the lowercase names of the HTTP headers that have no effect as query keys.
// SDKs copy the headers of a request into its presigned URL. Conditions, checksums and
// Content-Range are not listed, because a write must not ignore them.
var standardHeaders = strings.Fields(`
	accept accept-charset accept-encoding accept-language cache-control connection content-disposition content-encoding
	content-language content-length content-location content-type date expect expires host origin pragma range referer
	transfer-encoding user-agent`)

// isParameter reports whether a query key is an accepted parameter, as opposed to a subresource or
// an unknown key. Any key that begins with "x-" is accepted, so that users can add their own data
// to access logs.
func isParameter(name string) bool {
	if parameters[name] {
		return true
	}
	low := strings.ToLower(name)
	return strings.HasPrefix(low, "x-") || strings.HasPrefix(low, "response-") || slices.Contains(standardHeaders, low)
}

// HasParameter reports whether name is a query key that S3 defines, either as a subresource or as a
// parameter of an operation.
func HasParameter(name string) bool {
	return subresources[name] || (parameters[name] && name != "x-id") || strings.HasPrefix(name, "response-")
}

// subresourceOf returns the subresource of a request, or "" if there is none. It refuses a request
// with two subresources, or with one that the method does not support. No subresource supports
// HEAD.
//
// For methods that write, it also refuses unknown query keys. Such a key may be a subresource that
// AWS adds later, and the request must not be mistaken for the plain operation. GET and HEAD ignore
// unknown keys, as on AWS, except for those that refuseNewerOperation finds.
func subresourceOf(method string, level Level, q Query) (string, error) {
	found := ""
	for _, p := range q {
		switch {
		case subresources[p.Name]:
			if found != "" && found != p.Name {
				return "", Errorf(CodeInvalidArgument, "Conflicting query parameters: %s, %s", found, p.Name)
			}
			found = p.Name
		case method == http.MethodGet || method == http.MethodHead || isParameter(p.Name):
		default:
			return "", notImplemented("The query parameter " + p.Name)
		}
	}
	if found != "" && !hasSubresource(method, level, found) {
		return "", methodNotAllowed(method, level, found)
	}
	return found, nil
}

// hasSubresource reports whether the operation table has a row with the given method, level and
// subresource.
func hasSubresource(method string, level Level, sub string) bool {
	for _, op := range operationsFor(method, level) {
		if op.Query == sub {
			return true
		}
	}
	return false
}

// IsBucketSubresource reports whether a query key names a subresource that objects do not have,
// such as location.
func IsBucketSubresource(name string) bool {
	ofObjects := func(op Operation) bool { return op.Level == LevelObject && op.Query == name }
	return subresources[name] && !slices.ContainsFunc(operations[:], ofObjects)
}

// checkParams refuses query parameters that the operation does not accept and that would change its
// meaning, such as versionId in PutObject.
func checkParams(op *Operation, q Query) error {
	if len(q) == 0 {
		return nil
	}
	if err := checkRepeated(q); err != nil {
		return err
	}
	switch op.Name {
	case "PutObject", "CopyObject", "CreateMultipartUpload":
		return refuseParams(q, "versionId", "partNumber", "uploadId")
	case "UploadPart", "UploadPartCopy", "CompleteMultipartUpload", "AbortMultipartUpload":
		return refuseParams(q, "versionId")
	case "DeleteObject":
		return refuseParams(q, "partNumber", "uploadId")
	}
	return nil
}

// checkRepeated refuses a query parameter that is repeated with different values, because other
// software might act on a different value than this server.
func checkRepeated(q Query) error {
	for i, p := range q {
		for _, o := range q[:i] {
			if o.Name == p.Name && o.Value != p.Value && (parameters[p.Name] || strings.HasPrefix(p.Name, "response-")) {
				return InvalidArgument(p.Name, p.Value, "The query parameter "+p.Name+" is given more than once.")
			}
		}
	}
	return nil
}

func refuseParams(q Query, names ...string) error {
	for _, name := range names {
		if v, has := q.Lookup(name); has {
			return InvalidArgument(name, v, "This operation does not accept this value of the parameter "+name+".")
		}
	}
	return nil
}

// noMatch returns the error for a request that matches none of the operations for its method and
// level.
func noMatch(method string, level Level, sub string) error {
	switch {
	case sub != "": // The operation's second query key is missing.
		return InvalidArgument(sub, "", "The query parameter "+sub+" requires another query parameter.")
	case method == http.MethodPost && level == LevelBucket:
		return PreconditionFailed("Bucket POST must be of the enclosure-type multipart/form-data")
	}
	return methodNotAllowed(method, level, "")
}

// methodNotAllowed returns a 405 error. Its Allow header lists the methods of the subresource at
// this level or, if there are none, all methods of the level.
func methodNotAllowed(method string, level Level, sub string) *Error {
	var allow, all []string
	for _, m := range [...]string{"GET", "HEAD", "PUT", "POST", "DELETE"} {
		if len(operationsFor(m, level)) > 0 {
			all = append(all, m)
		}
		if sub != "" && hasSubresource(m, level, sub) {
			allow = append(allow, m)
		}
	}
	if len(allow) == 0 {
		allow = all
	}
	return NewError(CodeMethodNotAllowed, "").With("Method", method).With("ResourceType", strings.ToUpper(level.String())).
		WithHeader("Allow", strings.Join(allow, ", "))
}

// byMethod indexes the operation table by method and level.
var byMethod = func() map[string]*[4][]*Operation {
	m := make(map[string]*[4][]*Operation)
	for i := range operations {
		op := &operations[i]
		if m[op.Method] == nil {
			m[op.Method] = new([4][]*Operation)
		}
		rows := m[op.Method]
		rows[op.Level] = append(rows[op.Level], op)
	}
	return m
}()

func operationsFor(method string, level Level) []*Operation {
	if rows := byMethod[method]; rows != nil {
		return rows[level&3]
	}
	return nil
}
