package s3port

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"

	"minikv/gateway/auth/iam"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/httpserver"
	"minikv/gateway/server/request"
	"minikv/internal/errs"
	"minikv/sigv4"
)

// ErrorFormat is how a protocol writes the body of an error response.
type ErrorFormat struct {
	ContentType []string
	Append      func(dst []byte, e *s3.Error, resource, requestID, hostID string) []byte
}

// The XML error formats of AWS. S3Errors is for S3, and QueryErrors is for IAM, STS and S3 Control.
var (
	S3Errors    = ErrorFormat{XML, s3.AppendError}
	QueryErrors = ErrorFormat{XML, s3.AppendErrorResponse}
)

// ErrorOf returns the error response for err. complete is true if err already describes a full
// response. Otherwise the response is derived from the errs.Kind of err, and the protocol may add
// details.
func (c *Call) ErrorOf(err error) (e *s3.Error, complete bool) {
	if e, ok := errors.AsType[*s3.Error](err); ok {
		return e, true
	}
	if ve, ok := errors.AsType[*sigv4.Error](err); ok {
		return signatureError(ve), true
	}
	e = s3.ErrorOf(err)
	switch {
	case e.Code == s3.CodeAccessDenied:
		e.Message = cmp.Or(c.denialMessage(err), e.Message)
	case e.Code == s3.CodeInsufficientStorage && c.Port.ComesBack != nil:
		e.Message += c.Port.ComesBack()
	}
	return e, false
}

// denialMessage returns an AccessDenied message that names the kind of policy that refused the
// request. It returns "" if there are no details to give, or if the caller is anonymous or does not
// belong to the account that owns the bucket.
//
// Source: "Access denied message examples" in
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/troubleshoot-403-errors.html
func (c *Call) denialMessage(err error) string {
	var d *objects.Denied
	if !errors.As(err, &d) || d.Action == "" || d.Decision.By == iam.ByOwner {
		return ""
	}
	outsider := c.Account == iam.Anonymous || (d.Bucket != nil && d.Bucket.Owner != c.Account.CanonicalID)
	if outsider {
		return ""
	}
	text := "User: " + c.Account.ARN() + " is not authorized to perform: " + string(d.Action)
	if d.Resource != "" {
		text += ` on resource: "arn:aws:s3:::` + d.Resource + `"`
	}
	article, kind := "an", "identity-based"
	switch d.Decision.By {
	case iam.ByPolicy:
		article, kind = "a", "resource-based"
	case iam.BySession:
		article, kind = "a", "session"
	}
	if d.Decision.Denied {
		return text + " with an explicit deny in " + article + " " + kind + " policy"
	}
	return text + " because no " + kind + " policy allows the " + string(d.Action) + " action"
}

func signatureError(ve *sigv4.Error) *s3.Error {
	e := &s3.Error{Code: s3.Code(ve.Code), Message: ve.Message, Status: ve.Status()}
	for _, f := range ve.Fields {
		e.With(f.Name, f.Value)
	}
	if ve.Region != "" {
		e.WithHeader("x-amz-bucket-region", ve.Region)
	}
	return e
}

// FailAs responds with err in the given format, using the port's default CORS rules. It implements
// Handler.Fail for protocols whose requests address no bucket.
func (c *Call) FailAs(err error, format ErrorFormat) {
	e, _ := c.ErrorOf(err)
	c.ApplyCORS(c.Port.CORS)
	c.WriteError(err, e, format)
}

// WriteError responds with e, and logs cause. See BeginError.
func (c *Call) WriteError(cause error, e *s3.Error, format ErrorFormat) {
	c.BeginError(cause, e)
	if e.Code == s3.CodeMethodNotAllowed && len(c.Header()["Allow"]) == 0 {
		c.Set("Allow", "GET, HEAD, PUT, POST, DELETE")
	}
	if (c.unusable || closingCodes[e.Code] || cause == request.ErrPanic) && c.HTTP.ProtoMajor < 2 {
		c.Set("Connection", "close")
	}
	switch {
	case e.Status == http.StatusNotModified:
		c.WriteHeader(e.Status)
	// A HEAD response has no body, so MinIO's clients read the error from these headers.
	case c.HTTP.Method == http.MethodHead:
		c.Set("x-minio-error-code", string(e.Code))
		c.Set("x-minio-error-desc", strconv.QuoteToASCII(e.Message))
		c.WriteHeader(e.Status)
	default:
		path, _ := sigv4.SplitTarget(c.HTTP.RequestURI)
		p := bufferPool.Get().(*[]byte)
		body := format.Append((*p)[:0], e, path, c.ID, c.Port.HostID())
		c.SendAs(format.ContentType, e.Status, body)
		releaseBuffer(p, body)
	}
	c.EndError()
}

// closingCodes are the error codes after which the connection is closed instead of waiting for the
// rest of the request body.
var closingCodes = map[s3.Code]bool{s3.CodeRequestTimeout: true, s3.CodeIncompleteBody: true, s3.CodeRequestHeaderSectionTooLarge: true}

// BeginError records an error for the logs, and replaces the response headers with those of e and
// the CORS headers. If the response has already begun, it aborts the connection by panicking
// instead, so that the client cannot mistake a partial response for a complete one.
func (c *Call) BeginError(cause error, e *s3.Error) {
	c.Code, c.Cause = string(e.Code), cause
	c.Message = e.Message
	if c.Status != 0 {
		panic(http.ErrAbortHandler)
	}
	h := c.Header()
	clear(h)
	c.nvalues = 0
	for _, f := range c.cors {
		c.Set(f.Name, f.Value)
	}
	for _, f := range e.Header {
		h[f.Name] = append(h[f.Name], f.Value)
	}
}

// EndError changes the logged error code to httpserver.ClientClosed if the request failed because
// its client disconnected.
func (c *Call) EndError() {
	if errs.Is(c.Cause, errs.Canceled) && c.Left() {
		c.Code = httpserver.ClientClosed
	}
}
