//go:build e2e

package clouds

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"minikv/e2e/harness"
)

// request is a request to the proxy, with its whole body.
type request struct {
	*http.Request
	bucket, key string
	query       url.Values
	body        []byte
	behind      *harness.Node
}

// response is a response of the proxy. Without a Content-Length, it is sent in chunks.
type response struct {
	status int
	header http.Header
	body   []byte
}

// A rule is one way in which a provider differs from minikv. It returns nil to pass the request on,
// and may change it first.
type rule func(*request) *response

// startProxy returns the URL of a proxy that applies the rules, and hides that minikv is behind it.
func startProxy(t *testing.T, behind *harness.Node, rules ...rule) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return
		}
		q := &request{Request: r, query: r.URL.Query(), body: body, behind: behind}
		q.bucket, q.key, _ = strings.Cut(r.URL.Path[1:], "/")
		a := q.answer(rules)
		maps.Copy(w.Header(), a.header)
		w.Header().Del("Server")
		w.WriteHeader(a.status)
		_ = http.NewResponseController(w).Flush() // so that net/http adds no Content-Length
		_, _ = w.Write(a.body)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func (q *request) answer(rules []rule) *response {
	if q.bucket == "minio" {
		return refusal(http.StatusNotFound, "NoSuchBucket")
	}
	for _, apply := range rules {
		if a := apply(q); a != nil {
			return a
		}
	}
	return q.forward()
}

var exactClient = &http.Client{Transport: &http.Transport{DisableCompression: true}}

// forward signs the request anew, and returns the response of the store behind the proxy.
func (q *request) forward() *response {
	target := q.behind.S3 + q.URL.EscapedPath() + "?" + q.query.Encode()
	r, err := http.NewRequestWithContext(q.Context(), q.Method, target, bytes.NewReader(q.body))
	if err != nil {
		return refusal(http.StatusBadRequest, "InvalidURI")
	}
	r.Header = q.Header.Clone()
	r.Header.Del("Expect")
	r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
	root := aws.Credentials{AccessKeyID: harness.RootUser, SecretAccessKey: harness.RootPassword}
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	if err := signer.SignHTTP(q.Context(), root, r, "UNSIGNED-PAYLOAD", "s3", "us-east-1", time.Now()); err != nil {
		return refusal(http.StatusInternalServerError, "InternalError")
	}
	resp, err := exactClient.Do(r)
	if err != nil {
		return refusal(http.StatusBadGateway, "BadGateway")
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return refusal(http.StatusBadGateway, "BadGateway")
	}
	return &response{resp.StatusCode, resp.Header, body}
}

func refusal(status int, code string) *response {
	a := &response{status: status, header: http.Header{"Content-Type": {"application/xml"}}}
	return a.withBody(fmt.Appendf(nil, "<Error><Code>%s</Code><Message>Refused.</Message></Error>", code))
}

func (a *response) withBody(body []byte) *response {
	a.body = body
	a.header.Set("Content-Length", strconv.Itoa(len(body)))
	return a
}

// sendsData reports whether the request is PutObject or UploadPart.
func (q *request) sendsData() bool {
	return q.Method == http.MethodPut && q.key != "" && (len(q.query) == 0 || q.query.Has("uploadId"))
}

func (q *request) completes() bool { return q.Method == http.MethodPost && q.query.Has("uploadId") }

func (q *request) reads() bool { return q.Method == http.MethodGet || q.Method == http.MethodHead }
