package credcache

import (
	"context"

	"minikv/internal/errs"
	"minikv/sigv4"
)

// Verify looks up the credentials that a request names, and calls verify to check its signature. If
// the check fails with a cached secret, Verify reloads the secret and tries again, so a stale cache
// never causes a refusal. On success, the Found is nil only for an anonymous request.
func (c *Callers) Verify(ctx context.Context, r *sigv4.Request, verify func() (*sigv4.Result, error)) (*sigv4.Result, *Found, error) {
	accessKey, token := r.Named()
	found, err := c.findCredential(ctx, accessKey, token)
	if err != nil {
		return nil, nil, err
	}
	found.setKey(r)
	res, err := verify()
	if err != nil && found != nil && !found.fresh && token == "" {
		if found, err = c.loadAndCache(ctx, accessKey); err != nil {
			return nil, nil, err
		}
		found.setKey(r)
		res, err = verify()
	}
	switch {
	case err != nil:
		return nil, nil, err
	case res.AccessKey == "":
		return res, nil, nil
	case found == nil || found.AccessKey != res.AccessKey:
		return nil, nil, errs.E("callers.Verify", errs.AccessDenied, "the verified access key differs from the one that was looked up")
	}
	return res, found, nil
}

func (c *Callers) findCredential(ctx context.Context, accessKey, token string) (*Found, error) {
	switch {
	case accessKey == "":
		return nil, nil
	case token != "":
		return c.findSession(ctx, sessionPurpose, accessKey, token)
	}
	return c.Find(ctx, accessKey)
}

// setKey gives r the signing key of a stored caller. For any other caller, it clears r.Key.
func (f *Found) setKey(r *sigv4.Request) {
	r.Key = nil
	if f.Stored() {
		r.Key = &f.key
	}
}
