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
	keptMax      = 10000
	keptBytesMax = 32 << 20
)

// ErrGone is what a request is told whose key was removed, disabled or given another
// secret while it ran.
var ErrGone = errs.E("callers", errs.AccessDenied, "the access key is no longer valid")

// Callers finds callers. Safe for concurrent use.
type Callers struct {
	settings *iam.Directory
	now      func() time.Time
	store    atomic.Pointer[store]

	mu     sync.Mutex
	kept   map[string]*kept // by access key
	bytes  int              // that were kept since it was empty
	parsed texts
}

type store struct {
	meta metadata.Store
	ring *keyring.Ring
}

// New finds configured users until Open.
func New(settings *iam.Directory) *Callers {
	return &Callers{settings: settings, now: time.Now, kept: make(map[string]*kept)}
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
	return f.caller.kept.session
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
	k := c.kept[accessKey]
	c.mu.Unlock()
	if c.good(k) {
		return c.found(k, k.rights.Load(), false), nil
	}
	return c.look(ctx, accessKey)
}

// Again looks for the key of a request whose signature was wrong, unless that was just done: its
// secret may be another by now. nil: it is still wrong.
func (c *Callers) Again(ctx context.Context, f *Found) (*Found, error) {
	if f == nil || f.fresh {
		return nil, nil
	}
	return c.look(ctx, f.AccessKey)
}

func (c *Callers) look(ctx context.Context, accessKey string) (*Found, error) {
	s := c.store.Load()
	if s == nil || accessKey == "" {
		return nil, nil
	}
	k, err := c.load(ctx, s, accessKey)
	if err != nil || k == nil {
		return nil, err
	}
	c.keep(k)
	return c.found(k, k.rights.Load(), true), nil
}

func (c *Callers) keep(k *kept) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes += k.size; len(c.kept) >= keptMax || c.bytes > keptBytesMax {
		clear(c.kept)
		c.bytes = k.size
	}
	c.kept[k.name] = k
}

func (c *Callers) forget(k *kept) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.kept[k.name] == k {
		delete(c.kept, k.name)
	}
}

func (c *Callers) found(k *kept, r *iam.Rights, fresh bool) *Found {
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

// kept is the holder of a key. Another secret makes another one.
type kept struct {
	account iam.Account // without rights
	secret  string
	since   uint64    // when the secret was set
	expires time.Time // zero: never
	size    int       // of the rows
	derived sigv4.Derived
	rights  atomic.Pointer[iam.Rights]
	at      atomic.Uint64 // index of the state that the rights were read from
	token   string        // of a session
	session *Session      // what the token says
	// name is by what it is kept: the access key, or what stands for the token.
	name string
	load func(context.Context) (*kept, error) // reads it anew
	// configured is its account in the settings as it was then; nil: it was not in them.
	configured *iam.Account
	base       func() bool // of a session: the key of the settings behind it is still the same. nil: none is
}

func (k *kept) valid(now time.Time) bool {
	return !k.rights.Load().Gone && (k.expires.IsZero() || now.Before(k.expires))
}

// good says that what is kept may be used. It is read anew when the settings have changed: the
// account may be there no more.
func (c *Callers) good(k *kept) bool {
	return k != nil && k.valid(c.now()) && c.settings.Configured(k.account.CanonicalID) == k.configured
}

// caller is who one request is made for. Implements object.Caller.
type caller struct {
	of   *Callers
	kept *kept
	who  *iam.Account
}

// Rules implements object.Caller.
func (c *caller) Rules() *object.CallerRules { return c.who.Rules() }

// Renew implements object.Caller. It reads always, since what others have read may be older than
// the state that this request has seen.
func (c *caller) Renew(ctx context.Context, _ *object.CallerRules) error {
	k, err := c.kept.load(ctx)
	if err != nil {
		return err
	}
	again := k != nil && k.since != c.kept.since && k.secret == c.kept.secret && k.account == c.kept.account
	if k == nil || k.since != c.kept.since && !again || !k.valid(c.of.now()) {
		c.of.forget(c.kept)
		gone := *c.who.Rights()
		gone.Gone = true
		c.who.Stored.Replace(&gone)
		return ErrGone
	}
	if again { // the key was given the same secret once more, or made anew with it: the signature holds
		c.of.keep(k)
		c.who.Stored.Replace(k.rights.Load())
		return nil
	}
	c.of.mu.Lock()
	if k.at.Load() > c.kept.at.Load() {
		c.kept.rights.Store(k.rights.Load())
		c.kept.at.Store(k.at.Load())
	}
	c.of.mu.Unlock()
	c.who.Stored.Replace(k.rights.Load())
	return nil
}

// load reads the holder of a key. nil: there is none who may use it.
func (c *Callers) load(ctx context.Context, s *store, accessKey string) (*kept, error) {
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
	k := &kept{account: *account, configured: configured, secret: string(secret), since: key.Since, name: accessKey, size: proto.Size(row),
		load: func(ctx context.Context) (*kept, error) { return c.load(ctx, s, accessKey) }}
	if key.ExpiresMs != 0 {
		k.expires = time.UnixMilli(key.ExpiresMs)
	}
	k.account.AccessKey = accessKey
	k.rights.Store(rights)
	k.at.Store(a.Index)
	return k, nil
}

// SecretPurpose is for what the secret of an access key is sealed.
func SecretPurpose(accessKey string) string { return keyring.SecretPurpose(accessKey) }
