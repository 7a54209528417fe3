package console

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"minikv/gateway/api/adminapi"
	"minikv/gateway/server/request"
	"minikv/internal/ops"
)

// forwardAdmin passes api/NAME to the admin API.
func (c *call) forwardAdmin() error {
	u, err := c.authenticate(c.HTTP.Context())
	if err != nil {
		return err
	}
	r, err := c.apiRequest(u, adminapi.Prefix+strings.TrimPrefix(c.path, "api/"), c.HTTP.URL.RawQuery)
	if err != nil {
		return err
	}
	if op, _ := ops.Find(strings.TrimPrefix(c.path, "api/")); op.Stream && !u.dev { // a streaming response must end when the session expires
		ctx, cancel := context.WithDeadline(r.Context(), time.UnixMilli(u.Expires))
		defer cancel()
		r = r.WithContext(ctx)
	}
	c.s.cfg.Admin.ServeHTTP(c.apiResponse(nil), r)
	return nil
}

// forwardS3 passes s3/BUCKET?x-key=KEY to the S3 API. The key is a query parameter, because
// browsers and proxies remove segments such as ".." from a path.
func (c *call) forwardS3() error {
	u, err := c.authenticate(c.HTTP.Context())
	if err != nil {
		return err
	}
	path, query, err := s3Target(strings.TrimPrefix(c.path, "s3/"), c.HTTP.URL.RawQuery)
	if err != nil {
		return err
	}
	r, err := c.apiRequest(u, path, query)
	if err != nil {
		return err
	}
	dropUnsetHeaders(r.Header)
	return c.serveS3(c.apiResponse(func(h http.Header) {
		if isObject(h) {
			setPresentation(h, "application/octet-stream", "attachment")
		}
	}), r)
}

// unsetHeader lists, with commas, the storedHeaders that the page has not set on a request.
const unsetHeader = "X-Minikv-Unset"

// dropUnsetHeaders removes the headers that a browser or a proxy has added to a request, and that
// S3 would store with the object. A page cannot keep its browser from adding Cache-Control.
func dropUnsetHeaders(h http.Header) {
	for name := range strings.SplitSeq(h.Get(unsetHeader), ",") {
		if slices.Contains(storedHeaders, name) {
			delete(h, name)
		}
	}
}

func (c *call) serveS3(w http.ResponseWriter, r *http.Request) error {
	backend := c.s.backend.Load()
	if backend == nil {
		return errStarting
	}
	backend.S3.ServeHTTP(w, r)
	return nil
}

// s3Target returns the path and query of the S3 request, both escaped. It drops the parameters that
// override response headers.
func s3Target(escapedBucket, rawQuery string) (path, query string, err error) {
	bucket, err := url.PathUnescape(strings.TrimSuffix(escapedBucket, "/"))
	if err != nil || strings.Contains(bucket, "/") {
		return "", "", badRequest("The path must be s3/BUCKET, with the object's key in the parameter x-key.")
	}
	var key string
	var kept []string
	for param := range strings.SplitSeq(rawQuery, "&") {
		escapedName, value, _ := strings.Cut(param, "=")
		switch name, malformed := url.QueryUnescape(escapedName); {
		case malformed != nil:
			return "", "", badRequest("The name of a query parameter has a malformed percent escape.")
		case name == "x-key":
			// An empty key must not turn DeleteObject into DeleteBucket.
			repeated := key != ""
			if key, err = url.QueryUnescape(value); err != nil || key == "" || repeated || bucket == "" {
				return "", "", badRequest("The parameter x-key needs a bucket, must be given once, and must not be empty.")
			}
		case param != "" && !strings.HasPrefix(name, "response-"):
			kept = append(kept, param)
		}
	}
	return objectPath(bucket, key), strings.Join(kept, "&"), nil
}

// objectPath returns the escaped path of an object, or of the bucket if the key is empty.
func objectPath(bucket, key string) string {
	path := "/" + url.PathEscape(bucket)
	if key == "" {
		return path
	}
	return path + "/" + strings.NewReplacer("%2F", "/", "+", "%2B").Replace(url.PathEscape(key))
}

// droppedHeaders are removed from forwarded requests. They carry credentials, or would make the API
// apply CORS rules or its own origin check.
var droppedHeaders = []string{"Authorization", "Cookie", proofHeader, "X-Amz-Security-Token", "X-Amz-Content-Sha256", "Origin", "Sec-Fetch-Site"}

// apiRequest returns a copy of the request with the given path and query, authenticated as u.
func (c *call) apiRequest(u *user, path, query string) (*http.Request, error) {
	r := c.HTTP.Clone(request.WithConsoleUser(c.HTTP.Context(), u.found))
	r.RequestURI, r.Body = path, io.NopCloser(c.exchange)
	if query != "" {
		r.RequestURI += "?" + query
	}
	var err error
	if r.URL, err = url.ParseRequestURI(r.RequestURI); err != nil {
		return nil, badRequest("The path or the query is malformed.")
	}
	for _, name := range droppedHeaders {
		delete(r.Header, name)
	}
	return r, nil
}

// apiResponse is the http.ResponseWriter for a forwarded request. It adds the console's security
// headers, and renames an object's stored headers so that the browser ignores them.
type apiResponse struct {
	*timedExchange
	adjust func(http.Header) // edits the headers of a successful response; may be nil
	begun  bool
}

func (c *call) apiResponse(adjust func(http.Header)) *apiResponse {
	return &apiResponse{timedExchange: c.exchange, adjust: adjust}
}

// storedHeaders are the headers of an object that would affect a browser.
var storedHeaders = []string{"Content-Type", "Content-Encoding", "Content-Disposition", "Content-Language", "Cache-Control", "Expires"}

// isObject reports whether a response is that of GetObject or HeadObject.
func isObject(h http.Header) bool { return len(h["Accept-Ranges"]) > 0 }

func setPresentation(h http.Header, contentType, disposition string) {
	h.Set("Content-Type", contentType)
	h.Set("Content-Disposition", disposition)
}

// WriteHeader implements http.ResponseWriter.
func (w *apiResponse) WriteHeader(status int) {
	if !w.begun && status >= http.StatusOK {
		w.begun = true
		h := w.Header()
		if isObject(h) || status == http.StatusNotModified {
			for _, name := range storedHeaders {
				if values := h[name]; values != nil {
					h["X-Minikv-Stored-"+name] = values
					delete(h, name)
				}
			}
		}
		setSecurityHeaders(h)
		h.Set("X-Accel-Buffering", "no") // otherwise nginx would buffer streaming responses
		if w.adjust != nil && status < http.StatusMultipleChoices {
			w.adjust(h)
		}
	}
	w.timedExchange.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w *apiResponse) Write(p []byte) (int, error) {
	if !w.begun {
		w.WriteHeader(http.StatusOK)
	}
	return w.timedExchange.Write(p)
}
