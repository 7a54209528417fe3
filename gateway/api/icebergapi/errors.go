package icebergapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"minikv/gateway/auth/credcache"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/iceberg"
)

// messageMax limits an error message, which may quote the request, in characters.
const messageMax = 2048

// newError returns an error response. Its code is the name of one of Iceberg's exceptions, by which
// clients tell errors with the same status apart, or an error code of OAuth2.
func newError(status int, code s3.Code, format string, args ...any) *s3.Error {
	return &s3.Error{Status: status, Code: code, Message: fmt.Sprintf("%.*s", messageMax, fmt.Sprintf(format, args...))}
}

func badRequest(format string, args ...any) error {
	return newError(http.StatusBadRequest, "BadRequestException", format, args...)
}

func unauthorized(message string) *s3.Error {
	return newError(http.StatusUnauthorized, "NotAuthorizedException", "%s", message).WithHeader("WWW-Authenticate", "Bearer")
}

func commitFailed(format string, args ...any) error {
	return newError(http.StatusConflict, "CommitFailedException", format, args...)
}

func alreadyExists(what string, name fmt.Stringer) error {
	return newError(http.StatusConflict, "AlreadyExistsException", "The %s %s already exists.", what, name)
}

func noSuchNamespace(n iceberg.Namespace) error {
	return newError(http.StatusNotFound, "NoSuchNamespaceException", "The namespace %s does not exist.", n)
}

func noSuchEntry(kind iceberg.Kind, id iceberg.Identifier) error {
	code := s3.Code("NoSuchTableException")
	if kind == iceberg.View {
		code = "NoSuchViewException"
	}
	return newError(http.StatusNotFound, code, "The %s %s does not exist.", kind, id)
}

// privateError is a response that may quote an object. The caller may read that object, but the
// readers of the log need not.
type privateError struct{ error }

func (privateError) Error() string {
	return "refused because of the metadata; the response has the reason"
}
func (e privateError) Unwrap() error { return e.error }

// damagedError reports an object that the catalog cannot use. It is never a 404, after which a
// client would create the table again.
type damagedError struct{ key, why string }

func (e *damagedError) Error() string {
	return fmt.Sprintf("the object %q cannot be used: %s", e.key, e.why)
}

func isDamaged(err error) bool { return errors.As(err, new(*damagedError)) }
func isDenied(err error) bool  { return errors.As(err, new(*objects.Denied)) }

// Fail implements request.Handler.
func (c *call) Fail(err error) {
	format := s3port.ErrorFormat{ContentType: s3port.JSON, Append: appendError}
	if c.path == tokenPath {
		format.Append = appendOAuthError
	}
	c.WriteError(err, c.responseTo(err), format)
}

func (c *call) responseTo(err error) *s3.Error {
	e, complete := c.ErrorOf(err)
	switch {
	case complete:
		return e
	case isDamaged(err):
		return newError(http.StatusInternalServerError, "ServiceFailureException",
			"The catalog is damaged: %v. Restore that object, or drop what it belongs to.", err)
	case errors.Is(err, credcache.ErrGone):
		return unauthorized("The credentials are no longer valid.")
	case e.Code == s3.CodeNoSuchBucket:
		return newError(http.StatusNotFound, "NoSuchWarehouseException", "The bucket %s does not exist.", c.bucket)
	case errors.Is(err, errChanged), e.Status == http.StatusConflict: // a 409 would mean that a name is taken
		return s3.NewError(s3.CodeSlowDown, "Other requests keep changing the same objects. Try again.").WithHeader("Retry-After", "1")
	}
	return e
}

// exceptions has the types of the errors that come from S3, by their status.
var exceptions = map[int]string{
	http.StatusBadRequest:            "BadRequestException",
	http.StatusForbidden:             "ForbiddenException",
	http.StatusRequestEntityTooLarge: "BadRequestException",
	http.StatusServiceUnavailable:    "ServiceUnavailableException",
}

func appendError(dst []byte, e *s3.Error, _, _, _ string) []byte {
	exception, message := string(e.Code), e.Message
	if !strings.HasSuffix(exception, "Exception") {
		message = exception + ": " + message
		exception = cmp.Or(exceptions[e.Status], "ServiceFailureException")
	}
	return fmt.Appendf(dst, `{"error":{"message":%s,"type":%s,"code":%d}}`, quote(message), quote(exception), e.Status)
}

// appendOAuthError appends an error in the form of RFC 6749, section 5.2.
func appendOAuthError(dst []byte, e *s3.Error, _, _, _ string) []byte {
	code := "invalid_request"
	switch {
	case e.Code == unsupportedGrant:
		code = unsupportedGrant
	case e.Status == http.StatusUnauthorized:
		code = "invalid_client"
	}
	return fmt.Appendf(dst, `{"error":%s,"error_description":%s}`, quote(code), quote(e.Message))
}

func quote(s string) []byte {
	text, _ := json.Marshal(s) // strings always encode
	return text
}
