package credcache

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/keyring"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/policy"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// Session is the content of a session token. The token is encrypted and self-contained, so it takes
// no space in the metadata. It becomes invalid when the identity behind it is removed.
type Session struct {
	AccessKey string `json:"k"`
	Secret    string `json:"s"`
	// Of is the unique ID of the role, user or account root whose rights the session has.
	Of      string `json:"o"`
	Account string `json:"a"`
	Name    string `json:"n,omitempty"` // the name of a role session
	// Base is the access key that created the session, if the session has that key's rights. The
	// session ends when that key is removed or its secret changes.
	Base     string            `json:"b,omitempty"`
	BaseHash []byte            `json:"h,omitempty"` // HashSecret of the secret of Base
	Policies []string          `json:"p,omitempty"` // session policies, which restrict its rights
	Tags     map[string]string `json:"t,omitempty"`
	// Transitive holds the keys of the Tags that pass to the next session of a role chain.
	Transitive []string `json:"x,omitempty"`
	// Said holds the claims of the web identity token, or the source identity, by condition key.
	Said    map[string][]string `json:"v,omitempty"`
	Began   uint64              `json:"i"` // the Raft index at which the session was authorized
	Issued  int64               `json:"w"` // in seconds since 1970
	Expires int64               `json:"e"` // in seconds since 1970
	// SingleSignOn marks a session that the web console has started for a person, who never receives
	// its secret.
	SingleSignOn bool `json:"c,omitempty"`
	// SignIn is set for a session that began with a password. The session ends when it is no longer
	// the user's SignInProof.
	SignIn []byte `json:"l,omitempty"`
}

// TokenMax is the maximum length of a session token in bytes. Browsers and proxies drop longer
// values.
const TokenMax = 4096

// The key ring purposes of the two kinds of token. Session tokens appear in presigned URLs, so they
// must never work as bearer tokens, which need no signature.
const (
	sessionPurpose = "session token"
	bearerPurpose  = "bearer token"
)

// Token encrypts the session into a session token. It returns errs.EntityTooLarge if the session's
// policies and tags make the token longer than TokenMax.
func (s *Session) Token(ctx context.Context, ring *keyring.Ring) (string, error) {
	return s.seal(ctx, ring, sessionPurpose)
}

func (s *Session) seal(ctx context.Context, ring *keyring.Ring, purpose string) (string, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return "", errs.Wrap("callers.Token", err)
	}
	sealed, err := ring.Seal(ctx, purpose, text)
	if err != nil {
		return "", errs.Wrap("callers.Token", err)
	}
	token := base64.RawURLEncoding.EncodeToString(sealed)
	if len(token) > TokenMax {
		return "", errs.E("callers.Token", errs.EntityTooLarge, "the session token has %d bytes; at most %d are allowed", len(token), TokenMax)
	}
	return token, nil
}

// HashSecret returns the value of Session.BaseHash for the secret of the session's base key.
func HashSecret(secret string) []byte {
	h := sha256.Sum256([]byte("minikv session of " + secret))
	return h[:16]
}

// SignInProof returns a value that changes when a user's password does, or when the user leaves the
// LDAP directory. It returns nil for an identity that cannot sign in.
func SignInProof(user *metapb.IdentityRow) []byte {
	if secret := cmp.Or(user.GetLogin().GetHash(), user.GetLdap().GetSessionNonce()); secret != "" {
		return HashSecret(secret)
	}
	return nil
}

// findSession returns the caller with a session token, or nil if the token is not valid. An expired
// token is an error. A bearer token comes without an access key.
func (c *Callers) findSession(ctx context.Context, purpose, accessKey, token string) (*Found, error) {
	if len(token) > TokenMax {
		return nil, nil
	}
	h := sha256.Sum256([]byte(token))
	signed := purpose == sessionPurpose
	name := purpose + string(h[:]) // a raw hash does not collide with the access keys in the cache
	c.mu.Lock()
	k := c.cache[name]
	c.mu.Unlock()
	if k != nil && signed && k.account.AccessKey != accessKey {
		return nil, nil
	}
	if c.usable(k) && (k.baseUnchanged == nil || k.baseUnchanged()) {
		return c.newFound(k, k.rights.Load(), false), nil
	}
	s := c.store.Load()
	sealed, err := base64.RawURLEncoding.DecodeString(token)
	if s == nil || err != nil {
		return nil, nil
	}
	text, err := s.ring.Open(object.WithCaller(ctx, nil), purpose, sealed)
	if errs.Is(err, errs.Corrupt) || errs.Is(err, errs.Unsupported) {
		return nil, nil
	}
	if err != nil {
		return nil, errs.Wrap("callers.Session", err)
	}
	x := new(Session)
	if json.Unmarshal(text, x) != nil || (signed && x.AccessKey != accessKey) {
		return nil, nil
	}
	if c.now().Unix() >= x.Expires {
		return nil, sigv4.ErrExpiredToken()
	}
	if k, err = c.loadSession(ctx, s, x); err != nil || k == nil {
		return nil, err
	}
	k.token, k.session = token, x
	k.cacheKey = name
	c.addToCache(k)
	return c.newFound(k, k.rights.Load(), true), nil
}

