package s3api

import (
	"net/http"
	"strings"

	"minikv/gateway/s3"
	"minikv/sigv4"
)

// verify authenticates the request (F1). A host below localhost may or may not name a bucket.
// Signature version 2 covers the bucket but not the host, so verify tries each reading and keeps
// the one whose signature matches.
func (c *call) verify(r *sigv4.Request) error {
	name := c.target.LocalName
	if name == "" || !isV2(sigv4.Classify(r)) {
		return c.Authenticate(c.s.verifier, r, sigv4.ServiceS3)
	}
	c.target.LocalName = "" // The signature decides the bucket, so locateBucket must not guess.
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
		// Restore the name, because the bucket's CORS rules decide whether a web page may read the error.
		c.target.LocalName = name
	}
	return err
}

func isV2(t sigv4.AuthType) bool { return t == sigv4.AuthHeaderV2 || t == sigv4.AuthPresignedV2 }

// checkV2Coverage refuses a request whose version 2 signature does not cover the query key that
// selects its operation. Version 2 signs only a fixed list of parameters, so anyone with a signed
// URL could add another one.
func checkV2Coverage(auth *sigv4.Result, op *s3.Operation) error {
	if !isV2(auth.Type) || op.Query == "" || op.Query == "list-type" || sigv4.SignedByV2(op.Query) {
		// The unsigned list-type is harmless, because both versions of ListObjects reveal the same data.
		return nil
	}
	return s3.Errorf(s3.CodeInvalidRequest, "Signature version 2 does not cover the parameter %s. Please use AWS4-HMAC-SHA256.", op.Query)
}

// mergedHeader returns the request's headers together with those in the query of a presigned URL.
// It does not modify r.Header.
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

// dropInternal removes the X-Minikv-* headers, which only minikv's own components may send to each
// other.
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
