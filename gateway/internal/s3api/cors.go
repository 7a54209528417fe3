package s3api

import (
	"cmp"
	"net/http"
	"strings"

	"minikv/gateway/documents"
	"minikv/gateway/iam"
	"minikv/gateway/internal/s3port"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// applyBucketCORS lets the page that the request comes from read the answer, errors too, if the
// bucket's rules do. A request without Origin costs nothing.
func (c *call) applyBucketCORS() {
	if len(c.HTTP.Header[s3port.HeaderOrigin]) == 0 || c.corsDecided {
		return
	}
	c.corsDecided = true
	if c.target.Level == 0 { // refused before anybody knew what it is about
		return
	}
	if c.Auth == nil { // refused before the bucket was looked for in the host
		_ = c.locateBucket(c.HTTP.Method) // the request has its error already
	}
	rules, err := c.corsRules()
	if err != nil { // unknown rules allow nothing
		return
	}
	c.ApplyCORS(rules)
}

// corsRules are the rules of the request's bucket, or those of the setting where it has none.
// errs.NoSuchBucket only if there is no setting.
func (c *call) corsRules() (documents.CORS, error) {
	bucket, err := object.ParseBucket(object.BucketOf(c.target.Bucket))
	if err != nil { // none, or a name that none can have
		return c.Port.CORS, nil
	}
	set, err := c.s.objects.Documents(c.HTTP.Context(), objects.Ask{Who: iam.Service, Action: iam.GetBucketCORS, Bucket: bucket})
	switch {
	case errs.Is(err, errs.NoSuchBucket) && c.Port.CORS != nil:
		return c.Port.CORS, nil
	case err != nil:
		return nil, err
	}
	if own, ok := set["cors"].(documents.CORS); ok {
		return own, nil
	}
	return c.Port.CORS, nil
}

// Preflight is the protocol of CORS preflight requests.
func (s *Server) Preflight() s3port.Protocol {
	return s3port.Protocol{
		Matches: func(_ *s3port.Port, r *http.Request) bool { return r.Method == http.MethodOptions },
		New:     func() s3port.Handler { return &preflightCall{call{s: s}} },
	}
}

type preflightCall struct{ call }

// Handle answers OPTIONS: whether a page may send the request that it has in mind. That one's
// signature is not there yet, so nobody is authenticated.
func (c *preflightCall) Handle() error {
	c.corsDecided = true
	c.Headers = c.HTTP.Header
	var targetErr error
	c.target, targetErr = c.Port.Target(c.HTTP)
	c.op, _ = s3.Route(http.MethodOptions, c.target.Level, nil, nil) // for the log
	origin, method := c.Get(s3port.HeaderOrigin), c.Get(s3port.HeaderRequestMethod)
	switch {
	case origin == "":
		return s3.NewError(s3.CodeBadRequest, "Insufficient information. Origin request header needed.")
	case method != "" && !documents.CORSMethod(method):
		return s3.NewError(s3.CodeBadRequest, "Invalid Access-Control-Request-Method: "+method)
	case targetErr != nil:
		return targetErr
	}
	method = cmp.Or(method, http.MethodOptions) // which no rule allows
	c.query, _ = s3.ParseQuery(c.target.RawQuery)
	_ = c.locateBucket(method) // what it refuses, it refuses to the request itself, too
	rules, err := c.corsRules()
	refusal := "" // the usual message
	switch {
	case errs.Is(err, errs.NoSuchBucket):
		refusal = "CORSResponse: Bucket not found"
	case err != nil:
		return err
	case rules == nil:
		refusal = "CORSResponse: CORS is not enabled for this bucket."
	case c.ApplyCORSRule(rules, origin, method):
		c.SendEmpty(http.StatusOK)
		return nil
	}
	return s3.NewError(s3.CodeAccessForbidden, refusal).
		With("Method", method).With("ResourceType", strings.ToUpper(c.target.Level.String()))
}