// loadSession reads the rights of a session from the metadata. It returns nil if the session was
// revoked, or its identity or base key is no longer valid.
func (c *Callers) loadSession(ctx context.Context, s *store, x *Session) (*cacheEntry, error) {
	ctx = object.WithCaller(ctx, nil)
	q := &metapb.CallerQuery{Id: x.Of}
	_, settings := c.settings.Secret(x.Base)
	if x.Base != "" && !settings {
		q = &metapb.CallerQuery{AccessKey: x.Base}
	}
	a, err := s.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Caller{Caller: q}})
	if err != nil {
		return nil, errs.Wrap("callers.Session", err)
	}
	row := a.GetCaller()
	k := &cacheEntry{secret: x.Secret, size: proto.Size(row), secretIndex: x.Began, expires: time.Unix(x.Expires, 0),
		reload: func(ctx context.Context) (*cacheEntry, error) { return c.loadSession(ctx, s, x) }}
	switch {
	case settings:
		// A configured key can change without any change to the metadata, so each use of the session must
		// check it.
		k.baseUnchanged = func() bool {
			secret, ok := c.settings.Secret(x.Base)
			of := c.settings.ByKey(x.Base)
			return ok && of != nil && of.CanonicalID == x.Of && string(HashSecret(secret)) == string(x.BaseHash)
		}
		if !k.baseUnchanged() {
			return nil, nil
		}
		row.Key = nil
	case x.Base != "":
		base, err := c.load(ctx, s, x.Base)
		if err != nil || base == nil || string(HashSecret(base.secret)) != string(x.BaseHash) {
			return nil, err
		}
		if !base.expires.IsZero() && base.expires.Before(k.expires) { // the base key got an earlier expiry after the session began
			k.expires = base.expires
		}
	}
	key := row.Key
	if key == nil {
		key = &metapb.AccessKeyRow{Owner: x.Of, Account: x.Account}
		row.Key = key
	}
	k.configured = c.settings.Configured(key.Account)
	account := c.accountOf(key, row.Account)
	if account == nil || max(row.Caller.GetSessionsFrom(), row.Account.GetSessionsFrom()) > x.Began {
		return nil, nil
	}
	var rights *iam.Rights
	if row.Caller.GetKind() == object.KindRole {
		rights = c.roleRights(row, account, x, a.Index)
	} else if x.Base != "" || x.provesSignIn(row.Caller) {
		// A session that is not a role's needs a base key or a password, so that the ability to
		// encrypt tokens is not enough to become root.
		rights = c.rightsOf(row, account, a.Index)
	}
	if rights == nil {
		return nil, nil
	}
	if err := c.useLoginAsName(ctx, s, row.Caller, rights); err != nil {
		return nil, err
	}
	rights.Session, rights.Issued = true, time.Unix(x.Issued, 0)
	if rights.Role == "" && (x.Base != "" || len(x.Policies) > 0) {
		delete(rights.Said, iam.SelfServiceKey)
	}
	if len(x.Policies) > 0 { // an Allow in any one session policy is enough
		all := make([]*policy.Policy, len(x.Policies))
		for i, p := range x.Policies {
			all[i] = c.policies.parse(p)
		}
		rights.Limits = append(rights.Limits, policy.Together(all...))
		account.Root = false
	}
	k.account = *account
	k.account.AccessKey = x.AccessKey
	k.rights.Store(rights)
	k.rightsIndex.Store(a.Index)
	return k, nil
}

// provesSignIn reports whether the session carries the user's current SignInProof.
func (s *Session) provesSignIn(user *metapb.IdentityRow) bool {
	return len(s.SignIn) > 0 && bytes.Equal(s.SignIn, SignInProof(user))
}

// roleRights builds the rights of a role session. It returns nil if the role is disabled.
func (c *Callers) roleRights(row *metapb.CallerAnswer, account *iam.Account, x *Session, index uint64) *iam.Rights {
	role := row.Caller
	if role.Disabled {
		return nil
	}
	r := &iam.Rights{
		CallerRules: object.NewCallerRules(role.Id, account.CanonicalID, index),
		ARN:         "arn:aws:sts::" + account.AccountID + ":assumed-role/" + role.Name + "/" + x.Name,
		Role:        iam.ARN(account.AccountID, "role", role.Path, role.Name),
		UserID:      role.Id + ":" + x.Name,
		Tags:        tagsOf(role),
		Said:        x.Said,
	}
	r.Policies = c.policiesOf(row)
	for k, v := range x.Tags {
		if r.Tags == nil {
			r.Tags = make(map[string]string)
		}
		maps.DeleteFunc(r.Tags, func(key, _ string) bool { return SameTagKey(key, k) })
		r.Tags[k] = v
	}
	r.TransitiveTags = maps.Clone(x.Tags)
	maps.DeleteFunc(r.TransitiveTags, func(key, _ string) bool { return !slices.Contains(x.Transitive, key) })
	return r
}
