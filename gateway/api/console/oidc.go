package console

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"time"

	"minikv/gateway/auth/oidc"
	"minikv/gateway/identity"
)

const (
	callbackPath = "oidc/callback"
	loginTimeout = 10 * time.Minute // how long a user may take to sign in at the provider
	returnToMax  = 2 << 10          // in bytes; leaves room for the cookie's other fields
	messageMax   = 1 << 10          // maximum length in bytes of an error message in a URL
)

// pendingLogin is the content of the cookie that holds a sign-in's state while the user is at the
// provider. It is not signed, because a client that changes it breaks only its own sign-in.
type pendingLogin struct {
	oidc.Login
	Binding  string
	ReturnTo string
}

// loginCookie returns the cookie for a pendingLogin. Its name includes the OAuth state, so that
// several tabs can sign in at the same time. SameSite is Lax because the browser returns from
// another site.
func loginCookie(state string) *http.Cookie {
	return &http.Cookie{Name: "minikv-oidc-" + state, HttpOnly: true, SameSite: http.SameSiteLaxMode}
}

func (c *call) oidcBackend() (*Backend, error) {
	if c.s.cfg.OIDC.Issuer == "" {
		return nil, fail(http.StatusNotFound, "NotFound", "Single sign-on is not configured. Set console.oidc.issuer and console.oidc.client-id.")
	}
	if backend := c.s.backend.Load(); backend != nil {
		return backend, nil
	}
	return nil, errStarting
}

func (c *call) startOIDC() error {
	backend, err := c.oidcBackend()
	if err != nil {
		return err
	}
	if err := c.checkOwnOrigin(); err != nil {
		return err
	}
	var q struct {
		ReturnTo string `json:"return_to"`
	}
	if err := c.readJSON(&q, shortBodyMax); err != nil {
		return err
	}
	page := c.pageURL()
	if public := c.s.cfg.URL; public != nil {
		if httpURL(c.HTTP.Header.Get("Origin")) != nil && originOf(page) != originOf(public) {
			return badRequest("Single sign-on works only at the address in console.url. Open %s instead.", public)
		}
		page = public
	}
	login, location, err := backend.OIDC.Begin(c.HTTP.Context(), page.String()+callbackPath, c.s.cfg.OIDC.Scopes)
	if err != nil {
		return providerFailure(err)
	}
	cookie := loginCookie(login.State)
	cookie.Value = base64URL.EncodeToString(marshal(pendingLogin{login, c.binding.String(), pageRoute(q.ReturnTo)}))
	cookie.MaxAge, cookie.Secure = int(loginTimeout.Seconds()), page.Scheme == "https"
	http.SetCookie(c, cookie)
	return c.sendJSON(http.StatusOK, map[string]string{"url": location})
}

// pageRoute returns fragment if it is a valid route of the console's page that fits into the
// cookie. Otherwise it returns the route of the start page.
func pageRoute(fragment string) string {
	unescaped := strings.ContainsFunc(fragment, func(r rune) bool { return r <= ' ' || r > '~' })
	if !strings.HasPrefix(fragment, "#/") || len(fragment) > returnToMax || unescaped {
		return "#/"
	}
	return fragment
}

func providerFailure(err error) error {
	return fail(http.StatusBadGateway, "IDPCommunicationError", "Single sign-on failed: %v.", err)
}

// finishOIDC handles the provider's callback and redirects the browser to the console's page. It
// passes any error in the URL fragment, for the page to display.
func (c *call) finishOIDC() error {
	c.Operation = "console-sign-in"
	fragment, err := c.completeLogin()
	if err != nil {
		f := failureOf(err)
		c.Code, c.Cause = f.Code, err
		message := strings.ToValidUTF8(f.Message[:min(len(f.Message), messageMax)], "")
		fragment = "#/sign-in?error=" + strings.ReplaceAll(url.QueryEscape(message), "+", "%20")
	}
	c.Header().Set("Location", "../"+fragment)
	c.Header().Set("Referrer-Policy", "no-referrer") // this request's URL contains the authorization code
	c.WriteHeader(http.StatusSeeOther)
	return nil
}

func (c *call) completeLogin() (returnTo string, err error) {
	backend, err := c.oidcBackend()
	if err != nil {
		return "", err
	}
	cfg, query := &c.s.cfg, c.HTTP.URL.Query()
	login, page, ok := c.takeLogin(query.Get("state"))
	switch issuer := query.Get("iss"); { // RFC 9207
	case !ok:
		return "", badRequest("Single sign-on failed: the state matches no sign-in that this browser began in the last %.0f minutes. Try again.", loginTimeout.Minutes())
	case issuer != "" && issuer != cfg.OIDC.Issuer:
		return "", badRequest("Single sign-on failed: the response comes from the issuer %q instead of %q.", issuer, cfg.OIDC.Issuer)
	case query.Has("error"):
		reason := strings.TrimSpace(query.Get("error") + " " + query.Get("error_description"))
		return "", fail(http.StatusForbidden, "AccessDenied", "The provider refused the sign-in: %s", reason)
	}
	// Limit failures, so that made-up authorization codes cannot flood the provider with requests.
	attempt, err := c.beginAttempt()
	if err != nil {
		return "", err
	}
	defer attempt.End()
	claims, err := backend.OIDC.Finish(c.HTTP.Context(), login.Login, query.Get("code"))
	if err != nil {
		return "", providerFailure(err)
	}
	attempt.Excuse()
	u, err := c.assumeRole(backend.Identities, claims)
	if err != nil {
		return "", err
	}
	// Give the cookie the path that a browser would choose by default for a response from /session, as
	// after a sign-in with an access key.
	path := page.EscapedPath()
	if path != "/" {
		path = strings.TrimSuffix(path, "/")
	}
	return pageRoute(login.ReturnTo), c.startSession(u, path, page.Scheme == "https")
}

// assumeRole returns a user with the temporary credentials of the first role that trusts a token.
func (c *call) assumeRole(identities *identity.Directory, claims *oidc.Claims) (*user, error) {
	ctx, cfg := c.HTTP.Context(), &c.s.cfg
	credentials, err := identities.AssumeFirstRole(ctx, c.IdentityAsk(c.ConditionKey, nil), identity.WebSignIn{
		Claims: claims, Account: cfg.Root().AccountID, Roles: cfg.OIDC.Roles, Duration: cfg.SessionDuration,
	})
	if err != nil {
		return nil, err
	}
	return c.userWith(credentials)
}

// takeLogin reads and deletes the cookie of the pending sign-in with the given OAuth state, and
// sets c.binding from it. It also returns the URL of the page that began the sign-in.
func (c *call) takeLogin(state string) (login pendingLogin, page *url.URL, ok bool) {
	removed := loginCookie(state)
	cookie, err := c.HTTP.Cookie(removed.Name)
	if err != nil {
		return login, nil, false
	}
	removed.MaxAge = -1
	http.SetCookie(c, removed)
	content, err := base64URL.DecodeString(cookie.Value)
	if err != nil || json.Unmarshal(content, &login) != nil || login.State != state {
		return login, nil, false
	}
	c.binding, ok = parseBinding(login.Binding)
	page = httpURL(strings.TrimSuffix(login.RedirectURI, callbackPath))
	return login, page, ok && page != nil
}
