package icebergapi

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"minikv/sigv4"
)

const (
	tokenLife = time.Hour

	accessTokenType  = "urn:ietf:params:oauth:token-type:access_token"
	exchangeGrant    = "urn:ietf:params:oauth:grant-type:token-exchange"
	unsupportedGrant = "unsupported_grant_type"
)

// otherServices are the signing names besides s3. Java clients use execute-api by default.
var otherServices = []string{"s3tables", "execute-api"}

// authenticate accepts a bearer token, or Signature Version 4 in the header.
func (c *call) authenticate() (err error) {
	switch scheme, rest, _ := strings.Cut(c.HTTP.Header.Get("Authorization"), " "); strings.ToUpper(scheme) {
	case "BEARER":
		err = c.verifyToken(rest)
	case "AWS4-HMAC-SHA256":
		err = c.verifySignature(rest)
	default:
		return unauthorized("The catalog needs credentials: ACCESS_KEY:SECRET_KEY as the OAuth2 credential, or AWS Signature Version 4.")
	}
	if e, ok := errors.AsType[*sigv4.Error](err); ok {
		return unauthorized(e.Message)
	}
	return err
}

func (c *call) verifyToken(token string) error {
	if err := c.requireTLS(); err != nil {
		return err
	}
	if ok, err := c.AuthenticateBearer(token); ok || err != nil {
		return err
	}
	return unauthorized("The token is not valid, or its access key no longer is.")
}

// requireTLS refuses secrets and tokens that have crossed a network in plaintext (I16).
func (c *call) requireTLS() error {
	if c.catalog.PlaintextSecrets || c.Secure() || c.OnLoopback() {
		return nil
	}
	return badRequest("OAuth2 is refused without TLS, because it sends secrets in plaintext. " +
		"Use https or Signature Version 4. Behind a proxy that terminates TLS, set trusted-proxies or plaintext-basic on the server.")
}

// verifySignature accepts S3's form of a signature, and that of other AWS services. Those encode
// the path twice, and need not send the hash of the body.
func (c *call) verifySignature(authorization string) error {
	r := c.HTTP
	service := sigv4.ServiceS3
	for _, name := range otherServices {
		if strings.Contains(authorization, "/"+name+"/aws4_request") {
			service = name
		}
	}
	bodyHash := ""
	if len(r.Header["X-Amz-Content-Sha256"]) == 0 {
		if err := c.readBody(); err != nil {
			return err
		}
		sum := sha256.Sum256(c.body)
		bodyHash = hex.EncodeToString(sum[:])
	}
	path, query := sigv4.SplitTarget(r.RequestURI)
	verify := func(path string) error {
		signed, err := sigv4.ParseRequest(r.Method, path+"?"+query, c.Port.Host(r), r.Header, r.ContentLength, r.TransferEncoding)
		if err != nil {
			return err
		}
		signed.BodySHA256, signed.AllowBase64Hash = bodyHash, true
		return c.Authenticate(c.Port.Verifier, signed, service)
	}
	err := verify(sigv4.EncodePath(path))
	if errors.As(err, new(*sigv4.Error)) && strings.Contains(path, "%") {
		return verify(path)
	}
	return err
}

// issueToken implements the client credentials grant of RFC 6749, section 4.4.
func (c *call) issueToken() (any, error) {
	if err := c.requireTLS(); err != nil {
		return nil, err
	}
	body, err := c.ReadShortBody()
	if err != nil {
		return nil, err
	}
	form, err := url.ParseQuery(string(body))
	if err != nil {
		return nil, badRequest("The body is not a URL-encoded form.")
	}
	// The Java client renews a token with an exchange, to which it adds the secret after a refusal.
	grant := form.Get("grant_type")
	renews := grant == exchangeGrant && form.Get("subject_token_type") == accessTokenType && !form.Has("actor_token")
	if grant != "client_credentials" && !renews {
		return nil, newError(http.StatusBadRequest, unsupportedGrant, "The grant type must be client_credentials.")
	}
	if err := c.authenticateClient(form); err != nil {
		return nil, err
	}
	if err := c.LimitRate(); err != nil {
		return nil, err
	}
	token, life, err := c.Port.Callers.IssueBearer(c.ctx(), c.Found, tokenLife)
	if err != nil {
		return nil, err
	}
	return map[string]any{
		"access_token": token, "token_type": "bearer", "issued_token_type": accessTokenType,
		"expires_in": int(life.Seconds()), "scope": "catalog",
	}, nil
}

// authenticateClient checks the access key and its secret, in the form or in a Basic header.
func (c *call) authenticateClient(form url.Values) error {
	key, secret, basic := c.HTTP.BasicAuth()
	if !basic {
		key, secret = form.Get("client_id"), form.Get("client_secret")
	}
	if ok, err := c.AuthenticateSecret(key, secret); ok || err != nil {
		return err
	}
	// RFC 6749 has the parts of the header URL-encoded, but only some clients do that.
	key, keyErr := url.QueryUnescape(key)
	secret, secretErr := url.QueryUnescape(secret)
	if basic && keyErr == nil && secretErr == nil {
		if ok, err := c.AuthenticateSecret(key, secret); ok || err != nil {
			return err
		}
	}
	return unauthorized("The access key or the secret key is missing or wrong. Temporary credentials need Signature Version 4.")
}
