package s3api

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/iam"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry"
)

// locateBucket finds the bucket where the setting domain does not tell whether it is in the host
// name, in which SDKs put it by default.
//
// A host below localhost begins with it when path style would make no sense, or when there is such
// a bucket. Only the native API's does not tell: it always exists, and servers are called like it.
// All other hosts are path style, and what makes no sense then is refused, unless a bucket is
// called like the host.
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

// bucketFromOtherHost takes the host for the bucket that is called like it, as S3 does, if path
// style names no other one. CDNs and browsers read so. Whoever signs is left alone: somebody might
// make a bucket that is called like the server.
func (c *call) bucketFromOtherHost(method string) (found bool, err error) {
	t := &c.target
	if t.OtherHost == "" || method != http.MethodGet && method != http.MethodHead || c.Account != nil && c.Account != iam.Anonymous ||
		!validBucketName(t.OtherHost) || c.s.nonBucketHosts.has(t.OtherHost) {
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

// Bounds of the hosts that are known to be called like no bucket.
const (
	nonBucketHostTTL  = time.Second
	nonBucketHostsMax = 1024
)

// nonBucketHosts are those that no bucket was called like a moment ago: mostly the server's own.
type nonBucketHosts struct {
	mu sync.Mutex
	at map[string]time.Time // when that was seen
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

// bucketFromLocalName takes the bucket from a host below localhost, if it names one; certain says
// that it must.
func (c *call) bucketFromLocalName(method string, certain bool) (found bool, err error) {
	t := &c.target
	first, _, several := strings.Cut(t.LocalName, ".")
	if certain && !several && validBucketName(first) {
		t.InHost(first)
		return true, nil
	}
	names := []string{t.LocalName}
	if several && (method != http.MethodPut || t.Level != s3.LevelService) { // b.s3.localhost; but no bucket is made by a guess
		names = append(names, first)
	}
	for _, name := range names {
		if !validBucketName(name) || name == c.s.restBucket && !certain {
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

// ambiguousHostWarning are requests that were taken for those of a bucket in the host name and may
// be path style as well, as all are once somebody makes a bucket that is called like the server.
type ambiguousHostWarning struct {
	throttle telemetry.Seldom
	logged   atomic.Bool
}

// maybeLog says so in the log, once. It looks at one request a minute.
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

// validBucketName reports whether a bucket, or an alias of one, can have the name.
func validBucketName(bucket string) bool {
	_, err := object.ParseBucket(object.BucketOf(bucket))
	return err == nil
}
