package s3api

import (
	"cmp"
	"net/http"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/bucketconfig"
	"minikv/gateway/objects"
	"minikv/gateway/s3"
	"minikv/gateway/server/s3port"
	"minikv/internal/errs"
	"minikv/internal/object"
)

// applyBucketCORS sets the CORS response headers that the bucket's rules allow. It is called for
// error responses, too. It does nothing for a request without an Origin header.
func (c *call) applyBucketCORS() {
	if len(c.HTTP.Header[s3port.HeaderOrigin]) == 0 || c.corsDecided {
		return
	}
	c.corsDecided = true
	if c.target.Level == 0 { // The request was refused before its target was parsed.
		return
	}
	// The request was refused before locateBucket ran, so the bucket may still be in the host name.
	if c.Auth == nil {
		_ = c.locateBucket(c.HTTP.Method) // The request has already failed with another error.
	}
	rules, err := c.corsRules()
	if err != nil { // If the rules cannot be read, no origin is allowed.
		return
	}
	c.ApplyCORS(rules)
}

// corsRules returns the CORS rules of the request's bucket, or the server's default rules if the
// bucket has none. For a missing bucket, it returns errs.NoSuchBucket only if there are no default
// rules.
func (c *call) corsRules() (bucketconfig.CORS, error) {
	bucket, err := object.ParseBucket(object.BucketOf(c.target.Bucket))
	if err != nil { // The request names no bucket, or an invalid one.
		return c.Port.CORS, nil
	}
	set, err := c.s.objects.Documents(c.HTTP.Context(), objects.Ask{Who: iam.Service, Action: iam.GetBucketCORS, Bucket: bucket})
	switch {
	case errs.Is(err, errs.NoSuchBucket) && c.Port.CORS != nil:
		return c.Port.CORS, nil
	case err != nil:
		return nil, err
	}
	if own, ok := set["cors"].(bucketconfig.CORS); ok {
		return own, nil
	}
	return c.Port.CORS, nil
}

// Preflight returns the protocol that serves CORS preflight requests.
func (s *Server) Preflight() s3port.Protocol {
	return s3port.Protocol{
		Matches: func(_ *s3port.Port, r *http.Request) bool { return r.Method == http.MethodOptions },
		New:     func() s3port.Handler { return &preflightCall{call{s: s}} },
	}
}

type preflightCall struct{ call }

// Handle responds to an OPTIONS request, with which a browser checks whether it may send a
// cross-origin request. A preflight request carries no credentials, so it is not authenticated.
func (c *preflightCall) Handle() error {
	c.corsDecided = true
	c.Headers = c.HTTP.Header
	var targetErr error
	c.target, targetErr = c.Port.Target(c.HTTP)
	c.op, _ = s3.Route(http.MethodOptions, c.target.Level, nil, nil) // The operation is needed only for the log.
	origin, method := c.Get(s3port.HeaderOrigin), c.Get(s3port.HeaderRequestMethod)
	switch {
	case origin == "":
		return s3.NewError(s3.CodeBadRequest, "Insufficient information. Origin request header needed.")
	case method != "" && !bucketconfig.CORSMethod(method):
		return s3.NewError(s3.CodeBadRequest, "Invalid Access-Control-Request-Method: "+method)
	case targetErr != nil:
		return targetErr
	}
	method = cmp.Or(method, http.MethodOptions) // No CORS rule can allow OPTIONS.
	c.query, _ = s3.ParseQuery(c.target.RawQuery)
	_ = c.locateBucket(method) // The actual request will receive any error from locateBucket.
	rules, err := c.corsRules()
	refusal := "" // An empty message selects the default message.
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
