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

// locate finds the bucket where the setting domain does not tell whether it is in the host name, in
// which SDKs put it by default.
//
// A host below localhost begins with it when path style would make no sense, or when there is such
// a bucket. Only the native API's does not tell: it always exists, and servers are called like it.
// All other hosts are path style, and what makes no sense then is refused, unless a bucket is
// called like the host.
func (c *call) locate(method string) error {
	t := &c.target
	if t.VirtualHost {
		return nil
	}
	misplaced := s3.Misplaced(method, t.Level, c.query, c.Headers)
	if t.LocalName != "" {
		if found, err := c.inLocalName(method, misplaced != nil); found || err != nil {
			return err
		}
	}
	if found, err := c.inNamedHost(method); found || err != nil {
		return err
	}
	if misplaced != nil {
		return misplaced
	}
	if misplaced := s3.MisplacedPrefix(method, t.Level, c.query); misplaced != nil {
		// A client that expects objects would read the list of buckets as an empty listing.
		first, _, _ := strings.Cut(t.OtherHost, ".")
		if valid(first) && first != c.s.bound && c.s.exists(c, object.Bucket(first)) == nil {
			return misplaced
		}
	}
	return nil
}

// inNamedHost takes the host for the bucket that is called like it, as S3 does, if path style names
// no other one. CDNs and browsers read so. Whoever signs is left alone: somebody might make a
// bucket that is called like the server.
func (c *call) inNamedHost(method string) (found bool, err error) {
	t := &c.target
	if t.OtherHost == "" || method != http.MethodGet && method != http.MethodHead || c.Account != nil && c.Account != iam.Anonymous ||
		!valid(t.OtherHost) || c.s.hosts.has(t.OtherHost) {
		return false, nil
	}
	err = c.s.exists(c, object.Bucket(t.OtherHost))
	if errs.Is(err, errs.NoSuchBucket) {
		c.s.hosts.note(t.OtherHost)
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if valid(t.Bucket) {
		if err := c.s.exists(c, object.Bucket(t.Bucket)); !errs.Is(err, errs.NoSuchBucket) {
			return false, err
		}
	}
	t.InHost(t.OtherHost)
	return true, nil
}

// Bounds of the hosts that are known to be called like no bucket.
const (
	hostsFor = time.Second
	hostsMax = 1024
)

// hosts are those that no bucket was called like a moment ago: mostly the server's own.
type hosts struct {
	mu sync.Mutex
	at map[string]time.Time // when that was seen
}

func (h *hosts) has(name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	at, ok := h.at[name]
	return ok && time.Since(at) < hostsFor
}

func (h *hosts) note(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.at == nil || len(h.at) >= hostsMax {
		h.at = make(map[string]time.Time)
	}
	h.at[name] = time.Now()
}

// inLocalName takes the bucket from a host below localhost, if it names one; certain says that it
// must.
func (c *call) inLocalName(method string, certain bool) (found bool, err error) {
	t := &c.target
	first, _, several := strings.Cut(t.LocalName, ".")
	if certain && !several && valid(first) {
		t.InHost(first)
		return true, nil
	}
	names := []string{t.LocalName}
	if several && (method != http.MethodPut || t.Level != s3.LevelService) { // b.s3.localhost; but no bucket is made by a guess
		names = append(names, first)
	}
	for _, name := range names {
		if !valid(name) || name == c.s.bound && !certain {
			continue
		}
		err := c.s.exists(c, object.Bucket(name))
		if err == nil {
			if !certain {
				c.s.guesses.doubt(c, name)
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

// guesses are requests that were taken for those of a bucket in the host name and may be path style
// as well, as all are once somebody makes a bucket that is called like the server.
type guesses struct {
	look telemetry.Seldom
	told atomic.Bool
}

// doubt says so in the log, once. It looks at one request a minute.
func (g *guesses) doubt(c *call, bucket string) {
	other := c.target.Bucket
	if g.told.Load() || !valid(other) {
		return
	}
	if now, _ := g.look.Tell(); !now {
		return
	}
	if err := c.s.exists(c, object.Bucket(other)); err != nil || g.told.Swap(true) {
		return
	}
	c.s.log.Warn("requests to this host name are treated as virtual-hosted-style requests; if it is the server's own name, set domain to it",
		zap.String("host", c.target.LocalName+".localhost"), zap.String("bucket", bucket), zap.String("path", c.target.RawPath))
}

// valid reports whether a bucket, or an alias of one, can have the name.
func valid(bucket string) bool {
	_, err := object.ParseBucket(object.BucketOf(bucket))
	return err == nil
}
