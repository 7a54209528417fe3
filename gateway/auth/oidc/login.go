package oidc

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"
)

// Client signs users in at one issuer and obtains their ID tokens, using the authorization code
// flow with PKCE. It is safe for concurrent use.
//
// Source: OpenID Connect Core 1.0, section 3.1, and RFC 7636.
type Client struct {
	v                  *Verifier
	issuer, id, secret string

	mu           sync.Mutex
	endpoints    *endpoints
	discoveryErr error
	discoveredAt time.Time
}

// NewClient returns a Client for an issuer. secret is empty for a public client.
func (v *Verifier) NewClient(issuer, clientID, secret string) *Client {
	return &Client{v: v, issuer: issuer, id: clientID, secret: secret}
}

// endpoints is an issuer's discovery document.
type endpoints struct {
	Issuer        string   `json:"issuer"`
	Keys          string   `json:"jwks_uri"`
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	AuthMethods   []string `json:"token_endpoint_auth_methods_supported"`
}

func (v *Verifier) discover(ctx context.Context, issuer string) (*endpoints, error) {
	e := new(endpoints)
	if err := v.get(ctx, strings.TrimSuffix(issuer, "/")+"/.well-known/openid-configuration", e); err != nil {
		return nil, err
	}
	if e.Issuer != issuer {
		return nil, fmt.Errorf("%s identifies itself as the issuer %q", issuer, e.Issuer)
	}
	return e, nil
}

// discover returns the issuer's discovery document. It caches the document, and also failures,
// because unauthenticated clients can begin a sign-in and must not be able to flood the issuer.
func (c *Client) discover(ctx context.Context) (*endpoints, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	age := c.v.now().Sub(c.discoveredAt)
	retryDue := c.discoveryErr != nil && age >= retryInterval
	if age >= refreshAfter || retryDue {
		c.endpoints, c.discoveryErr = c.fetchEndpoints(context.WithoutCancel(ctx))
		c.discoveredAt = c.v.now()
	}
	if c.discoveryErr != nil {
		return nil, fmt.Errorf("discovery failed: %w", c.discoveryErr)
	}
	return c.endpoints, nil
}

// fetchEndpoints fetches the discovery document, and checks the URLs that a sign-in uses.
func (c *Client) fetchEndpoints(ctx context.Context) (*endpoints, error) {
	e, err := c.v.discover(ctx, c.issuer)
	if err != nil {
		return nil, err
	}
	if err := CheckURL(e.Authorization); err != nil {
		return nil, err
	}
	return e, CheckURL(e.Token)
}

// Login is the state of a sign-in between Begin and Finish. It must be given only to the browser
// that began the sign-in.
type Login struct {
	State, Nonce, CodeVerifier, RedirectURI string
}

// Begin returns a new Login and the issuer's URL at which the user signs in.
func (c *Client) Begin(ctx context.Context, redirectURI string, scopes []string) (Login, string, error) {
	e, err := c.discover(ctx)
	if err != nil {
		return Login{}, "", err
	}
	l := Login{State: rand.Text(), Nonce: rand.Text(), CodeVerifier: rand.Text() + rand.Text(), RedirectURI: redirectURI}
	challenge := sha256.Sum256([]byte(l.CodeVerifier))
	if !slices.Contains(scopes, "openid") {
		scopes = append([]string{"openid"}, scopes...)
	}
	u, _ := url.Parse(e.Authorization) // CheckURL has already parsed this URL successfully
	query := u.Query()
	for name, value := range map[string]string{
		"response_type": "code", "client_id": c.id, "redirect_uri": redirectURI, "scope": strings.Join(scopes, " "),
		"state": l.State, "nonce": l.Nonce,
		"code_challenge": base64.RawURLEncoding.EncodeToString(challenge[:]), "code_challenge_method": "S256",
	} {
		query.Set(name, value)
	}
	u.RawQuery = query.Encode()
	return l, u.String(), nil
}

// Finish exchanges the code that the issuer has sent to the redirect URI for an ID token, and
// verifies that token.
func (c *Client) Finish(ctx context.Context, l Login, code string) (*Claims, error) {
	text, err := c.exchange(ctx, l, code)
	if err != nil {
		return nil, err
	}
	token, err := Parse(text, c.v.now())
	if err != nil {
		return nil, err
	}
	if token.Issuer() != c.issuer {
		return nil, refuse(ErrInvalid, "its issuer is %q instead of %q", token.Issuer(), c.issuer)
	}
	if !token.claims.Audience.Contains(c.id) {
		return nil, refuse(ErrInvalid, "its audience is %q instead of %q", []string(token.claims.Audience), c.id)
	}
	claims, err := c.v.Verify(ctx, token, []string{c.id})
	if err != nil {
		return nil, err
	}
	if nonce, _ := claims.all["nonce"].(string); nonce == "" || nonce != l.Nonce {
		return nil, refuse(ErrInvalid, "its nonce is not that of this sign-in")
	}
	return claims, nil
}

func (c *Client) exchange(ctx context.Context, l Login, code string) (idToken string, err error) {
	e, err := c.discover(ctx)
	if err != nil {
		return "", err
	}
	form := url.Values{
		"grant_type":    {"authorization_code"},
		"code":          {code},
		"redirect_uri":  {l.RedirectURI},
		"code_verifier": {l.CodeVerifier},
	}
	basic := c.secret != "" && (len(e.AuthMethods) == 0 || slices.Contains(e.AuthMethods, "client_secret_basic"))
	if !basic {
		form.Set("client_id", c.id)
		if c.secret != "" {
			form.Set("client_secret", c.secret)
		}
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.Token, strings.NewReader(form.Encode()))
	if err != nil {
		return "", err
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.Header.Set("Accept", "application/json")
	if basic {
		r.SetBasicAuth(url.QueryEscape(c.id), url.QueryEscape(c.secret)) // RFC 6749, section 2.3.1
	}
	response, err := c.v.client.Do(r, responseBytesMax)
	if err != nil {
		return "", fmt.Errorf("the token request failed: %w", err)
	}
	var body struct {
		IDToken     string `json:"id_token"`
		Error       string `json:"error"`
		Description string `json:"error_description"`
	}
	_ = json.Unmarshal(response.Body, &body) // a body that is not JSON is reported below as lacking a token
	switch {
	case response.Status != http.StatusOK:
		reason := strings.TrimSpace(cmp.Or(body.Error, "no reason given") + " " + body.Description)
		return "", fmt.Errorf("the token request failed with status %d: %s", response.Status, reason)
	case body.IDToken == "":
		return "", fmt.Errorf("the response of %s has no id_token", e.Token)
	}
	return body.IDToken, nil
}
