package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"minikv/gateway/auth/signinlimit"
	"minikv/gateway/identity"
	"minikv/gateway/ratelimit"
	"minikv/internal/buildinfo"
)

// sessionInfo is the response to GET /session, which the console's page reads when it starts.
type sessionInfo struct {
	User             *userInfo `json:"user"`
	KeySignIn        bool      `json:"key_sign_in"`
	KeySignInRefusal string    `json:"key_sign_in_refusal"`
	Plaintext        bool      `json:"plaintext"`
	LDAP             bool      `json:"ldap"`
	Iceberg          bool      `json:"iceberg"`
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
	RootAccount bool      `json:"root_account"`      // the user is in the account of the store's root
	SignIn      string    `json:"sign_in,omitempty"` // password or ldap, if the session began with one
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
		info.Kind = "role"
		info.Name = rights.ARN[strings.LastIndexByte(rights.ARN, '/')+1:]
		info.AccessKey = ""
	case rights.FromLDAP():
		info.Kind, info.Name = "user", rights.Said["ldap:username"][0]
	default:
		info.Kind, info.Name = "user", rights.Name
	}
	if s := u.found.Session(); s != nil && s.SignIn != nil {
		info.SignIn, info.AccessKey = "password", ""
		if rights.FromLDAP() {
			info.SignIn = "ldap"
		}
	}
	return info
}

// sendSession responds with a sessionInfo. u is nil if no user is signed in.
func (c *call) sendSession(u *user) error {
	cfg, page := &c.s.cfg, c.pageURL()
	info := sessionInfo{
		KeySignInRefusal: c.keySignInRefusal(), Plaintext: c.isPlaintext(), Region: cfg.Region, LDAP: cfg.LDAP, Iceberg: cfg.Iceberg,
		S3URL: cmp.Or(cfg.S3URL, c.s.portURL(cfg.S3, page.Host)), RESTURL: c.restURL(page),
	}
	info.KeySignIn = info.KeySignInRefusal == ""
	info.Version, _ = buildinfo.Get()
	if cfg.OIDC.Issuer != "" {
		info.OIDC = &oidcInfo{cfg.OIDC.Label}
	}
	if u != nil {
		info.User = u.info()
		info.User.RootAccount = u.found.Account.CanonicalID == cfg.Root().CanonicalID
	}
	return c.sendJSON(http.StatusOK, info)
}

// keySignInRefusal returns the reason why sign-in with an access key or a password is not allowed
// for this request, or "" if it is allowed.
func (c *call) keySignInRefusal() string {
	if err := c.checkOwnOrigin(); err != nil {
		return failureOf(err).Message
	}
	if c.s.cfg.Plaintext || !c.isPlaintext() {
		return ""
	}
	return "This connection would send the password or secret key without TLS. " +
		"Set tls-cert and tls-key, use a proxy with HTTPS, or open the console at localhost. On a trusted network, set console.plaintext."
}

// getSession responds even if the session cannot be verified, for example without a quorum. The
// page then shows the sign-in form, which root can still use.
func (c *call) getSession() error {
	c.Quiet = true
	return c.sendSession(c.currentUser())
}

