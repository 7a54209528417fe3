package s3

import (
	"fmt"
	"net/http"
)

// Code is an S3 error code.
type Code string

// Field is a name and a value, such as an XML element of an error or a header.
type Field struct{ Name, Value string }

// Error is an S3 error response.
type Error struct {
	Code    Code
	Message string
	Status  int     // HTTP status
	Fields  []Field // additional XML elements, in order
	Header  []Field // additional response headers; the case of their names is preserved
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s (%d): %s", e.Code, e.Status, e.Message)
}

// NewError returns an error with the HTTP status of code. If message is empty, it uses the code's
// default message.
func NewError(code Code, message string) *Error {
	d, ok := codes[code]
	if !ok {
		d = codeInfo{http.StatusInternalServerError, "Internal error."}
	}
	if message == "" {
		message = d.message
	}
	return &Error{Code: code, Message: message, Status: d.status}
}

// Errorf is like NewError, with a formatted message.
func Errorf(code Code, format string, args ...any) *Error {
	return NewError(code, fmt.Sprintf(format, args...))
}

// With appends an XML element to e and returns e.
func (e *Error) With(name, value string) *Error {
	e.Fields = append(e.Fields, Field{name, value})
	return e
}

// WithHeader appends a response header to e and returns e.
func (e *Error) WithHeader(name, value string) *Error {
	e.Header = append(e.Header, Field{name, value})
	return e
}

// InvalidArgument returns a 400 InvalidArgument error that names the argument and its value.
func InvalidArgument(name, value, message string) *Error {
	return NewError(CodeInvalidArgument, message).With("ArgumentName", name).With("ArgumentValue", value)
}

// NoSuchVersion returns a 404 NoSuchVersion error that names the key and the version.
func NoSuchVersion(key, version string) *Error {
	return NewError(CodeNoSuchVersion, "").With("Key", key).With("VersionId", version)
}

// IsDeleteMarker returns the 405 error for a request that addresses a delete marker, which supports
// only DELETE. version is empty if it is unknown.
func IsDeleteMarker(method, version string) *Error {
	e := NewError(CodeMethodNotAllowed, "").With("Method", method).With("ResourceType", "DeleteMarker").
		WithHeader("Allow", http.MethodDelete).WithHeader("x-amz-delete-marker", "true")
	if version != "" {
		e.WithHeader("x-amz-version-id", version)
	}
	return e
}

// NotImplementedHeader returns the 501 error for a header that requests an unsupported feature. The
// message includes the header's name, because clients show only the message.
func NotImplementedHeader(name string) *Error {
	return Errorf(CodeNotImplemented, "A header you provided implies functionality that is not implemented: %s", name).With("Header", name)
}

// PreconditionFailed returns a 412 error that names the failed condition, such as "If-Match".
func PreconditionFailed(condition string) *Error {
	return NewError(CodePreconditionFailed, "").With("Condition", condition)
}

// NotModified returns the error for a 304 response, which has no body.
func NotModified() *Error { return NewError(CodeNotModified, "") }

// AppendError appends the XML body of e. It omits the elements for resource, requestID and hostID
// if they are empty. The caller must not send a body in response to HEAD or with a 304.
func AppendError(dst []byte, e *Error, resource, requestID, hostID string) []byte {
	return appendError(dst, e, resource, requestID, hostID, false)
}

// AppendErrorResponse is AppendError for IAM, STS and S3 Control, which wrap the error in an
// ErrorResponse element.
func AppendErrorResponse(dst []byte, e *Error, resource, requestID, hostID string) []byte {
	return appendError(dst, e, resource, requestID, hostID, true)
}

func appendError(dst []byte, e *Error, resource, requestID, hostID string, wrapped bool) []byte {
	dst = append(dst, xmlHeader...)
	if wrapped {
		dst = append(dst, "<ErrorResponse>"...)
	}
	dst = append(dst, "<Error>"...)
	dst = AppendElement(dst, "Code", string(e.Code))
	dst = appendEcho(dst, "Message", e.Message)
	for _, f := range e.Fields {
		dst = appendEcho(dst, f.Name, f.Value)
	}
	if wrapped {
		dst = append(dst, "</Error>"...)
	}
	for _, f := range [...]Field{{"Resource", resource}, {"RequestId", requestID}, {"HostId", hostID}} {
		if f.Value != "" {
			dst = AppendElement(dst, f.Name, f.Value)
		}
	}
	if wrapped {
		return append(dst, "</ErrorResponse>"...)
	}
	return append(dst, "</Error>"...)
}
