package s3

import (
	"net/netip"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/object"
)

// Level is the kind of resource that a request addresses: the service, a bucket or an object.
type Level uint8

// The values of Level, with examples of path-style URIs.
const (
	LevelService Level = 1 // "/"
	LevelBucket  Level = 2 // "/b", "/b/"
	LevelObject  Level = 3 // "/b/key"
)

func (l Level) String() string {
	return [...]string{"", "service", "bucket", "object"}[l&3]
}

// Target is a parsed request URI. Bucket and Key are decoded but not validated; see [Target.Names].
type Target struct {
	// RawPath is the path as sent, beginning with '/'. The canonical URI of SigV4 is derived from it.
	RawPath  string
	RawQuery string // the query as sent, without '?'
	// Host is the authority of the request URI if that is in absolute form, and the Host header
	// otherwise.
	Host        string
	Level       Level
	Bucket      string
	Key         string
	VirtualHost bool // whether Bucket was taken from the host name

	// LocalName is the part of the host name before ".localhost", if the host matches no configured
	// domain. It may be a bucket or the server's own name. See [Target.InHost].
	LocalName string
	// OtherHost is the lowercase host name if it contains a dot, matches no configured domain and is
	// not below localhost. A bucket may have the same name.
	OtherHost string
}

// ParseTarget splits a request URI in origin form or absolute form, and determines the bucket and
// key.
//
// The host is compared in lowercase and without its port. If it ends in "." and one of domains, the
// part before that is the bucket. The domains must be lowercase and have no leading dot. Requests
// to IP addresses and all other hosts are path-style. The path is percent-decoded once, and '+'
// remains a plus sign.
//
// ParseTarget returns 400 InvalidURI for an invalid escape, invalid UTF-8, or another form of URI.
func ParseTarget(requestURI, host string, domains []string) (Target, error) {
	t := Target{Host: host}
	rest := requestURI
	if !strings.HasPrefix(rest, "/") {
		var ok bool
		if t.Host, rest, ok = cutAbsolute(rest); !ok {
			return Target{}, invalidURI()
		}
	}
	t.RawPath, t.RawQuery, _ = strings.Cut(rest, "?")
	path, ok := unescape(t.RawPath, false)
	if !ok || strings.IndexByte(t.RawPath, '#') >= 0 {
		return Target{}, invalidURI()
	}
	path = path[1:]
	host = strings.ToLower(stripPort(t.Host))
	if bucket, ok := bucketOfHost(host, domains); ok {
		t.VirtualHost = true
		t.Bucket, t.Key = bucket, path
	} else {
		t.Bucket, t.Key, _ = strings.Cut(path, "/")
		name, local := strings.CutSuffix(host, ".localhost")
		if slices.Contains(domains, host) {
			// The host is the server's own domain, so it names no bucket.
		} else if local {
			t.LocalName = name
		} else if strings.IndexByte(host, '.') > 0 {
			t.OtherHost = host
		}
	}
	t.setLevel(path)
	return t, nil
}

// InHost reinterprets the target as a virtual-hosted-style request for bucket, so that the whole
// path is the key.
func (t *Target) InHost(bucket string) {
	path, _ := unescape(t.RawPath, false) // ParseTarget has already validated the path.
	t.VirtualHost = true
	t.Bucket, t.Key = bucket, path[1:]
	t.setLevel(t.Key)
}

// ReadPlusAsSpace reinterprets each '+' in the path as a space. A "%2B" remains a plus sign.
func (t *Target) ReadPlusAsSpace() {
	t.RawPath = strings.ReplaceAll(t.RawPath, "+", "%20")
	if t.VirtualHost {
		t.InHost(t.Bucket)
		return
	}
	path, _ := unescape(t.RawPath, false) // ParseTarget has already validated the path.
	t.Bucket, t.Key, _ = strings.Cut(path[1:], "/")
}

func (t *Target) setLevel(path string) {
	switch {
	case t.Key != "":
		t.Level = LevelObject
	case t.Bucket != "" || path != "":
		t.Level = LevelBucket
	default:
		t.Level = LevelService
	}
}

func invalidURI() *Error { return NewError(CodeInvalidURI, "") }

// cutAbsolute splits "http://host/path?query" into host and "/path?query".
func cutAbsolute(s string) (host, rest string, ok bool) {
	scheme, after, found := strings.Cut(s, "://")
	if !found || !(strings.EqualFold(scheme, "http") || strings.EqualFold(scheme, "https")) {
		return "", "", false
	}
	i := strings.IndexAny(after, "/?")
	if i < 0 {
		i = len(after)
	}
	host, rest = after[:i], after[i:]
	if host == "" || strings.IndexByte(host, '@') >= 0 {
		return "", "", false
	}
	if !strings.HasPrefix(rest, "/") {
		rest = "/" + rest
	}
	return host, rest, true
}

// bucketOfHost returns the bucket of a virtual-hosted-style request. host must be lowercase and
// have no port.
func bucketOfHost(host string, domains []string) (string, bool) {
	if len(domains) == 0 {
		return "", false
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil {
		return "", false
	}
	best := ""
	for _, d := range domains { // Find the longest matching domain.
		if len(d) > len(best) && len(host) > len(d)+1 && strings.HasSuffix(host, d) && host[len(host)-len(d)-1] == '.' {
			best = d
		}
	}
	if best == "" {
		return "", false
	}
	// A host that is itself a configured domain names no bucket, even if it lies below another domain.
	for _, d := range domains {
		if host == d {
			return "", false
		}
	}
	return host[:len(host)-len(best)-1], true
}

func stripPort(host string) string {
	i := strings.LastIndexByte(host, ':')
	if i < 0 || strings.IndexByte(host[i:], ']') >= 0 || (strings.Count(host, ":") > 1 && host[0] != '[') {
		return host
	}
	return host[:i]
}

// Names validates and returns the bucket and the key, as far as the target's level has them. It
// returns the errors of CheckBucket and CheckKey.
func (t *Target) Names() (object.Bucket, object.Key, error) {
	if t.Level == LevelService {
		return "", "", nil
	}
	b, err := CheckBucket(t.Bucket)
	if err != nil || t.Level == LevelBucket {
		return b, "", err
	}
	k, err := CheckKey(t.Key)
	return b, k, err
}

// CheckBucket is like object.ParseBucket, but returns the S3 error 400 InvalidBucketName.
func CheckBucket(s string) (object.Bucket, error) {
	b, err := object.ParseBucket(s)
	if err != nil {
		return "", Errorf(CodeInvalidBucketName, "The specified bucket is not valid: %s.", errs.Plain(err)).With("BucketName", s)
	}
	return b, nil
}

// CheckKey is like object.ParseKey, but returns S3 errors: 400 KeyTooLongError, InvalidArgument for
// an empty key, or InvalidURI for invalid UTF-8.
func CheckKey(s string) (object.Key, error) {
	k, err := object.ParseKey(s)
	switch {
	case err == nil:
		return k, nil
	case errs.Is(err, errs.LimitExceeded):
		return "", NewError(CodeKeyTooLongError, "").With("Size", utoa(uint64(len(s)))).With("MaxSizeAllowed", utoa(object.KeyBytesMax))
	case s == "":
		return "", NewError(CodeInvalidArgument, "A key must be at least one character")
	}
	return "", invalidURI()
}
