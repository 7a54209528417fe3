package rest

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/httpserver"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/sigv4"
)

// messageBytesMax limits an error message, which may quote the request.
const messageBytesMax = 16 << 10

// Error is the JSON body of an error response. Code is the S3 error code if S3 has an equivalent
// error.
type Error struct {
	Code      string `json:"code"`
	Message   string `json:"message"`
	RequestID string `json:"request_id"`
	Op        *int   `json:"op,omitempty"` // in a batch, the index of the refused operation

	status int
	header []s3.Field
	xml    bool // respond in S3's XML format, for an S3 client
}

func (e *Error) Error() string { return fmt.Sprintf("%s (%d): %s", e.Code, e.status, e.Message) }

// newError returns an Error. If message is empty, it uses the standard message of the S3 error
// code.
func newError(status int, code, message string) *Error {
	if message == "" {
		message = s3.NewError(s3.Code(code), "").Message
	}
	if len(message) > messageBytesMax {
		message = strings.ToValidUTF8(message[:messageBytesMax], "") + "..."
	}
	return &Error{Code: code, Message: message, status: status}
}

func badRequest(format string, args ...any) *Error {
	return newError(http.StatusBadRequest, "InvalidArgument", fmt.Sprintf(format, args...))
}

func refusedHead(r *httpserver.Refusal) error {
	message := "" // selects the standard message of the code
	if r.Code == string(s3.CodeBadRequest) {
		message = "The request head is malformed, or can be read in more than one way."
	}
	return newError(http.StatusBadRequest, r.Code, message)
}

func keyError(name string, err error) error {
	switch {
	case name == "":
		return badRequest("The key is empty.")
	case errs.Is(err, errs.LimitExceeded):
		message := fmt.Sprintf("The key has %d bytes; at most %d are allowed.", len(name), object.KeyBytesMax)
		return newError(http.StatusBadRequest, "KeyTooLongError", message)
	}
	return newError(http.StatusBadRequest, "InvalidURI", "The key is not UTF-8.")
}

// errorOf returns the error response for err. It recognizes some error types, and maps all others
// by their errs.Kind as the S3 API does.
func errorOf(err error) *Error {
	var (
		own   *Error
		sig   *sigv4.Error
		batch *objects.BatchError
		large *http.MaxBytesError
	)
	switch {
	case errors.As(err, &own):
		return own
	case errors.As(err, &large):
		return newError(http.StatusRequestEntityTooLarge, "EntityTooLarge", fmt.Sprintf("The body has more than %d bytes.", large.Limit))
	case errors.As(err, &sig):
		return &Error{Code: sig.Code, Message: sig.Message, status: sig.Status()}
	case errors.As(err, &batch):
		e := errorOf(batch.Err)
		op := batch.Op
		e.Op = &op
		return e
	}
	x := s3.ErrorOf(err)
	e := &Error{Code: string(x.Code), Message: x.Message, status: x.Status, header: x.Header}
	if object.RefusalOf(err).Condition == object.IfRevision {
		e.Message = "The key has another revision than that of if_revision."
	}
	if errs.Is(err, errs.LimitExceeded) || errs.Is(err, errs.EntityTooLarge) {
		e.Code, e.status = "EntityTooLarge", http.StatusRequestEntityTooLarge
	}
	return e
}

// usesRepository reports whether a full disk is that of the backups, and not one of the store.
func (c *call) usesRepository() bool {
	return c.req != nil && strings.HasPrefix(c.req.Path, "/admin/v1/repo/")
}

// Fail implements request.Handler. It aborts the connection if the response has already begun (R3).
func (c *call) Fail(err error) {
	if c.Cause == nil { // a handler may have recorded a more detailed cause
		c.Cause = err
	}
	if c.Status != 0 {
		panic(http.ErrAbortHandler)
	}
	e := *errorOf(err)
	e.RequestID = c.ID
	if e.Code == string(s3.CodeInsufficientStorage) && c.s.cfg.ComesBack != nil && !c.usesRepository() {
		e.Message += c.s.cfg.ComesBack()
	}
	if e.status != http.StatusNotModified {
		c.Code, c.Message = e.Code, e.Message
	}
	h := c.w.Header()
	for _, name := range []string{"Content-Length", "Content-Range", "ETag", "Last-Modified", "Content-Encoding", "Content-Disposition"} {
		if e.status != http.StatusNotModified || name == "Content-Length" || name == "Content-Range" {
			delete(h, name)
		}
	}
	for _, f := range e.header {
		h[f.Name] = []string{f.Value}
	}
	if e.status == http.StatusUnauthorized {
		h["Www-Authenticate"] = []string{`Basic realm="minikv", charset="UTF-8"`}
	}
	if e.status == http.StatusServiceUnavailable && h["Retry-After"] == nil {
		h["Retry-After"] = []string{"1"}
	}
	if e.status == http.StatusNotModified {
		c.w.WriteHeader(e.status)
		return
	}
	if e.xml {
		c.failXML(&e)
		return
	}
	_ = c.json(e.status, &e)
}

func methodNotAllowed(methods []string) handlerFunc {
	return func(*call) error {
		e := newError(http.StatusMethodNotAllowed, "MethodNotAllowed", "This path takes "+strings.Join(methods, ", ")+".")
		e.header = []s3.Field{{Name: "Allow", Value: strings.Join(methods, ", ")}}
		return e
	}
}
