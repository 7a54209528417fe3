package rest

import (
	"net/http"
	"strings"

	"minikv/gateway/auth/iam"
	"minikv/gateway/server/request"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/sigv4"
)

// authenticate calls identify, and then applies the rate limits if the request accesses objects. It
// does not read the body. Afterwards, c.key is the key to authorize.
func (c *call) authenticate() error {
	if err := c.identify(); err != nil || !c.onObjects() {
		return err
	}
	if err := c.LimitRate(); err != nil {
		return err
	}
	return c.resolveKey()
}

// identify authenticates the caller by HTTP Basic or by Signature Version 4 for the service s3. For
// a signed request it also sets up c.body and c.size to verify and decode the payload.
func (c *call) identify() (err error) {
	if sigv4.Classify(c.req) == sigv4.AuthUnknown {
		if user, pass, ok := c.HTTP.BasicAuth(); ok {
			return c.basic(user, pass)
		}
	}
	c.req.AllowPlusAsSpace, c.req.AllowUnencodedPath = true, true
	if err := c.Authenticate(c.s.cfg.Verifier, c.req, sigv4.ServiceS3); err != nil {
		return err
	}
	if c.req.PlusIsSpace() { // The key is the end of the path, whose length is unchanged.
		c.key = object.Key(c.req.Path[len(c.req.Path)-len(c.key):])
	}
	res := c.Auth
	if err := checkAmzHeaders("", res.QueryHeaders); err != nil {
		return err
	}
	if res.Type == sigv4.AuthAnonymous {
		if !c.s.cfg.Open {
			return newError(http.StatusUnauthorized, "AccessDenied", "Credentials are needed: HTTP Basic with access key and secret key, or AWS Signature Version 4.")
		}
		c.Account = c.s.cfg.Root
	}
	if c.Account == nil {
		return newError(http.StatusForbidden, "AccessDenied", "")
	}
	if res.Payload.Mode.Framed() {
		c.size = res.Payload.DecodedLength
	}
	c.body.src, err = res.BodyReader(c.body.src)
	return err
}

// basic authenticates the caller by the access key and secret from HTTP Basic.
func (c *call) basic(accessKey, secret string) error {
	if !c.s.cfg.PlaintextBasic && c.HTTP.TLS == nil && !c.OnLoopback() {
		return newError(http.StatusForbidden, "AccessDenied", "HTTP Basic authentication is refused without TLS, because it sends the secret key in plaintext. Use https, or sign the request.")
	}
	ok, err := c.AuthenticateSecret(accessKey, secret)
	switch {
	case ok || err != nil:
		return err
	case strings.HasPrefix(accessKey, sessionPrefix) || len(c.HTTP.Header["X-Amz-Security-Token"]) > 0:
		return newError(http.StatusUnauthorized, "AccessDenied", "HTTP Basic has no place for a session token. Sign the request with AWS Signature Version 4, and send the token as x-amz-security-token.")
	}
	return newError(http.StatusUnauthorized, "AccessDenied", "The access key or the secret key is wrong.")
}

// sessionPrefix is the prefix of the access keys of temporary (STS) credentials.
const sessionPrefix = "ASIA"

// requireRoot authenticates the request, and refuses every caller but root.
func (c *call) requireRoot() error { return c.requireRootOr("") }

// requireRootOr authenticates the request. It allows root, and users of root's account whose
// policies allow action.
func (c *call) requireRootOr(action string) error {
	if err := c.authenticate(); err != nil {
		return err
	}
	_, err := c.AuthorizeAdmin(c.s.cfg.Directory, ops.Spec{Right: action})
	return err
}

// checkOrigin refuses requests that a page from another site makes a browser send (R6).
func (c *call) checkOrigin() error {
	if err := c.s.origin.Check(c.HTTP); err != nil {
		return newError(http.StatusForbidden, "AccessDenied", "Cross-origin requests from browsers are refused.")
	}
	if c.s.cfg.Open && !request.IsLoopbackHost(c.HTTP.Host) {
		return newError(http.StatusForbidden, "AccessDenied", "A server without authentication answers only to localhost and loopback addresses.")
	}
	return nil
}

var _ sigv4.Keys = (*iam.Directory)(nil)