// signInForm is the body of POST /session. It has either an access key or a user name.
type signInForm struct {
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`

	// Without LDAP, User and Password may also be an access key and its secret, because that is what
	// root and the users of `mc admin user add` know as their name and password.
	User        string `json:"user"`
	Password    string `json:"password"`
	LDAP        bool   `json:"ldap"`
	NewPassword string `json:"new_password"`
}

func (c *call) signIn() error {
	c.Operation = "console-sign-in"
	if refusal := c.keySignInRefusal(); refusal != "" {
		return fail(http.StatusForbidden, "AccessDenied", "%s", refusal)
	}
	var form signInForm
	if err := c.readJSON(&form, shortBodyMax); err != nil {
		return err
	}
	byKey := form.AccessKey != "" && form.SecretKey != "" && form == signInForm{AccessKey: form.AccessKey, SecretKey: form.SecretKey}
	byName := form.User != "" && form.Password != "" && form.AccessKey+form.SecretKey == ""
	if !byKey && !byName {
		return badRequest("Enter a user name and its password, or an access key and its secret key.")
	}
	attempt, err := c.beginAttempt()
	if err != nil {
		return err
	}
	defer attempt.End()
	u, err := c.checkCredentials(&form)
	// Wrong credentials and abandoned attempts count towards the limit. Other failures do not.
	counts := err != nil && (failureOf(err).status == http.StatusUnauthorized || c.HTTP.Context().Err() != nil)
	if !counts {
		attempt.Excuse()
	}
	if err != nil {
		return err
	}
	if err := c.startSession(u, "", c.pageURL().Scheme == "https"); err != nil {
		return err
	}
	return c.sendSession(u)
}

func invalidCredentials(message string) error {
	return fail(http.StatusUnauthorized, "InvalidCredentials", "%s", message)
}

// checkCredentials returns the user that a sign-in form authenticates. Unless the form asks for
// LDAP, its secret never reaches the directory.
func (c *call) checkCredentials(form *signInForm) (*user, error) {
	ctx := c.HTTP.Context()
	if form.LDAP || form.NewPassword != "" {
		return c.checkPassword(ctx, form)
	}
	opened := c.s.backend.Load() != nil
	found, err := c.s.cfg.Callers.Current(ctx, cmp.Or(form.AccessKey, form.User), "")
	switch {
	case err != nil:
		return nil, err
	case found == nil && !opened:
		return nil, errStarting
	case found.Holds(cmp.Or(form.SecretKey, form.Password)):
		if err := c.s.pipeline.Admit(&c.Request, found); err != nil {
			return nil, err
		}
		expires := time.Now().Add(c.s.cfg.SessionDuration).UnixMilli()
		return &user{found: found, binding: c.binding, session: session{AccessKey: found.AccessKey, Expires: expires}}, nil
	case form.User == "":
		return nil, invalidCredentials("The access key or the secret key is wrong, or the key is disabled or has expired.")
	}
	u, err := c.checkPassword(ctx, form)
	// A secret key was wrong. That must count as a failure, also if no password could be checked.
	if err != nil && found != nil && failureOf(err).status >= http.StatusTooManyRequests {
		err = invalidCredentials(identity.WrongPasswordMessage)
	}
	return u, err
}

func (c *call) checkPassword(ctx context.Context, form *signInForm) (*user, error) {
	backend := c.s.backend.Load()
	if backend == nil {
		return nil, errStarting
	}
	credentials, err := backend.Identities.SignIn(ctx, c.IdentityAsk(c.ConditionKey, nil), identity.SignIn{
		Name: form.User, Password: form.Password, LDAP: form.LDAP, NewPassword: form.NewPassword, Duration: c.s.cfg.SessionDuration,
	})
	if e, ok := errors.AsType[*identity.Error](err); ok && e.Code == identity.WrongPassword {
		return nil, invalidCredentials(e.Message)
	}
	if err != nil {
		return nil, err
	}
	return c.userWith(credentials)
}

// userWith returns the user who has the given temporary credentials.
func (c *call) userWith(credentials *identity.Credentials) (u *user, err error) {
	ctx, cfg := c.HTTP.Context(), &c.s.cfg
	u = &user{binding: c.binding, session: session{
		AccessKey: credentials.AccessKeyId, Token: credentials.SessionToken,
		Expires: min(int64(credentials.Expiration), time.Now().Add(cfg.SessionDuration).UnixMilli()),
	}}
	if u.found, err = cfg.Callers.Current(ctx, u.AccessKey, u.Token); err == nil && u.found == nil {
		err = fail(http.StatusForbidden, "AccessDenied", "The user, role or account is disabled.")
	}
	return u, err
}

// beginAttempt returns an error if the client's address has had too many failed sign-ins.
// Otherwise the caller must end the attempt.
func (c *call) beginAttempt() (*signinlimit.Attempt, error) {
	address := c.client().Address()
	attempt, wait, err := c.s.failures.Begin(c.HTTP.Context(), signinlimit.Address(address))
	if wait > 0 {
		seconds := ratelimit.RetryAfter(wait)
		c.Header().Set("Retry-After", seconds)
		return nil, fail(http.StatusTooManyRequests, "TooManyFailures", "Too many sign-ins from %s have failed. Try again in %s seconds.", address, seconds)
	}
	return attempt, err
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
