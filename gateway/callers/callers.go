// Package callers is the credential cache: it resolves an access key or session token to a caller
// and its permissions.
//
// Configured users are in memory. Others are in the metadata, and are kept here: a copy of what a
// caller may do is good as long as the coordinators, who are told of it with each question and each
// write, do not say that it is old (see object.Caller). Then it is read anew, and the request is
// decided by that. No refusal comes from a copy: an unknown key is looked for each time.
package callers

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// Bounds of the callers that are kept: how many, and the bytes of their rows, which take some times
// as much when their policies are parsed.
const (
	cacheEntriesMax = 10000
	cacheBytesMax   = 32 << 20
)

// ErrGone is what a request is told whose key was removed, disabled or given another
// secret while it ran.
var ErrGone = errs.E("callers", errs.AccessDenied, "the access key is no longer valid")

// Callers finds callers. Safe for concurrent use.
type Callers struct {
	settings *iam.Directory
	now      func() time.Time
	store    atomic.Pointer[store]

	mu       sync.Mutex
	cache    map[string]*cacheEntry // by access key
	bytes    int                    // that were kept since it was empty
	policies policyCache
}

type store struct {
	meta metadata.Store
	ring *keyring.Ring
}

// New finds configured users until Open.
func New(settings *iam.Directory) *Callers {
	return &Callers{settings: settings, now: time.Now, cache: make(map[string]*cacheEntry)}
}

// Open also finds those in the metadata from now on.
func (c *Callers) Open(meta metadata.Store, ring *keyring.Ring) { c.store.Store(&store{meta, ring}) }

// Found is who holds an access key, for one request.
type Found struct {
	AccessKey string
	Account   *iam.Account
	Secret    string
	caller    *caller // nil: of the settings
	key       sigv4.Key
	fresh     bool // the key was looked for just now
}

// Holds says whether the secret is that of the key. The work is the same whether the key exists or
// not.
func (f *Found) Holds(secret string) bool {
	want := ""
	if f != nil {
		want = f.Secret
	}
	a, b := sha256.Sum256([]byte(want)), sha256.Sum256([]byte(secret))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1 && want != ""
}

// Stored says that the metadata knows the caller, not the settings.
func (f *Found) Stored() bool { return f != nil && f.caller != nil }

// Session is what the caller's session token says, or nil for an access key. Do not modify it.
func (f *Found) Session() *Session {
	if !f.Stored() {
		return nil
	}
	return f.caller.entry.session
}

// Renew reads anew what the caller may do, for what is decided without the metadata: nothing else
// tells that the key was removed meanwhile. ErrGone: it was.
func (f *Found) Renew(ctx context.Context) error {
	if !f.Stored() {
		return nil
	}
	return f.caller.Renew(ctx, nil)
}

// Context is that of what the request does from now on.
func (f *Found) Context(ctx context.Context) context.Context {
	if f == nil || f.caller == nil {
		return ctx
	}
	return object.WithCaller(ctx, f.caller)
}

// Actor names the caller in the history of a bucket.
func (f *Found) Actor() string {
	user := ""
	switch x := f.Account.Rights(); {
	case x == nil || x.Root:
	case x.Role != "":
		user = path.Base(x.Role)
	case x.ARN != "":
		user = path.Base(x.ARN)
	}
	return object.Actor(f.AccessKey, user, f.Account.AccountID)
}

// Find looks for an access key. nil: nobody holds it.
func (c *Callers) Find(ctx context.Context, accessKey string) (*Found, error) {
	if secret, ok := c.settings.Secret(accessKey); ok {
		return &Found{AccessKey: accessKey, Account: c.settings.ByKey(accessKey), Secret: secret, fresh: true}, nil
	}
	c.mu.Lock()
	k := c.cache[accessKey]
	c.mu.Unlock()
	if c.usable(k) {
		return c.newFound(k, k.rights.Load(), false), nil
	}
	return c.loadAndCache(ctx, accessKey)
}

// Again looks for the key of a request whose signature was wrong, unless that was just done: its
// secret may be another by now. nil: it is still wrong.
func (c *Callers) Again(ctx context.Context, f *Found) (*Found, error) {
	if f == nil || f.fresh {
		return nil, nil
	}
	return c.loadAndCache(ctx, f.AccessKey)
}

func (c *Callers) loadAndCache(ctx context.Context, accessKey string) (*Found, error) {
	s := c.store.Load()
	if s == nil || accessKey == "" {
		return nil, nil
	}
	k, err := c.load(ctx, s, accessKey)
	if err != nil || k == nil {
		return nil, err
	}
	c.addToCache(k)
	return c.newFound(k, k.rights.Load(), true), nil
}

func (c *Callers) addToCache(k *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes += k.size; len(c.cache) >= cacheEntriesMax || c.bytes > cacheBytesMax {
		clear(c.cache)
		c.bytes = k.size
	}
	c.cache[k.cacheKey] = k
}

func (c *Callers) evict(k *cacheEntry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cache[k.cacheKey] == k {
		delete(c.cache, k.cacheKey)
	}
}

