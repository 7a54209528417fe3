package sigv4

import (
	"crypto/sha256"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Service names that occur in scopes.
const (
	ServiceS3  = "s3"
	ServiceSTS = "sts"
	ServiceIAM = "iam"
)

const (
	defaultRegion    = "us-east-1" // always accepted, because unconfigured clients sign for this region
	skewMax          = 15 * time.Minute
	cachedKeysMax    = 4096 // 4096 keys of about 200 bytes: under 1 MiB
	dummySecret      = "an unknown access key costs the same work"
	secretScratchMax = 128
)

// Keys looks up secret keys.
type Keys interface {
	// Secret returns the secret key of an access key, and whether the access key exists and is
	// enabled. It must not block.
	Secret(accessKey string) (secret string, ok bool)
}

// Options configures a Verifier. Keys is required.
type Options struct {
	Keys Keys
	// Region is the region that requests must be signed for; us-east-1 is also accepted. If it is
	// empty, any region is accepted.
	Region        string
	Clock         func() time.Time // time.Now if nil
	CachedKeysMax int              // maximum number of cached signing keys; 4,096 if zero

	// PresignedV2 accepts presigned URLs and forms with Signature Version 2 for S3. The caller must
	// ensure that SignedByV2 covers every query parameter that determines which operation a request
	// performs.
	PresignedV2 bool
	// HeaderV2 accepts Authorization headers with Signature Version 2 for S3, on the same condition as
	// PresignedV2.
	HeaderV2 bool
}

// Verifier verifies requests. It is safe for concurrent use.
type Verifier struct {
	keys      Keys
	regions   []string // the accepted regions; empty means any
	v2        bool
	headersV2 bool
	now       func() time.Time
	cache     *keyCache
}

// NewVerifier returns a Verifier.
func NewVerifier(o Options) *Verifier {
	v := &Verifier{keys: o.Keys, v2: o.PresignedV2, headersV2: o.HeaderV2, now: o.Clock}
	if o.Region != "" {
		v.regions = append(v.regions, o.Region)
		if o.Region != defaultRegion {
			v.regions = append(v.regions, defaultRegion)
		}
	}
	if v.now == nil {
		v.now = time.Now
	}
	if o.CachedKeysMax <= 0 {
		o.CachedKeysMax = cachedKeysMax
	}
	v.cache = newKeyCache(o.CachedKeysMax)
	return v
}

// Identity is the sender of a request, as far as the signature proves it.
type Identity struct {
	Type          AuthType
	AccessKey     string   // empty for anonymous requests, including forms without credentials
	Scope         Scope    // zero for anonymous requests and for Signature Version 2
	SignedHeaders []string // in lower case and sorted
}

// Result is a verified request.
type Result struct {
	Identity
	Payload Payload
	Time    time.Time // the time in the request or, if it has none, of the verification

	// QueryHeaders holds the query parameters of a presigned URL that act as headers, under canonical
	// names. It is nil for other requests. None of the names is also among the request's headers.
	QueryHeaders http.Header

	seed Seed
}

// verifiers maps each authentication type to its verification function. A type without an entry is
// refused.
var verifiers = [authTypes]func(v *Verifier, r *Request, service string) (*Result, error){
	AuthUnknown:     refuseUnknown,
	AuthAnonymous:   (*Verifier).anonymous,
	AuthHeaderV4:    (*Verifier).header,
	AuthPresignedV4: (*Verifier).presigned,
	AuthHeaderV2:    (*Verifier).headerV2,
	AuthPresignedV2: (*Verifier).presignedV2,
	AuthPostForm:    (*Verifier).postForm,
	AuthConflict:    refuseConflict,
}

// Verify authenticates a request for a service ("s3", "sts" or "iam"). A nil error means that the
// signature is correct, or that the request is anonymous, in which case Result.AccessKey is empty.
// The body is verified later, while it is read; see Result.BodyReader. Every error is an *Error.
func (v *Verifier) Verify(r *Request, service string) (*Result, error) {
	t := Classify(r)
	if t >= authTypes || verifiers[t] == nil {
		return refuseUnknown(v, r, service)
	}
	return verifiers[t](v, r, service)
}

func refuseUnknown(_ *Verifier, r *Request, _ string) (*Result, error) {
	switch a := r.Header["Authorization"]; {
	case len(a) == 0:
		return nil, errToken()
	case strings.Trim(a[0], " \t") == "":
		return nil, newError(CodeAccessDenied, "Access Denied")
	case len(a[0]) > 6 && strings.EqualFold(a[0][:6], "basic "):
		return nil, newError(CodeInvalidArgument, "Unsupported Authorization Type: S3 requests are signed. HTTP Basic is for the REST API, "+
			"which has a port of its own").with("ArgumentName", "Authorization")
	}
	return nil, newError(CodeInvalidArgument, "Unsupported Authorization Type").with("ArgumentName", "Authorization")
}

func refuseConflict(_ *Verifier, r *Request, _ string) (*Result, error) {
	if len(r.Header["Authorization"]) > 0 {
		return nil, errSeveralMechanisms("Authorization")
	}
	return nil, errSeveralMechanisms(paramSignature)
}

func (v *Verifier) anonymous(r *Request, _ string) (*Result, error) {
	payload, err := parsePayload(r, nil, UnsignedPayload)
	if err != nil {
		return nil, err
	}
	if payload.Mode.signed() {
		return nil, newError(CodeInvalidRequest, "A request without credentials cannot have a signed body.")
	}
	return &Result{Identity: Identity{Type: AuthAnonymous}, Payload: payload, Time: v.now()}, nil
}

func (v *Verifier) header(r *Request, service string) (*Result, error) {
	c, err := parseAuthorization(r.Header["Authorization"][0])
	if err != nil {
		return nil, err
	}
	if err := r.checkHeaderToken(); err != nil {
		return nil, err
	}
	if err := c.readTime(r.Header); err != nil {
		return nil, err
	}
	if err := c.checkScope(v.regions, service); err != nil {
		return nil, err
	}
	now := v.now()
	if skew := now.Sub(c.time); skew > skewMax || skew < -skewMax {
		return nil, errSkewed(c.timeRaw, now)
	}
	payload, err := headerPayload(r)
	if err != nil {
		return nil, err
	}
	return v.verify(r, &c, &Result{Identity: Identity{Type: AuthHeaderV4}, Payload: payload})
}

// headerPayload parses the payload of a request that is signed in the Authorization header. If
// there is no x-amz-content-sha256, the payload line is r.BodySHA256 (for STS and IAM). If that is
// not set either, it is the hash of an empty body, and the request must not have a body.
func headerPayload(r *Request) (Payload, error) {
	fallback := r.BodySHA256
	if fallback == "" {
		fallback = EmptySHA256
		if len(r.Header["X-Amz-Content-Sha256"]) == 0 && (r.ContentLength != 0 || len(r.TransferEncoding) > 0) {
			return Payload{}, newError(CodeInvalidRequest, messageMissingContentSHA256)
		}
	}
	return parsePayload(r, nil, fallback)
}

func (v *Verifier) presigned(r *Request, service string) (*Result, error) {
	if len(r.Header["X-Amz-Security-Token"]) > 0 {
		return nil, errToken()
	}
	c, err := parsePresigned(r.Query, service)
	if err != nil {
		return nil, err
	}
	if err := r.checkToken(r.Query.Get(paramToken), r.Query.Has(paramToken)); err != nil {
		return nil, err
	}
	headers, err := queryHeaders(r.Query, r.Header)
	if err != nil {
		return nil, err
	}
	if err := c.checkScope(v.regions, service); err != nil {
		return nil, err
	}
	if err := c.checkPresignedTime(v.now()); err != nil {
		return nil, err
	}
	fallback := UnsignedPayload
	if service != ServiceS3 {
		if fallback = r.BodySHA256; fallback == "" {
			fallback = EmptySHA256
		}
	}
	payload, err := parsePayload(r, headers, fallback)
	if err != nil {
		return nil, err
	}
	return v.verify(r, &c, &Result{Identity: Identity{Type: AuthPresignedV4}, Payload: payload, QueryHeaders: headers})
}

// readTime sets the request's time from x-amz-date or, if that is absent, from Date.
func (c *credentials) readTime(h http.Header) error {
	values, isAmz := h["X-Amz-Date"], true
	if len(values) == 0 {
		values, isAmz = h["Date"], false
	}
	if len(values) != 1 {
		return newErrorDate()
	}
	c.timeRaw = values[0]
	t, err := parseTime(values[0])
	if err != nil && !isAmz {
		t, err = parseHTTPDate(values[0])
	}
	if err != nil {
		return newErrorDate()
	}
	c.time = t.UTC()
	return nil
}

// parseHTTPDate parses the date formats of HTTP, and the RFC 2822 formats that SDKs send instead.
// botocore ends a date with "-0000", and other SDKs with "+0000", their local offset, or "UTC".
func parseHTTPDate(s string) (time.Time, error) {
	for _, zone := range []string{"GMT", "-0700", "UTC"} {
		if t, err := time.Parse("Mon, 2 Jan 2006 15:04:05 "+zone, s); err == nil {
			return t, nil
		}
	}
	return http.ParseTime(s)
}

func newErrorDate() error {
	return newError(CodeAccessDenied, "AWS authentication requires a valid Date or x-amz-date header")
}

// signTime returns the request's time as it appears in the string to sign.
func (c *credentials) signTime() string {
	if len(c.timeRaw) == len(timeFormat) {
		return c.timeRaw
	}
	return c.time.Format(timeFormat)
}

// parseTime parses exactly the format YYYYMMDDTHHMMSSZ. It checks the length because time.Parse
// alone would accept fractional seconds.
func parseTime(s string) (time.Time, error) {
	if len(s) != len(timeFormat) {
		return time.Time{}, newErrorDate()
	}
	return time.Parse(timeFormat, s)
}

// verify checks the signed headers and the signature and completes the result.
func (v *Verifier) verify(r *Request, c *credentials, res *Result) (*Result, error) {
	if names := unsignedHeaders(r, c.signed); names != nil {
		return nil, errUnsignedHeaders(names)
	}
	s := scratchPool.Get().(*scratch)
	defer s.release()

	id, key, known, cached := v.signingKey(r, c)
	t := toSign{
		key: key, time: c.signTime(), scope: c.scope, signed: c.signed,
		payload: res.Payload.Line, presigned: c.kind == inQuery,
	}
	ok := s.check(r, &t, c.signature) || checkOtherReadings(r, &t, c.signature)
	if !known {
		return nil, c.errUnknown()
	}
	if !ok {
		return nil, errMismatch(c.accessKey, c.signature, s.stringToSign(), string(s.canonical))
	}
	if !cached {
		v.cacheSigningKey(r, &id, key)
	}
	res.AccessKey = c.accessKey
	res.Scope = c.scope
	res.SignedHeaders = c.signed
	res.Time = c.time
	res.seed = Seed{Signature: c.signature, Time: t.time, Scope: c.scope, key: key}
	return res, nil
}

// check reports whether provided is the request's signature. If it is not and Accept-Encoding is
// signed, a CDN may have rewritten that header, so check tries again with the value "identity". s
// keeps the strings of the first try, for the error response.
func (s *scratch) check(r *Request, t *toSign, provided string) bool {
	sig, missing := s.sign(r, t)
	if sig.matches(provided) && missing == "" {
		return true
	}
	if !slices.Contains(t.signed, acceptEncoding) {
		return false
	}
	retry := scratchPool.Get().(*scratch)
	defer retry.release()
	second := *t
	second.identityEncoding = true
	sig, missing = retry.sign(r, &second)
	return sig.matches(provided) && (missing == "" || missing == acceptEncoding)
}

// checkOtherReadings reports whether provided is the signature of another reading of the path, and
// then changes r to that reading (V1).
func checkOtherReadings(r *Request, t *toSign, provided string) bool {
	s := scratchPool.Get().(*scratch)
	defer s.release()
	for _, other := range r.otherReadings() {
		if !s.check(&other, t, provided) {
			continue
		}
		if other.plusIsSpace {
			*r = other
		}
		return true
	}
	return false
}

// signingKey returns the signing key for the request's access key and scope. For an unknown access
// key, it does the same work with a dummy secret (V4), and known is false.
func (v *Verifier) signingKey(r *Request, c *credentials) (id cacheKey, key SigningKey, known, cached bool) {
	if d := r.derived(c.accessKey); d != nil {
		if key, cached = d.get(c.scope); cached {
			return id, key, true, true
		}
	}
	secret, known := v.secret(r, c.accessKey)
	id = cacheKey{accessKey: c.accessKey, scope: c.scope}
	if !known {
		secret, id.accessKey = dummySecret, ""
	}
	id.secret = hashSecret(secret)
	if key, cached = v.cache.get(&id); cached {
		return id, key, known, true
	}
	key = DeriveKey(secret, c.scope)
	// If any region is accepted, cache the dummy key only for the default region, so that
	// unauthenticated clients cannot fill the cache with made-up regions.
	if !known && (len(v.regions) > 0 || c.scope.Region == defaultRegion) {
		v.cache.put(&id, key)
	}
	return id, key, known, false
}

// cacheSigningKey caches a signing key that has verified a request.
func (v *Verifier) cacheSigningKey(r *Request, id *cacheKey, key SigningKey) {
	if d := r.derived(id.accessKey); d != nil {
		d.put(id.scope, key)
		return
	}
	v.cache.put(id, key)
}

// hashSecret returns the SHA-256 of a secret, without allocating for secrets of usual length.
func hashSecret(secret string) [sha256.Size]byte {
	var buf [secretScratchMax]byte
	return sha256.Sum256(append(buf[:0], secret...))
}

// unsignedHeaders returns the names of the headers that must be signed but are not (V3).
func unsignedHeaders(r *Request, signed []string) (names []string) {
	if !isSigned(signed, "host") {
		names = append(names, "host")
	}
	for name := range r.Header {
		if !hasPrefixFold(name, "x-amz-") {
			continue
		}
		lower := lowerName(name)
		if lower == paramContentSHA256 || lower == "x-amz-cf-id" || isSigned(signed, lower) {
			continue
		}
		names = append(names, lower)
	}
	slices.Sort(names)
	return names
}

func isSigned(signed []string, lower string) bool {
	_, ok := slices.BinarySearch(signed, lower)
	return ok
}
