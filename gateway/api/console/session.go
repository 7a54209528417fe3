package console

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"minikv/gateway/auth/credcache"
	"minikv/sigv4"
)

// The proof is a random value that the console's page keeps in local storage and sends in a header.
// A session cookie is valid only together with its proof.
const (
	proofHeader              = "X-Minikv-Proof"
	proofLenMin, proofLenMax = 43, 256 // 43 characters hold 256 bits
)

var base64URL = base64.RawURLEncoding.Strict()

// A binding is the SHA-256 hash of a proof, which ties a session to the page's origin. It may
// appear in URLs, because the proof cannot be derived from it.
type binding [sha256.Size]byte

func bindingOf(proof string) (b binding, ok bool) {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	if len(proof) < proofLenMin || len(proof) > proofLenMax || strings.Trim(proof, alphabet) != "" {
		return b, false
	}
	return sha256.Sum256([]byte(proof)), true
}

func parseBinding(text string) (b binding, ok bool) {
	raw, err := base64URL.DecodeString(text)
	if err != nil || len(raw) != len(b) {
		return b, false
	}
	return binding(raw), true
}

func (b binding) String() string { return base64URL.EncodeToString(b[:]) }

// cookieName returns the name of the session cookie. It differs for each origin, because the proof
// does, so stores on different ports of one host do not overwrite each other's cookies.
func (b binding) cookieName() string { return "minikv-" + hex.EncodeToString(b[:6]) }

// session is the content of the session cookie. The cookie is signed with the secret of the
// session's access key. The session therefore ends when that secret changes, and root can sign in
// while the metadata is unavailable.
//
// The signature also covers the binding, which the cookie does not contain. A server on another
// port that receives the cookie can thus neither use it nor test guesses of the secret against it.
type session struct {
	ID        string `json:"i"`
	AccessKey string `json:"k"`
	Token     string `json:"t,omitempty"` // the session token of temporary credentials
	Expires   int64  `json:"e"`           // Unix time in milliseconds
}

// user is a verified session together with its credentials.
type user struct {
	session
	found   *credcache.Found
	binding binding
	dev     bool // acts as root without a cookie, because Config.Dev is set
}

// sign returns an HMAC of text that is valid only for this session and purpose.
func (u *user) sign(purpose, text string) string {
	mac := hmac.New(sha256.New, []byte(u.found.Secret))
	mac.Write([]byte(strings.Join([]string{"minikv console " + purpose, u.binding.String(), u.ID, text}, "\n")))
	return base64URL.EncodeToString(mac.Sum(nil))
}

func (u *user) verifySignature(purpose, text, signature string) bool {
	return u.found != nil && hmac.Equal([]byte(u.sign(purpose, text)), []byte(signature))
}

// cookieMax is the size of the largest cookie that browsers keep, in bytes.
const cookieMax = 4096

// startSession sets the session cookie for u. If path is empty, the browser applies the cookie to
// the directory of the URL that it requested, which also works behind a proxy.
func (c *call) startSession(u *user, path string, secure bool) error {
	u.ID = rand.Text()
	content, err := json.Marshal(u.session)
	if err != nil {
		return err
	}
	text := base64URL.EncodeToString(content)
	cookie := &http.Cookie{
		Name: u.binding.cookieName(), Value: text + "." + u.sign("session", text), Path: path,
		MaxAge: int(time.Until(time.UnixMilli(u.Expires)).Seconds()) + 1, HttpOnly: true, Secure: secure, SameSite: http.SameSiteStrictMode,
	}
	if size := len(cookie.Name) + len(cookie.Value); size > cookieMax {
		return badRequest("The session needs a cookie of %d bytes; browsers keep at most %d.", size, cookieMax)
	}
	http.SetCookie(c, cookie)
	c.Found, c.Account = u.found, u.found.Account
	return nil
}

// parseCookie splits the value of a session cookie. It verifies nothing.
func parseCookie(value string) (s session, text, signature string, ok bool) {
	text, signature, _ = strings.Cut(value, ".")
	content, err := base64URL.DecodeString(text)
	ok = err == nil && len(value) <= cookieMax && json.Unmarshal(content, &s) == nil && s.AccessKey != ""
	return s, text, signature, ok
}

// authenticate returns the user of the request's session, or errNotSignedIn.
func (c *call) authenticate(ctx context.Context) (*user, error) {
	u, err := c.verifyCookie(ctx)
	if err == nil && c.s.pipeline.Admit(&c.Request, u.found) != nil {
		return nil, errNotSignedIn
	}
	if err != errNotSignedIn || !c.s.cfg.Dev {
		return u, err
	}
	u = &user{binding: c.binding, dev: true}
	u.AccessKey, u.Expires = c.s.cfg.Root().AccessKey, time.Now().Add(c.s.cfg.SessionDuration).UnixMilli()
	u.found, err = c.s.cfg.Callers.Find(ctx, u.AccessKey)
	return u, err
}

func (c *call) verifyCookie(ctx context.Context) (*user, error) {
	cookie, err := c.HTTP.Cookie(c.binding.cookieName())
	if err != nil {
		return nil, errNotSignedIn
	}
	s, text, signature, ok := parseCookie(cookie.Value)
	if !ok || time.Now().UnixMilli() >= s.Expires {
		return nil, errNotSignedIn
	}
	u := &user{session: s, binding: c.binding}
	opened := c.s.backend.Load() != nil
	u.found, err = c.s.cfg.Callers.Current(ctx, s.AccessKey, s.Token)
	switch {
	case errors.As(err, new(*sigv4.Error)): // the temporary credentials have expired
		return nil, errNotSignedIn
	case err != nil:
		return nil, err
	// The store is still opening, and the key may be in the metadata that cannot be read yet.
	case u.found == nil && !opened:
		return nil, errStarting
	case !u.verifySignature("session", text, signature):
		return nil, errNotSignedIn
	}
	return u, nil
}

// lookupWait limits how long currentUser waits for the metadata.
const lookupWait = 5 * time.Second

// currentUser returns the user of the request's session, or nil if there is none or the metadata
// does not respond in time.
func (c *call) currentUser() *user {
	ctx, cancel := context.WithTimeout(c.HTTP.Context(), lookupWait)
	defer cancel()
	u, _ := c.authenticate(ctx)
	return u
}
