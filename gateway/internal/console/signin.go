package console

import (
	"cmp"
	"net/http"
	"strings"
	"time"

	"minikv/internal/buildinfo"
)

// sessionInfo is the response to GET /session, which the console's page reads when it starts.
type sessionInfo struct {
	User             *userInfo `json:"user"`
	KeySignIn        bool      `json:"key_sign_in"`
	KeySignInRefusal string    `json:"key_sign_in_refusal"`
	Plaintext        bool      `json:"plaintext"`
	OIDC             *oidcInfo `json:"oidc"`
	S3URL            string    `json:"s3_url"`
	RESTURL          string    `json:"rest_url"`
	Region           string    `json:"region"`
	Version          string    `json:"version"`
}

type oidcInfo struct {
	Label string `json:"label"`
}

type userInfo struct {
	Name        string    `json:"name"`
	ARN         string    `json:"arn"`
	Account     string    `json:"account"`
	Kind        string    `json:"kind"`
	Root        bool      `json:"root"`         // the user is the store's root
	AccountRoot bool      `json:"account_root"` // the user is the root of its account
	AccessKey   string    `json:"access_key,omitempty"`
	Expires     time.Time `json:"expires"`
}

func (u *user) info() *userInfo {
	account := u.found.Account
	rights := account.Rights()
	info := &userInfo{
		Name: cmp.Or(account.DisplayName, u.AccessKey), ARN: account.ARN(), Account: account.AccountID, Kind: "root",
		Root: account.Operator(), AccountRoot: rights == nil || rights.Root, AccessKey: u.AccessKey,
		Expires: time.UnixMilli(u.Expires).UTC(),
	}
	switch {
	case u.dev:
		info.Kind = "dev"
	case info.AccountRoot:
	case rights.Role != "":
		info.Kind, info.Name, info.AccessKey = "role", rights.ARN[strings.LastIndexByte(rights.ARN, '/')+1:], ""
	default:
		info.Kind, info.Name = "user", rights.Name
	}
	return info
}

// sendSession responds with a sessionInfo. u is nil if no user is signed in.
func (c *call) sendSession(u *user) error {
	cfg, page := &c.s.cfg, c.pageURL()
	info := sessionInfo{
		KeySignInRefusal: c.keySignInRefusal(), Plaintext: c.isPlaintext(), Region: cfg.Region,
		S3URL: cmp.Or(cfg.S3URL, c.s.portURL(cfg.S3, page.Host)), RESTURL: c.restURL(page),
	}
	info.KeySignIn = info.KeySignInRefusal == ""
	info.Version, _ = buildinfo.Get()
	if cfg.OIDC.Issuer != "" {
		info.OIDC = &oidcInfo{cfg.OIDC.Label}
	}
	if u != nil {
		info.User = u.info()
	}
	return c.sendJSON(http.StatusOK, info)
}

// keySignInRefusal returns the reason why sign-in with an access key is not allowed for this
// request, or "" if it is allowed.
func (c *call) keySignInRefusal() string {
	if err := c.checkOwnOrigin(); err != nil {
		return failureOf(err).Message
	}
	if c.s.cfg.Plaintext || !c.isPlaintext() {
		return ""
	}
	return "This connection would send the secret key without TLS. " +
		"Set tls-cert and tls-key, use a proxy with HTTPS, or open the console at localhost. On a trusted network, set console.plaintext."
}

// getSession responds even if the session cannot be verified, for example without a quorum. The
// page then shows the sign-in form, which root can still use.
func (c *call) getSession() error {
	c.Quiet = true
	return c.sendSession(c.currentUser())
}

func (c *call) signIn() error {
	c.Operation = "console-sign-in"
	if refusal := c.keySignInRefusal(); refusal != "" {
		return fail(http.StatusForbidden, "AccessDenied", "%s", refusal)
	}
	var form struct {
		AccessKey string `json:"access_key"`
		SecretKey string `json:"secret_key"`
	}
	if err := c.readJSON(&form, shortBodyMax); err != nil {
		return err
	}
	if form.AccessKey == "" || form.SecretKey == "" {
		return badRequest("Enter an access key and its secret key.")
	}
	release, err := c.reserveAttempt()
	if err != nil {
		return err
	}
	opened := c.s.backend.Load() != nil
	found, err := c.s.cfg.Callers.Current(c.HTTP.Context(), form.AccessKey, "")
	if err == nil && found == nil && !opened {
		err = errStarting
	}
	if err == nil && !found.Holds(form.SecretKey) {
		return fail(http.StatusUnauthorized, "InvalidCredentials", "The access key or the secret key is wrong, or the key is disabled or has expired.")
	}
	release()
	if err != nil {
		return err
	}
	u := &user{found: found, binding: c.binding}
	u.AccessKey, u.Expires = form.AccessKey, time.Now().Add(c.s.cfg.SessionDuration).UnixMilli()
	if err := c.startSession(u, "", c.pageURL().Scheme == "https"); err != nil {
		return err
	}
	return c.sendSession(u)
}

func (c *call) signOut() error {
	c.Operation = "console-sign-out"
	if u := c.currentUser(); u != nil { // identify the user in the audit log
		c.Account = u.found.Account
	}
	http.SetCookie(c, &http.Cookie{Name: c.binding.cookieName(), MaxAge: -1, HttpOnly: true, SameSite: http.SameSiteStrictMode})
	c.WriteHeader(http.StatusNoContent)
	return nil
}
