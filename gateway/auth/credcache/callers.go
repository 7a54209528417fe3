// Package credcache is the credential cache: it resolves an access key or session token to a caller
// and its permissions. [Callers] is the cache, [Found] is the caller of one request, and [Session]
// is the content of a session token. Start reading at [Callers.Verify].
//
// Configured users are always in memory. All other callers are read from the metadata and cached.
// Every metadata read and write carries the version of the cached permissions, and the coordinators
// report if it is stale (see object.Caller). The permissions are then reloaded, and the request is
// authorized with the new ones. Authentication never fails because of the cache: unknown keys are
// not cached, and a wrong signature causes a reload.
package credcache

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"minikv/gateway/auth/iam"
	"minikv/gateway/keyring"
	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/object"
	"minikv/proto/metapb"
	"minikv/sigv4"
)

// These constants limit the number of cached callers and the encoded size of their rows. The parsed
// policies take several times as much memory as the rows.
const (
	cacheEntriesMax = 10000
	cacheBytesMax   = 32 << 20
)

// ErrGone is returned to a request whose access key was removed, disabled or given a new secret
// while the request ran.
var ErrGone = errs.E("callers", errs.AccessDenied, "the access key is no longer valid")

// Callers looks up and caches the callers of requests. It is safe for concurrent use.
type Callers struct {
	// LocalSecret is for IsLocalOnly. Set it before the first request.
	LocalSecret string

	settings *iam.Directory
	now      func() time.Time
	store    atomic.Pointer[store]

	mu       sync.Mutex
	cache    map[string]*cacheEntry // by cacheEntry.cacheKey
	bytes    int                    // the size of all rows added since the cache was last cleared
	policies policyCache

	unrecorded unrecorded
	began      time.Time // since when uses are noted
}

type store struct {
	meta metadata.Store
	ring *keyring.Ring
}

// New returns a Callers that finds only configured users until Open is called.
func New(settings *iam.Directory) *Callers {
	return &Callers{
		settings: settings, now: time.Now, cache: make(map[string]*cacheEntry),
		unrecorded: unrecorded{times: map[string]*int64{}}, began: time.Now(),
	}
}

// Open enables the lookup of callers that are stored in the metadata.
func (c *Callers) Open(meta metadata.Store, ring *keyring.Ring) { c.store.Store(&store{meta, ring}) }

// Found is the caller of one request, with the credentials that it was found by.
type Found struct {
	AccessKey string
	Account   *iam.Account
	Secret    string
	caller    *caller // nil for a configured user
	key       sigv4.Key
	fresh     bool // the secret is current, rather than from the cache
}

// Holds reports whether secret is the caller's secret key. It takes the same time if f is nil, so
// that timing does not reveal whether an access key exists.
func (f *Found) Holds(secret string) bool {
	want := ""
	if f != nil {
		want = f.Secret
	}
	a, b := sha256.Sum256([]byte(want)), sha256.Sum256([]byte(secret))
	return subtle.ConstantTimeCompare(a[:], b[:]) == 1 && want != ""
}

// IsLocalOnly reports whether a configured user has a well-known secret that nobody has chosen, and
// which therefore must not work from the network (I16).
func (c *Callers) IsLocalOnly(f *Found) bool {
	return c.LocalSecret != "" && f != nil && !f.Stored() && f.Secret == c.LocalSecret
}

// Stored reports whether the caller comes from the metadata rather than from the configuration.
func (f *Found) Stored() bool { return f != nil && f.caller != nil }

// Session returns the content of the caller's session token, or nil for a long-term access key. Do
// not modify it.
func (f *Found) Session() *Session {
	if !f.Stored() {
		return nil
	}
	return f.caller.entry.session
}

// Renew reloads the caller's permissions. Operations that do not access the metadata need it,
// because they would not otherwise notice stale permissions. It returns ErrGone if the access key
// is no longer valid.
func (f *Found) Renew(ctx context.Context) error {
	if !f.Stored() {
		return nil
	}
	return f.caller.Renew(ctx, nil)
}

// Context returns a context that carries the caller, so that metadata reads and writes check
// whether its cached permissions are stale.
func (f *Found) Context(ctx context.Context) context.Context {
	if f == nil || f.caller == nil {
		return ctx
	}
	return object.WithCaller(ctx, f.caller)
}

// Actor returns the name under which a bucket's history records the caller's changes.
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

// Find returns the caller with an access key, possibly from the cache. It returns nil if the key is
// unknown or not valid.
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

