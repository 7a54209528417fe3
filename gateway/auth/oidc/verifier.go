package oidc

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/client/egress"
)

// issuersMax is the maximum number of issuers whose keys are cached. When it is reached, the whole
// cache is cleared.
const issuersMax = 200

// An issuer's keys are fetched again after refreshAfter, so that revoked keys stop working. If the
// issuer is unreachable, cached keys stay valid until they are keysValidFor old.
const (
	refreshAfter = 10 * time.Minute
	keysValidFor = time.Hour
	// fetchInterval is the minimum time between two fetches of an issuer's keys.
	fetchInterval = time.Minute
	retryInterval = 10 * time.Second // minimum time between fetches after a failure
)

// Verifier verifies the signatures of tokens, and caches the keys of their issuers. It is safe for
// concurrent use.
type Verifier struct {
	client *egress.Client
	now    func() time.Time

	mu      sync.Mutex
	issuers map[string]*issuer
}

// New returns a Verifier that uses client to contact issuers.
func New(client *egress.Client) *Verifier {
	return &Verifier{client: client, now: time.Now, issuers: make(map[string]*issuer)}
}

// issuer is the cache entry of a registered issuer.
type issuer struct {
	fetchMu sync.Mutex // held while the keys are being fetched
	state   atomic.Pointer[issuerState]
}

// issuerState is an immutable snapshot of an issuer's keys and the outcome of the last fetch.
type issuerState struct {
	keys      *keySet   // nil until a fetch has succeeded
	lastFetch time.Time // time of the last attempt
	lastErr   error     // nil if the last attempt succeeded
}

// hasKey reports whether the cached keys are still valid and include one that matches the key ID.
func (k *issuerState) hasKey(id string, now time.Time) bool {
	return k.keys != nil && now.Sub(k.keys.fetchedAt) < keysValidFor && len(k.keys.withID(id)) > 0
}

// fetchDue reports whether the keys are stale or lack the key ID, and the rate limit allows another
// fetch.
func (k *issuerState) fetchDue(id string, now time.Time) bool {
	wait := fetchInterval
	if k.lastErr != nil {
		wait = retryInterval
	}
	return (!k.hasKey(id, now) || now.Sub(k.keys.fetchedAt) >= refreshAfter) && now.Sub(k.lastFetch) >= wait
}

func (v *Verifier) issuer(name string) *issuer {
	v.mu.Lock()
	defer v.mu.Unlock()
	i := v.issuers[name]
	if i == nil {
		if len(v.issuers) >= issuersMax {
			clear(v.issuers)
		}
		i = new(issuer)
		i.state.Store(new(issuerState))
		v.issuers[name] = i
	}
	return i
}

// Verify checks a token's client ID, signature and validity period, and returns its claims. clients
// lists the accepted client IDs. Verify may contact the token's issuer, so the caller must first
// check that the issuer is registered.
func (v *Verifier) Verify(ctx context.Context, t *Token, clients []string) (*Claims, error) {
	if t.claims.Client(clients) == "" {
		if t.claims.Azp != "" {
			return nil, refuse(ErrInvalid, "it was issued to the client %q (azp), which the provider's client ids do not include", t.claims.Azp)
		}
		return nil, refuse(ErrInvalid, "its audience is %q, which the provider does not list", []string(t.claims.Audience))
	}
	id := t.signed.Headers[0].KeyID
	k, err := v.keys(ctx, t.Issuer(), id)
	if err != nil {
		return nil, err
	}
	found := k.withID(id)
	if len(found) == 0 {
		return nil, refuse(ErrInvalid, "%s has no key %q", t.Issuer(), id)
	}
	for i := range found {
		if c := new(Claims); t.signed.Claims(&found[i], c, &c.all) == nil {
			return c, c.checkTimes(v.now())
		}
	}
	return nil, refuse(ErrInvalid, "its signature is wrong")
}

// keys returns an issuer's keys, and fetches them first if they are stale or lack the key ID. A
// caller whose key is cached and still valid does not wait for another caller's fetch.
func (v *Verifier) keys(ctx context.Context, name, id string) (*keySet, error) {
	i, now := v.issuer(name), v.now()
	if k := i.state.Load(); k.fetchDue(id, now) && acquire(&i.fetchMu, !k.hasKey(id, now)) {
		if k = i.state.Load(); k.fetchDue(id, now) { // another caller may have fetched them meanwhile
			next := &issuerState{keys: k.keys, lastFetch: now}
			// Other requests use the result too, so canceling this request must not cancel the fetch.
			if got, err := v.fetchKeys(context.WithoutCancel(ctx), name); err != nil {
				next.lastErr = err
			} else {
				next.keys = got
			}
			i.state.Store(next)
		}
		i.fetchMu.Unlock()
	}
	k := i.state.Load()
	if k.keys == nil || now.Sub(k.keys.fetchedAt) >= keysValidFor {
		return nil, refuse(ErrIssuer, "%v", k.lastErr)
	}
	return k.keys, nil
}

// acquire locks m and reports whether it did. If m is held, it gives up unless wait is set.
func acquire(m *sync.Mutex, wait bool) bool {
	if !wait {
		return m.TryLock()
	}
	m.Lock()
	return true
}
