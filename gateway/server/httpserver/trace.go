package httpserver

import (
	"cmp"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"minikv/internal/telemetry/tracing"
)

// knownMethods are the HTTP methods that OpenTelemetry's semantic conventions allow as attribute
// values.
var knownMethods = []string{
	http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete,
	http.MethodOptions, http.MethodPatch, http.MethodConnect, http.MethodTrace,
}

// startSpan starts the request's span, unless the request is a probe or is not sampled.
func (c *Call) startSpan() {
	if c.Quiet || c.Probe || !tracing.Enabled() {
		return
	}
	ctx, span, traceID := tracing.StartRequest(c.r.Context(), c.r.Header["Traceparent"])
	c.span, c.TraceID = span, traceID
	if span.Recording() {
		c.r = c.r.WithContext(ctx)
	}
}

// Traced returns the request that was passed to Begin, with the request's span in its context.
func (c *Call) Traced() *http.Request { return c.r }

// DescribeSpan adds the bucket and the key to the request's span.
func (c *Call) DescribeSpan(bucket, key string) {
	c.span.Text("aws.s3.bucket", bucket).Text("aws.s3.key", key)
}

// exemplar returns the id of the request's trace if it is recorded, and otherwise "".
func (c *Call) exemplar() string {
	if !c.span.Recording() {
		return ""
	}
	return c.TraceID
}

// endSpan ends the request's span. It does not record the query string or the headers, because they
// can hold secrets.
func (c *Call) endSpan() {
	s, r := c.span, c.r
	if !s.Recording() {
		return
	}
	method, scheme := "_OTHER", "http"
	if slices.Contains(knownMethods, r.Method) {
		method = r.Method
	}
	if r.TLS != nil {
		scheme = "https"
	}
	peer, _, _ := net.SplitHostPort(r.RemoteAddr) // empty on a Unix socket
	s.Rename(cmp.Or(c.Operation, "HTTP"))
	s.Text("http.request.method", method).Text("url.scheme", scheme).Text("url.path", r.URL.EscapedPath()).
		Text("network.protocol.version", strings.TrimPrefix(r.Proto, "HTTP/")).Text("network.peer.address", peer).
		Int("http.request.body.size", c.In).Int("http.response.body.size", c.Out).
		Text("aws.request_id", c.ID).Text("minikv.error.code", c.Code)
	if c.Status != 0 {
		s.Int("http.response.status_code", int64(c.Status))
	}
	if c.Code != ClientClosed && (c.Status >= 500 || c.Broken) {
		s.Fail(cmp.Or(c.Code, strconv.Itoa(c.Status)))
	}
	s.End(nil)
}
