package s3api

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/auth/iam"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry"
)

// locateBucket decides whether the bucket is in the host name, for a host that matches no
// configured domain. SDKs put the bucket there by default.
//
// A host below localhost names a bucket if the request makes no sense in path style, or if such a
// bucket exists. The existence of the REST API's bucket is no evidence, because it always exists
// and servers often have the same name.
//
// All other hosts are path-style, unless a bucket has the host's name; see bucketFromOtherHost. A
// request that makes no sense in path style is refused.
func (c *call) locateBucket(method string) error {
	t := &c.target
	if t.VirtualHost {
		return nil
	}
	misplaced := s3.Misplaced(method, t.Level, c.query, c.Headers)
	if t.LocalName != "" {
		if found, err := c.bucketFromLocalName(method, misplaced != nil); found || err != nil {
			return err
		}
	}
	if found, err := c.bucketFromOtherHost(method); found || err != nil {
		return err
	}
	if misplaced != nil {
		return misplaced
	}
	if misplaced := s3.MisplacedPrefix(method, t.Level, c.query); misplaced != nil {
		// A client that expects objects would read the list of buckets as an empty listing.
		first, _, _ := strings.Cut(t.OtherHost, ".")
		if validBucketName(first) && first != c.s.restBucket && c.s.requireBucket(c, object.Bucket(first)) == nil {
			return misplaced
		}
	}
	return nil
}

// bucketFromOtherHost treats the whole host name as the bucket, as S3 does, if such a bucket exists
// and the path names no existing bucket. CDNs and browsers read objects this way. It applies only
// to anonymous GET and HEAD requests, so that creating a bucket with the server's name cannot
// redirect signed requests.
func (c *call) bucketFromOtherHost(method string) (found bool, err error) {
	t := &c.target
	reads := method == http.MethodGet || method == http.MethodHead
	anonymous := c.Account == nil || c.Account == iam.Anonymous
	if t.OtherHost == "" || !reads || !anonymous {
		return false, nil
	}
	if !validBucketName(t.OtherHost) || c.s.nonBucketHosts.has(t.OtherHost) {
		return false, nil
	}
	err = c.s.requireBucket(c, object.Bucket(t.OtherHost))
	if errs.Is(err, errs.NoSuchBucket) {
		c.s.nonBucketHosts.add(t.OtherHost)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if validBucketName(t.Bucket) {
		if err := c.s.requireBucket(c, object.Bucket(t.Bucket)); !errs.Is(err, errs.NoSuchBucket) {
			return false, err
		}
	}
	t.InHost(t.OtherHost)
	return true, nil
}

// The lifetime of an entry in the nonBucketHosts cache, and the maximum number of entries.
const (
	nonBucketHostTTL  = time.Second
	nonBucketHostsMax = 1024
)

// nonBucketHosts caches host names that recently matched no bucket, to avoid a lookup for each
// request. They are mostly the server's own names.
type nonBucketHosts struct {
	mu sync.Mutex
	at map[string]time.Time // when each host was found to match no bucket
}

func (h *nonBucketHosts) has(name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	at, ok := h.at[name]
	return ok && time.Since(at) < nonBucketHostTTL
}

func (h *nonBucketHosts) add(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.at == nil || len(h.at) >= nonBucketHostsMax {
		h.at = make(map[string]time.Time)
	}
	h.at[name] = time.Now()
}

// bucketFromLocalName takes the bucket from a host name below localhost, and reports whether the
// host names one. certain is true if the request makes no sense in path style.
func (c *call) bucketFromLocalName(method string, certain bool) (found bool, err error) {
	t := &c.target
	first, _, several := strings.Cut(t.LocalName, ".")
	if certain && !several && validBucketName(first) {
		t.InHost(first)
		return true, nil
	}
	names := []string{t.LocalName}
	// For a host such as b.s3.localhost, also try the first label. A CreateBucket request must not be
	// based on that guess.
	if several && (method != http.MethodPut || t.Level != s3.LevelService) {
		names = append(names, first)
	}
	for _, name := range names {
		guessesRESTBucket := name == c.s.restBucket && !certain
		if !validBucketName(name) || guessesRESTBucket {
			continue
		}
		err := c.s.requireBucket(c, object.Bucket(name))
		if err == nil {
			if !certain {
				c.s.ambiguousHost.maybeLog(c, name)
			}
			t.InHost(name)
			return true, nil
		}
		if !errs.Is(err, errs.NoSuchBucket) {
			return false, err
		}
	}
	return false, nil
}

// ambiguousHostWarning logs a warning about a request that was treated as virtual-hosted-style
// although it is also valid in path style. That happens to all path-style requests once someone
// creates a bucket with the server's name.
type ambiguousHostWarning struct {
	throttle telemetry.Seldom
	logged   atomic.Bool
}

// maybeLog logs the warning if the request's path also names an existing bucket. It checks at most
// one request a minute, and logs only once.
func (g *ambiguousHostWarning) maybeLog(c *call, bucket string) {
	other := c.target.Bucket
	if g.logged.Load() || !validBucketName(other) {
		return
	}
	if now, _ := g.throttle.Tell(); !now {
		return
	}
	if err := c.s.requireBucket(c, object.Bucket(other)); err != nil || g.logged.Swap(true) {
		return
	}
	c.s.log.Warn("requests to this host name are treated as virtual-hosted-style requests; if it is the server's own name, set domain to it",
		zap.String("host", c.target.LocalName+".localhost"), zap.String("bucket", bucket), zap.String("path", c.target.RawPath))
}

// validBucketName reports whether bucket is a valid name for a bucket or an alias.
func validBucketName(bucket string) bool {
	_, err := object.ParseBucket(object.BucketOf(bucket))
	return err == nil
}
