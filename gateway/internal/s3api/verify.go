package s3api

import (
	"net/http"
	"strings"

	"minikv/gateway/s3"
	"minikv/sigv4"
)

// verify authenticates the request (F1). Version 2 signs the bucket and not the host, so that below
// localhost, where the host may name a bucket, the signature tells which one is meant.
func (c *call) verify(r *sigv4.Request) error {
	name := c.target.LocalName
	if name == "" || !isV2(sigv4.Classify(r)) {
		return c.Authenticate(c.s.verifier, r, sigv4.ServiceS3)
	}
	c.target.LocalName = "" // nothing is left to guess
	first, _, _ := strings.Cut(name, ".")
	for _, bucket := range []string{name, first} {
		r.HostBucket = bucket
		if err := c.Authenticate(c.s.verifier, r, sigv4.ServiceS3); err == nil {
			c.target.InHost(bucket)
			return nil
		}
	}
	r.HostBucket = ""
	err := c.Authenticate(c.s.verifier, r, sigv4.ServiceS3)
	if err != nil {
		c.target.LocalName = name // whether a page may read that is up to the bucket
	}
	return err
}

func isV2(t sigv4.AuthType) bool { return t == sigv4.AuthHeaderV2 || t == sigv4.AuthPresignedV2 }

// checkV2Coverage refuses a request whose signature does not cover what selects its operation:
// version 2 signs a fixed list of parameters, so that whoever has a URL could add any other.
func checkV2Coverage(auth *sigv4.Result, op *s3.Operation) error {
	if !isV2(auth.Type) || op.Query == "" || op.Query == "list-type" || sigv4.SignedByV2(op.Query) {
		return nil // either way of listing shows the same
	}
	return s3.Errorf(s3.CodeInvalidRequest, "Signature version 2 does not cover the parameter %s. Please use AWS4-HMAC-SHA256.", op.Query)
}

// mergedHeader is the request's header with those of a presigned query; the request's own stays as
// it is.
func mergedHeader(r *http.Request, res *sigv4.Result) http.Header {
	if len(res.QueryHeaders) == 0 {
		return r.Header
	}
	h := r.Header.Clone()
	for name, values := range res.QueryHeaders {
		h[name] = values
	}
	return h
}

const internalPrefix = "X-Minikv-"

// dropInternal removes headers that only parts of minikv may send to each other.
func dropInternal(h http.Header) {
	for name := range h {
		if strings.HasPrefix(name, internalPrefix) {
			delete(h, name)
		}
	}
}

func queryOf(q sigv4.Query) s3.Query {
	if len(q) == 0 {
		return nil
	}
	out := make(s3.Query, len(q))
	for i := range q {
		out[i] = s3.Param{Name: q[i].Name, Value: q[i].Value}
	}
	return out
}