// Again reloads f's access key after its secret did not match, because the cached secret may be
// stale. It returns nil if f did not come from the cache or the key is no longer valid.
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
	if c.bytes += k.size; len(c.cache) >= cacheEntriesMax || int64(c.bytes) > memlimit.Cap(cacheBytesMax, 64) {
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
	x := &struct { // one allocation for each request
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

// cacheEntry is the cached caller of an access key or session token. Its rights are updated in
// place, but a new secret gets a new entry.
type cacheEntry struct {
	account     iam.Account // without Stored, which each request sets on its own copy
	secret      string
	secretIndex uint64    // the Raft index that set the secret or began the session
	expires     time.Time // zero if the credentials never expire
	size        int       // the encoded size of the caller's rows, in bytes
	derived     sigv4.Derived
	rights      atomic.Pointer[iam.Rights]
	rightsIndex atomic.Uint64 // the Raft index at which rights was read
	token       string        // the session token, or "" for a long-term access key
	session     *Session      // the decoded token
	// cacheKey is the entry's key in the cache: the access key, or a token's purpose and SHA-256.
	cacheKey string
	reload   func(context.Context) (*cacheEntry, error) // reads the caller from the metadata again
	// configured is the caller's account in the configuration when the entry was loaded, or nil if the
	// account was not configured.
	configured *iam.Account
	// baseUnchanged reports whether the configured access key that created a session still has the
	// same secret and account. It is nil for all other callers.
	baseUnchanged func() bool
}

func (k *cacheEntry) valid(now time.Time) bool {
	return !k.rights.Load().Gone && (k.expires.IsZero() || now.Before(k.expires))
}

// usable reports whether a cache entry is still valid. An entry of a configured account is invalid
// after a reload of the configuration, which may have removed the account.
func (c *Callers) usable(k *cacheEntry) bool {
	return k != nil && k.valid(c.now()) && c.settings.Configured(k.account.CanonicalID) == k.configured
}

// caller implements object.Caller for one request.
type caller struct {
	callers *Callers
	entry   *cacheEntry
	who     *iam.Account
}

// Rules implements object.Caller.
func (c *caller) Rules() *object.CallerRules { return c.who.Rules() }

// Renew implements object.Caller. It always reads the metadata, because the rights that other
// requests have cached may be older than the state that this request has seen.
func (c *caller) Renew(ctx context.Context, _ *object.CallerRules) error {
	k, err := c.entry.reload(ctx)
	if err != nil {
		return err
	}
	rewritten := k != nil && k.secretIndex != c.entry.secretIndex
	sameSecret := rewritten && k.secret == c.entry.secret && k.account == c.entry.account
	replaced := rewritten && !sameSecret
	if k == nil || replaced || !k.valid(c.callers.now()) {
		c.callers.evict(c.entry)
		gone := *c.who.Rights()
		gone.Gone = true
		c.who.Stored.Replace(&gone)
		return ErrGone
	}
	// The key was updated or re-created with the same secret, so the request's signature is still
	// valid.
	if sameSecret {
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

// load reads the caller of an access key from the metadata. It returns nil if the key, its user or
// its account is missing or disabled, or if the key has expired.
func (c *Callers) load(ctx context.Context, s *store, accessKey string) (*cacheEntry, error) {
	ctx = object.WithCaller(ctx, nil)
	a, err := s.meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Caller{Caller: &metapb.CallerQuery{AccessKey: accessKey}}})
	if err != nil {
		return nil, errs.Wrap("callers.Find", err)
	}
	row := a.GetCaller()
	key := row.GetKey()
	expired := key.GetExpiresMs() != 0 && c.now().UnixMilli() >= key.ExpiresMs
	if key == nil || key.Disabled || expired {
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
	if err := c.useLoginAsName(ctx, s, row.Caller, rights); err != nil {
		return nil, err
	}
	secret, err := s.ring.Open(ctx, SecretPurpose(accessKey), key.Secret)
	if err != nil {
		return nil, errs.Wrap("callers.Find", err)
	}
	k := &cacheEntry{
		account: *account, configured: configured,
		secret: string(secret), secretIndex: key.Since,
		cacheKey: accessKey, size: proto.Size(row),
		reload: func(ctx context.Context) (*cacheEntry, error) { return c.load(ctx, s, accessKey) },
	}
	if key.ExpiresMs != 0 {
		k.expires = time.UnixMilli(key.ExpiresMs)
	}
	k.account.AccessKey = accessKey
	k.rights.Store(rights)
	k.rightsIndex.Store(a.Index)
	return k, nil
}

// SecretPurpose returns the key ring purpose under which the secret of an access key is encrypted.
func SecretPurpose(accessKey string) string { return keyring.SecretPurpose(accessKey) }
