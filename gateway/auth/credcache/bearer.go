package credcache

import (
	"context"
	"crypto/rand"
	"math"
	"time"

	"minikv/internal/errs"
)

// IssueBearer returns a token that has the rights of f's long-term access key, and needs no
// signature. It is a session of that key, so it ends with the key, and at the latest after life.
// IssueBearer returns ErrGone if the key is no longer valid.
func (c *Callers) IssueBearer(ctx context.Context, f *Found, life time.Duration) (token string, lasts time.Duration, err error) {
	s := c.store.Load()
	if s == nil || f.Session() != nil {
		return "", 0, errs.E("callers.IssueBearer", errs.AccessDenied, "only a long-term access key can get a bearer token")
	}
	now := c.now().Truncate(time.Second)
	x := &Session{
		AccessKey: f.AccessKey, Secret: rand.Text(), // logs name the key; nothing is signed with the secret
		Of: f.Account.CanonicalID, Account: f.Account.CanonicalID,
		Base: f.AccessKey, BaseHash: HashSecret(f.Secret),
		Issued: now.Unix(), Expires: now.Add(life).Unix(),
		Began: math.MaxUint64, // until the index is known
	}
	if rights := f.Account.Rights(); rights != nil {
		x.Of = rights.CallerRules.ID
	}
	// f may come from the cache, so this read decides whether the key is valid.
	k, err := c.loadSession(ctx, s, x)
	if err != nil {
		return "", 0, err
	}
	if k == nil {
		return "", 0, ErrGone
	}
	x.Began = k.rightsIndex.Load()
	token, err = x.seal(ctx, s.ring, bearerPurpose)
	return token, k.expires.Sub(now), err
}

// FindBearer returns the caller with a token from IssueBearer, or nil if the token is not valid. An
// expired token is an error.
func (c *Callers) FindBearer(ctx context.Context, token string) (*Found, error) {
	return c.findSession(ctx, bearerPurpose, "", token)
}
