package console

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"minikv/gateway/s3"
	"minikv/gateway/server/audit"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/request"
	"minikv/internal/errs"
)

// call holds the state of one request to the console, and is also its http.ResponseWriter. It is
// not safe for concurrent use.
type call struct {
	request.Request
	s        *Server
	path     string // escaped path, relative to the console's root
	route    *route // nil if no route matches the path
	exchange *timedExchange
	binding  binding // hash of the request's proof header
	// if not nil, the error that Handle returns instead of handling the request
	refusal error
}

// failure is an error response, in the format of the REST API.
type failure struct {
	status    int
	Code      string `json:"code"`
	Message   string `json:"message"`
	RequestID string `json:"request_id"`
}

func (f *failure) Error() string { return f.Code + ": " + f.Message }

func fail(status int, code, format string, args ...any) error {
	return &failure{status: status, Code: code, Message: fmt.Sprintf(format, args...)}
}

func badRequest(format string, args ...any) error {
	return fail(http.StatusBadRequest, "InvalidArgument", format, args...)
}

var (
	errNotSignedIn = fail(http.StatusUnauthorized, "NotSignedIn", "You are not signed in, or your session has ended. Sign in again.")
	errStarting    = fail(http.StatusServiceUnavailable, "ServiceUnavailable", "The server is starting and has not reached the store yet.")
	errNotFound    = fail(http.StatusNotFound, "NotFound", "The console has nothing at this path.")
)

// check applies the checks that precede every route, such as the connection limit, the origin and
// the proof header.
func (c *call) check() error {
	r := c.HTTP
	if refused := httpserver.Refused(r); refused != nil {
		return fail(http.StatusBadRequest, refused.Code, "%s", refused.Message)
	}
	switch {
	case httpserver.Spare(r.Context()):
		c.exchange.Header().Set("Connection", "close")
		return fail(http.StatusServiceUnavailable, "SlowDown", "The port has reached its connection limit.")
	case c.s.cfg.Dev && !request.IsLoopbackHost(r.Host): // protects against DNS rebinding
		return fail(http.StatusForbidden, "AccessDenied", "A server without authentication answers only to localhost and loopback addresses.")
	case c.route == nil:
		return errNotFound
	}
	if err := c.checkOrigin(); err != nil || !c.route.needsProof {
		return err
	}
	var ok bool
	if c.binding, ok = bindingOf(r.Header.Get(proofHeader)); !ok {
		return fail(http.StatusUnauthorized, "NotSignedIn", "The request needs the header %s, with %d to %d characters of base64url.",
			proofHeader, proofLenMin, proofLenMax)
	}
	return nil
}

// Handle implements request.Handler.
func (c *call) Handle() error {
	h := c.Header()
	h["x-amz-request-id"] = []string{c.ID}
	h.Set("Server", "minikv")
	setSecurityHeaders(h)
	if c.refusal != nil {
		return c.refusal
	}
	handle := c.route.methods[c.HTTP.Method]
	if handle == nil {
		return c.methodNotAllowed(slices.Sorted(maps.Keys(c.route.methods))...)
	}
	return handle(c)
}

func (c *call) methodNotAllowed(allowed ...string) error {
	list := strings.Join(allowed, ", ")
	c.exchange.Header().Set("Allow", list)
	return fail(http.StatusMethodNotAllowed, "MethodNotAllowed", "This path takes %s.", list)
}

// setSecurityHeaders sets the headers that prevent a browser from executing or caching a response,
// or loading it from another origin.
func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "private, no-store")
}

// Describe implements request.Handler. It records the status of the error, if any, because a failed
// single sign-on responds with a redirect that would look like a success.
func (c *call) Describe(r audit.Record) audit.Record {
	if c.Cause != nil {
		r.Status = failureOf(c.Cause).status
	}
	return r
}

func failureOf(err error) failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return *f
	}
	e := s3.ErrorOf(request.IdentityError(err))
	return failure{status: e.Status, Code: string(e.Code), Message: e.Message}
}

// Fail implements request.Handler.
func (c *call) Fail(err error) {
	if c.Status != 0 {
		panic(http.ErrAbortHandler)
	}
	f := failureOf(err)
	f.RequestID = c.ID
	c.Code, c.Cause = f.Code, err
	if f.status == http.StatusServiceUnavailable {
		c.Header().Set("Retry-After", "1")
	}
	_ = c.sendJSON(f.status, f) // encoding a failure cannot fail
}

func (c *call) sendJSON(status int, v any) error {
	body, err := json.Marshal(v)
	if err == nil {
		c.send(status, "application/json", append(body, '\n'))
	}
	return err
}

func (c *call) send(status int, contentType string, body []byte) {
	c.Header().Set("Content-Type", contentType)
	c.Header().Set("Content-Length", strconv.Itoa(len(body)))
	c.WriteHeader(status)
	if c.HTTP.Method != http.MethodHead {
		_, _ = c.Write(body) // fails only if the client has disconnected
	}
}

// shortBodyMax is the maximum size in bytes of a body that is read before the client is
// authenticated.
const shortBodyMax = 16 << 10

// readBody reads a whole body of at most limit bytes, and reserves workBytes for handling it.
func (c *call) readBody(limit, workBytes int64) ([]byte, error) {
	body, err := c.ReadWhole(c.exchange, limit, workBytes)
	c.In = int64(len(body))
	switch {
	case errs.Is(err, errs.SlowDown):
		return nil, err
	case err != nil:
		return nil, fail(http.StatusBadRequest, "IncompleteBody", "The body could not be read: %v.", err)
	case c.In > limit:
		return nil, fail(http.StatusRequestEntityTooLarge, "EntityTooLarge", "The body has more than %d bytes.", limit)
	}
	return body, nil
}

func (c *call) readJSON(into any, limit int64) error {
	body, err := c.readBody(limit, 0)
	if err != nil {
		return err
	}
	return decodeJSON(body, into)
}

func decodeJSON(body []byte, into any) error {
	if err := request.CheckElements(body); err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return badRequest("The body is not the expected JSON: %v.", err)
	}
	if d.More() {
		return badRequest("The body has more than one JSON value.")
	}
	return nil
}
