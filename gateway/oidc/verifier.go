package oidc

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/reach"
)

// issuersMax is of how many issuers the keys are kept.
const issuersMax = 200

// Keys are asked for anew after refreshAfter, so that those end that an issuer takes back. If it
// does not answer, they count until keysValidFor is over.
const (
	refreshAfter  = 10 * time.Minute
	keysValidFor  = time.Hour
	fetchInterval = time.Minute
	retryInterval = 10 * time.Second // when the issuer did not answer
)

// Verifier checks tokens. Safe for concurrent use.
type Verifier struct {
	client *reach.Client
	now    func() time.Time

	mu      sync.Mutex
	issuers map[string]*issuer
}

// New makes a Verifier that asks issuers by a client.
func New(client *reach.Client) *Verifier {
	return &Verifier{client: client, now: time.Now, issuers: make(map[string]*issuer)}
}

// issuer is one that somebody registered.
type issuer struct {
	fetchMu sync.Mutex // holds who asks it
	state   atomic.Pointer[issuerState]
}

// issuerState is what an issuer said. Not changed by anybody.
type issuerState struct {
	keys      *keySet   // nil: none yet
	lastFetch time.Time // the last time
	lastErr   error     // of that time; nil: it gave keys
}

// hasKey says whether there is a key that a token may mean.
func (k *issuerState) hasKey(id string, now time.Time) bool {
	return k.keys != nil && now.Sub(k.keys.fetchedAt) < keysValidFor && len(k.keys.withID(id)) > 0
}

// fetchDue says whether the issuer is to be asked, and may be asked again.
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

// Verify says what a token's issuer vouches for. It is called for issuers that are registered, with
// the client ids that may present their tokens.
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

// keys are those of an issuer, asked for if they are old or lack the one with an id. Who has a key
// that counts does not wait for another's question.
func (v *Verifier) keys(ctx context.Context, name, id string) (*keySet, error) {
	i, now := v.issuer(name), v.now()
	if k := i.state.Load(); k.fetchDue(id, now) && (i.fetchMu.TryLock() || !k.hasKey(id, now) && locked(&i.fetchMu)) {
		if k = i.state.Load(); k.fetchDue(id, now) {
			next := &issuerState{keys: k.keys, lastFetch: now}
			// The answer is for others, too, so it does not end with this request.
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

func locked(m *sync.Mutex) bool {
	m.Lock()
	return true
}
