//go:build e2e

package clouds

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"minikv/e2e/harness"
)

// profiles returns the providers that the proxy imitates. The rules come from the providers'
// documentation, and from their users' reports where that is silent.
func profiles() map[string]provider {
	lacksSettings := lacksSubresources(http.StatusNotImplemented, strings.Fields(
		`accelerate analytics intelligent-tiering inventory logging metrics notification ownershipControls
		policy publicAccessBlock replication requestPayment website`)...)
	return map[string]provider{
		"AWS": {
			versions: true, locks: true,
			rules: []rule{throttles(http.StatusServiceUnavailable, "SlowDown"), needsDigestsUnderLocks},
		},
		// https://developers.cloudflare.com/r2/api/s3/api/ and /r2/api/error-codes/
		"R2": {
			losses: "tags,etag", lacks: []string{"refuses uploads with tags", "refuses parts of different sizes"},
			rules: []rule{
				throttles(http.StatusTooManyRequests, "TooManyRequests"), lacksSettings, needsEvenParts(), decompresses,
				lacksSubresources(http.StatusNotImplemented, "acl", "tagging", "versioning", "versions", "object-lock", "retention", "legal-hold"),
				lacksHeaders(http.StatusNotImplemented, "NotImplemented", "X-Amz-Tagging", "X-Amz-Server-Side-Encryption"),
			},
		},
		// https://www.backblaze.com/docs/cloud-storage-s3-compatible-api
		"B2": {
			versions: true, locks: true, singleWriter: true,
			losses: "tags", lacks: []string{"refuses uploads with tags", "is checked with HEAD first"},
			rules: []rule{
				throttles(http.StatusServiceUnavailable, "ServiceUnavailable"), lacksSettings, needsDigestsUnderLocks,
				lacksHeaders(http.StatusBadRequest, "InvalidArgument", "X-Amz-Tagging"),
				onWrites(lacksHeaders(http.StatusNotImplemented, "NotImplemented", "If-Match", "If-None-Match")),
				onWrites(lacksSubresources(http.StatusNotImplemented, "tagging")),
			},
		},
		// https://cloud.google.com/storage/docs/xml-api/reference-headers
		"Google": {
			singleWriter: true,
			losses:       "tags,storage-class", lacks: []string{"refuses the storage class STANDARD_IA"},
			rules: []rule{
				throttles(http.StatusTooManyRequests, "SlowDown"), rewritesAcceptEncoding, lacksSettings, decompresses, listsOwnVersions,
				lacksSubresources(http.StatusBadRequest, "x-id"), lacksSubresources(http.StatusNotImplemented, "tagging"),
				lacksHeaders(http.StatusBadRequest, "InvalidStorageClass", "X-Amz-Storage-Class"),
				onWrites(ignoresHeaders("If-Match", "If-None-Match", "X-Amz-Tagging")),
			},
		},
	}
}

func TestFiveFeaturesWithProfiles(t *testing.T) {
	for name, p := range profiles() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p.direct = harness.Start(t, harness.Options{})
			p.url = startProxy(t, p.direct, p.rules...)
			p.test(t)
		})
	}
}

// throttles refuses every thirteenth request.
func throttles(status int, code string) rule {
	var count atomic.Int64
	return func(*request) *response {
		if count.Add(1)%13 != 0 {
			return nil
		}
		return refusal(status, code)
	}
}

func onWrites(apply rule) rule {
	return func(q *request) *response {
		if q.reads() {
			return nil
		}
		return apply(q)
	}
}

func lacksSubresources(status int, names ...string) rule {
	return func(q *request) *response {
		if !slices.ContainsFunc(names, q.query.Has) {
			return nil
		}
		return refusal(status, map[int]string{http.StatusBadRequest: "InvalidArgument", http.StatusNotImplemented: "NotImplemented"}[status])
	}
}

func lacksHeaders(status int, code string, names ...string) rule {
	return func(q *request) *response {
		if !slices.ContainsFunc(names, func(name string) bool { return q.Header.Get(name) != "" }) {
			return nil
		}
		return refusal(status, code)
	}
}

func ignoresHeaders(names ...string) rule {
	return func(q *request) *response {
		for _, name := range names {
			q.Header.Del(name)
		}
		return nil
	}
}

// needsDigestsUnderLocks refuses data without Content-MD5 in the buckets that createLocked makes.
func needsDigestsUnderLocks(q *request) *response {
	if !strings.HasPrefix(q.bucket, lockedPrefix) || !q.sendsData() || q.Header.Get("Content-Md5") != "" {
		return nil
	}
	return refusal(http.StatusBadRequest, "InvalidRequest")
}

func needsEvenParts() rule {
	var mu sync.Mutex
	uploads := map[string]map[int]int{}
	return func(q *request) *response {
		mu.Lock()
		defer mu.Unlock()
		id := q.query.Get("uploadId")
		if number, err := strconv.Atoi(q.query.Get("partNumber")); err == nil && q.sendsData() {
			if uploads[id] == nil {
				uploads[id] = map[int]int{}
			}
			uploads[id][number] = len(q.body)
		}
		for number, size := range uploads[id] {
			isLast := number == len(uploads[id])
			fits := size == uploads[id][1] || (isLast && size < uploads[id][1])
			if q.completes() && !fits {
				return refusal(http.StatusBadRequest, "InvalidPart")
			}
		}
		return nil
	}
}

// decompresses sends an object with Content-Encoding: gzip decompressed and whole, unless the
// request accepts gzip.
func decompresses(q *request) *response {
	isForData := q.reads() && q.key != "" && len(q.query) == 0
	if !isForData || strings.Contains(q.Header.Get("Accept-Encoding"), "gzip") {
		return nil
	}
	whole := *q
	whole.Request = q.Clone(q.Context())
	whole.Method = http.MethodGet
	whole.Header.Del("Range")
	a := whole.forward()
	if a.header.Get("Content-Encoding") != "gzip" {
		return nil
	}
	plain, err := gzip.NewReader(bytes.NewReader(a.body))
	if err != nil {
		return nil
	}
	if a.body, err = io.ReadAll(plain); err != nil {
		return nil
	}
	a.header.Del("Content-Encoding")
	a.header.Del("Content-Length")
	a.header.Set("Etag", "W/"+a.header.Get("Etag"))
	return a
}

var signsAcceptEncoding = regexp.MustCompile(`SignedHeaders=[^,]*accept-encoding`)

func rewritesAcceptEncoding(q *request) *response {
	if !signsAcceptEncoding.MatchString(q.Header.Get("Authorization")) {
		return nil
	}
	return refusal(http.StatusForbidden, "SignatureDoesNotMatch")
}

func listsOwnVersions(q *request) *response {
	if !q.query.Has("versions") {
		return nil
	}
	a := q.forward()
	return a.withBody(bytes.ReplaceAll(a.body, []byte("ListVersionsResult"), []byte("ListBucketResult")))
}
