package callers

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/iam"
	"minikv/gateway/iam/policy"
	"minikv/gateway/keyring"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// Session is what a session token says. It is sealed and not stored: a token costs the metadata
// nothing, and ends with whom it speaks for.
type Session struct {
	AccessKey string `json:"k"`
	Secret    string `json:"s"`
	// Of is the id of the role, user or account whose rights it has, in the account.
	Of      string `json:"o"`
	Account string `json:"a"`
	Name    string `json:"n,omitempty"` // of a role's session
	// Base is the key that the session was made with, if it has that key's rights: it ends with it.
	Base     string            `json:"b,omitempty"`
	BaseHash []byte            `json:"h,omitempty"` // of its secret
	Policies []string          `json:"p,omitempty"` // that limit it
	Tags     map[string]string `json:"t,omitempty"`
	// Said is what the issuer of a web identity said of who has it, by condition key.
	Said    map[string][]string `json:"v,omitempty"`
	Began   uint64              `json:"i"` // index of the state that allowed it
	Issued  int64               `json:"w"` // in seconds since 1970
	Expires int64               `json:"e"` // in seconds since 1970
	// SingleSignOn marks a session that the web console has begun for a person, who never gets its
	// secret.
	SingleSignOn bool `json:"c,omitempty"`
}

// TokenMax is how long a token may be: browsers and proxies drop longer ones.
const TokenMax = 4096

const sessionPurpose = "session token"

// Token seals the session. errs.EntityTooLarge: its policies and tags are too long.
func (s *Session) Token(ctx context.Context, ring *keyring.Ring) (string, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return "", errs.Wrap("callers.Token", err)
	}
	sealed, err := ring.Seal(ctx, sessionPurpose, text)
	if err != nil {
		return "", errs.Wrap("callers.Token", err)
	}
	token := base64.RawURLEncoding.EncodeToString(sealed)
	if len(token) > TokenMax {
		return "", errs.E("callers.Token", errs.EntityTooLarge, "the session token has %d bytes; at most %d are allowed", len(token), TokenMax)
	}
	return token, nil
}

// HashSecret is what a session keeps of its base's secret.
func HashSecret(secret string) []byte {
	h := sha256.Sum256([]byte("minikv session of " + secret))
	return h[:16]
}

// findSession finds who holds a session token. nil: nobody.
func (c *Callers) findSession(ctx context.Context, accessKey, token string) (*Found, error) {
	if len(token) > TokenMax {
		return nil, nil
	}
	h := sha256.Sum256([]byte(token))
	name := string(h[:]) // no access key is so
	c.mu.Lock()
	k := c.cache[name]
	c.mu.Unlock()
	if k != nil && k.account.AccessKey != accessKey {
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
	text, err := s.ring.Open(object.WithCaller(ctx, nil), sessionPurpose, sealed)
	if errs.Is(err, errs.Corrupt) || errs.Is(err, errs.Unsupported) {
		return nil, nil
	}
	if err != nil {
		return nil, errs.Wrap("callers.Session", err)
	}
	x := new(Session)
	if json.Unmarshal(text, x) != nil || x.AccessKey != accessKey {
		return nil, nil
	}
	if c.now().Unix() >= x.Expires {
		return nil, sigv4.ErrExpiredToken()
	}
	if k, err = c.loadSession(ctx, s, x); err != nil || k == nil {
		return nil, err
	}
	k.token, k.cacheKey, k.session = token, name, x
	c.addToCache(k)
	return c.newFound(k, k.rights.Load(), true), nil
}

// loadSession reads what a session may do. nil: it has ended.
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
		k.baseUnchanged = func() bool { // a key of the settings changes without the metadata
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
		if !base.expires.IsZero() && base.expires.Before(k.expires) { // the key got an end since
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
	if account == nil || row.Caller.GetSessionsFrom() > x.Began {
		return nil, nil
	}
	var rights *iam.Rights
	if row.Caller.GetKind() == object.KindRole {
		rights = c.roleRights(row, account, x, a.Index)
	} else if x.Base != "" { // so that who can seal tokens does not become root by that
		rights = c.rightsOf(row, account, a.Index)
	}
	if rights == nil {
		return nil, nil
	}
	rights.Session, rights.Issued = true, time.Unix(x.Issued, 0)
	if len(x.Policies) > 0 { // what one of them allows, the session may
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

// roleRights is what a session of a role may do.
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
	return r
}
