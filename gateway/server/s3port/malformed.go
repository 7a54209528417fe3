package s3port

import (
	"net/http"

	"minikv/gateway/s3"
	"minikv/gateway/server/httpserver"
)

// Malformed is the Protocol for requests whose request line or headers are ambiguous or too large.
// It refuses them with an S3 error. It must be first in the protocol table, because such a request
// cannot be assigned to any real protocol.
var Malformed = Protocol{
	Matches: func(_ *Port, r *http.Request) bool { return httpserver.Refused(r) != nil || httpserver.HeadTooLarge(r) },
	New:     func() Handler { return &malformedCall{} },
}

type malformedCall struct{ Call }

func (c *malformedCall) Handle() error {
	if r := httpserver.Refused(c.HTTP); r != nil {
		c.unusable = true
		return s3.NewError(s3.Code(r.Code), r.Message)
	}
	return s3.NewError(s3.CodeRequestHeaderSectionTooLarge, "") // an HTTP/2 request, which bypasses the guard
}

func (c *malformedCall) Fail(err error) { c.WriteError(err, s3.ErrorOf(err), S3Errors) }

func (c *malformedCall) Finish() { c.Operation = "unknown" }
