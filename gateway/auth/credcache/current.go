package credcache

import (
	"context"
	"errors"
)

// Current returns the caller with an access key and an optional session token, with up-to-date
// rather than cached permissions. It returns nil if the credentials are not valid. Configured users
// are found without reading the metadata.
func (c *Callers) Current(ctx context.Context, accessKey, token string) (*Found, error) {
	found, err := c.findCredential(ctx, accessKey, token)
	switch {
	case err != nil || found == nil || found.fresh:
		return found, err
	case token == "":
		return c.loadAndCache(ctx, accessKey)
	}
	if err := found.Renew(ctx); errors.Is(err, ErrGone) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return found, nil
}