func (c *Callers) newFound(k *cacheEntry, r *iam.Rights, fresh bool) *Found {
	x := &struct { // one allocation for a request
		Found
		account iam.Account
		stored  iam.Stored
		caller  caller
	}{account: k.account}
	x.stored.Replace(r)
	x.account.Stored = &x.stored
	x.caller = caller{c, k, &x.account}
	x.Found = Found{AccessKey: k.account.AccessKey, Account: &x.account, Secret: k.secret, caller: &x.caller, fresh: fresh}
	x.key = sigv4.Key{AccessKey: k.account.AccessKey, Secret: k.secret, Token: k.token, Derived: &k.derived}
	return &x.Found
}

// cacheEntry is the holder of a key. Another secret makes another one.
type cacheEntry struct {
	account     iam.Account // without rights
	secret      string
	secretIndex uint64    // when the secret was set
	expires     time.Time // zero: never
	size        int       // of the rows
	derived     sigv4.Derived
	rights      atomic.Pointer[iam.Rights]
	rightsIndex atomic.Uint64 // index of the state that the rights were read from
	token       string        // of a session
	session     *Session      // what the token says
	// cacheKey is by what it is kept: the access key, or what stands for the token.
	cacheKey string
	reload   func(context.Context) (*cacheEntry, error) // reads it anew
	// configured is its account in the settings as it was then; nil: it was not in them.
	configured    *iam.Account
	baseUnchanged func() bool // of a session: the key of the settings behind it is still the same. nil: none is
}

func (k *cacheEntry) valid(now time.Time) bool {
	return !k.rights.Load().Gone && (k.expires.IsZero() || now.Before(k.expires))
}

// usable says that what is kept may be used. It is read anew when the settings have changed: the
// account may be there no more.
func (c *Callers) usable(k *cacheEntry) bool {
	return k != nil && k.valid(c.now()) && c.settings.Configured(k.account.CanonicalID) == k.configured
}

// caller is who one request is made for. Implements object.Caller.
type caller struct {
	callers *Callers
	entry   *cacheEntry
	who     *iam.Account
}

// Rules implements object.Caller.
func (c *caller) Rules() *object.CallerRules { return c.who.Rules() }

// Renew implements object.Caller. It reads always, since what others have read may be older than
// the state that this request has seen.
func (c *caller) Renew(ctx context.Context, _ *object.CallerRules) error {
	k, err := c.entry.reload(ctx)
	if err != nil {
		return err
	}
	sameSecret := k != nil && k.secretIndex != c.entry.secretIndex && k.secret == c.entry.secret && k.account == c.entry.account
	if k == nil || k.secretIndex != c.entry.secretIndex && !sameSecret || !k.valid(c.callers.now()) {
		c.callers.evict(c.entry)
		gone := *c.who.Rights()
		gone.Gone = true
		c.who.Stored.Replace(&gone)
		return ErrGone
	}
	if sameSecret { // the key was given the same secret once more, or made anew with it: the signature holds
		c.callers.addToCache(k)
		c.who.Stored.Replace(k.rights.Load())
		return nil
	}
	c.callers.mu.Lock()
	if k.rightsIndex.Load() > c.entry.rightsIndex.Load() {
		c.entry.rights.Store(k.rights.Load())
		c.entry.rightsIndex.Store(k.rightsIndex.Load())
	}
	c.callers.mu.Unlock()
	c.who.Stored.Replace(k.rights.Load())
	return nil
}

// load reads the holder of a key. nil: there is none who may use it.
func (c *Callers) load(ctx context.Context, s *store, accessKey string) (*cacheEntry, error) {
	ctx = object.WithCaller(ctx, nil)
	a, err := s.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Caller{Caller: &metapb.CallerQuery{AccessKey: accessKey}}})
	if err != nil {
		return nil, errs.Wrap("callers.Find", err)
	}
	row := a.GetCaller()
	key := row.GetKey()
	if key == nil || key.Disabled || key.ExpiresMs != 0 && c.now().UnixMilli() >= key.ExpiresMs {
		return nil, nil
	}
	configured := c.settings.Configured(key.Account)
	account := c.accountOf(key, row.Account)
	if account == nil {
		return nil, nil
	}
	rights := c.rightsOf(row, account, a.Index)
	if rights == nil {
		return nil, nil
	}
	secret, err := s.ring.Open(ctx, SecretPurpose(accessKey), key.Secret)
	if err != nil {
		return nil, errs.Wrap("callers.Find", err)
	}
	k := &cacheEntry{account: *account, configured: configured, secret: string(secret), secretIndex: key.Since, cacheKey: accessKey, size: proto.Size(row),
		reload: func(ctx context.Context) (*cacheEntry, error) { return c.load(ctx, s, accessKey) }}
	if key.ExpiresMs != 0 {
		k.expires = time.UnixMilli(key.ExpiresMs)
	}
	k.account.AccessKey = accessKey
	k.rights.Store(rights)
	k.rightsIndex.Store(a.Index)
	return k, nil
}

// SecretPurpose is for what the secret of an access key is sealed.
func SecretPurpose(accessKey string) string { return keyring.SecretPurpose(accessKey) }
