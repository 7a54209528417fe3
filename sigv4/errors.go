package sigv4

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// S3 error codes that this package returns. Source: "Error responses" in the Amazon S3 API
// Reference.
const (
	CodeAccessDenied              = "AccessDenied"
	CodeAuthorizationHeader       = "AuthorizationHeaderMalformed"
	CodeAuthorizationQuery        = "AuthorizationQueryParametersError"
	CodeIncompleteBody            = "IncompleteBody"
	CodeInvalidAccessKeyID        = "InvalidAccessKeyId"
	CodeInvalidArgument           = "InvalidArgument"
	CodeInvalidRequest            = "InvalidRequest"
	CodeInvalidToken              = "InvalidToken"
	CodeInvalidURI                = "InvalidURI"
	CodeMalformedTrailer          = "MalformedTrailerError"
	CodeMissingContentLength      = "MissingContentLength"
	CodeNotImplemented            = "NotImplemented"
	CodeRequestTimeTooSkewed      = "RequestTimeTooSkewed"
	CodeSignatureDoesNotMatch     = "SignatureDoesNotMatch"
	CodeXAmzContentSHA256Mismatch = "XAmzContentSHA256Mismatch"
)

// Field is a name and a value: an additional element of an S3 error document, such as
// AWSAccessKeyId, or a trailer of an aws-chunked body.
type Field struct {
	Name  string
	Value string
}

// Error is an S3 error. Fields holds the additional elements that AWS puts into the error document,
// in order.
type Error struct {
	Code    string
	Message string

	// Region is the region that the client should have signed for. It is set only if the credential
	// scope has the wrong region. The response then also carries x-amz-bucket-region.
	Region string

	// CanonicalRequest and StringToSign are the values that the server computed. They are set only
	// when a request's signature does not match.
	CanonicalRequest string
	StringToSign     string

	Fields []Field

	// Cause is the error of the underlying reader, if one failed.
	Cause error
}

// Error returns the code, the message and any cause.
func (e *Error) Error() string {
	if e.Cause != nil {
		return "sigv4: " + e.Code + ": " + e.Message + ": " + e.Cause.Error()
	}
	return "sigv4: " + e.Code + ": " + e.Message
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// Status returns the HTTP status for the error's code.
func (e *Error) Status() int {
	switch e.Code {
	case CodeAccessDenied, CodeInvalidAccessKeyID, CodeRequestTimeTooSkewed, CodeSignatureDoesNotMatch:
		return http.StatusForbidden
	case CodeMissingContentLength:
		return http.StatusLengthRequired
	case CodeNotImplemented:
		return http.StatusNotImplemented
	}
	return http.StatusBadRequest
}

func newError(code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// with adds one field and returns e.
func (e *Error) with(name, value string) *Error {
	e.Fields = append(e.Fields, Field{name, value})
	return e
}

// credentialKind is the part of the request that carries the credentials. AWS uses different error
// codes for each.
type credentialKind uint8

const (
	inHeader credentialKind = iota
	inQuery
	inForm
)

func (k credentialKind) errorf(format string, args ...any) *Error {
	switch k {
	case inQuery:
		return newError(CodeAuthorizationQuery, format, args...)
	case inForm:
		return newError(CodeInvalidArgument, format, args...).with("ArgumentName", "X-Amz-Credential")
	}
	return newError(CodeAuthorizationHeader, "The authorization header is malformed; "+format, args...)
}

func errSeveralMechanisms(argument string) *Error {
	return newError(CodeInvalidArgument, "Only one auth mechanism allowed; only the X-Amz-Algorithm query parameter, "+
		"Signature query string parameter or the Authorization header should be specified").
		with("ArgumentName", argument)
}

func errV2() *Error {
	return newError(CodeInvalidRequest,
		"The authorization mechanism you have provided is not supported. Please use AWS4-HMAC-SHA256.")
}

// ErrExpiredToken returns the error for a session token that has expired.
func ErrExpiredToken() error { return newError("ExpiredToken", "The provided token has expired.") }

func errToken() *Error {
	return newError(CodeInvalidToken, "The provided token is malformed or otherwise invalid.")
}

func errUnsignedHeaders(names []string) *Error {
	return newError(CodeAccessDenied, "There were headers present in the request which were not signed").
		with("HeadersNotSigned", strings.Join(names, ", "))
}

func errUnknownKey(accessKey string) *Error {
	return newError(CodeInvalidAccessKeyID, "The AWS Access Key Id you provided does not exist in our records.").
		with("AWSAccessKeyId", accessKey)
}

func errSkewed(requestTime string, now time.Time) *Error {
	return newError(CodeRequestTimeTooSkewed,
		"The difference between the request time and the current time is too large.").
		with("RequestTime", requestTime).
		with("ServerTime", now.UTC().Format(time.RFC3339)).
		with("MaxAllowedSkewMilliseconds", strconv.FormatInt(skewMax.Milliseconds(), 10))
}

const messageMismatch = "The request signature we calculated does not match the signature you provided. " +
	"Check your key and signing method."

// errMismatch returns the error for a wrong request signature. As on AWS, it includes the string to
// sign and the canonical request, as text and in hex. canonicalRequest is empty for Signature
// Version 2 and for forms, which have none.
func errMismatch(accessKey, provided, stringToSign, canonicalRequest string) *Error {
	e := newError(CodeSignatureDoesNotMatch, messageMismatch).
		with("AWSAccessKeyId", accessKey).
		with("StringToSign", stringToSign).
		with("SignatureProvided", provided).
		with("StringToSignBytes", spacedHex(stringToSign))
	if canonicalRequest != "" {
		e.with("CanonicalRequest", canonicalRequest).with("CanonicalRequestBytes", spacedHex(canonicalRequest))
	}
	e.StringToSign, e.CanonicalRequest = stringToSign, canonicalRequest
	return e
}

// spacedHex formats bytes as AWS does in error documents: "41 57 53".
func spacedHex(s string) string {
	if s == "" {
		return ""
	}
	return fmt.Sprintf("% x", s)
}
