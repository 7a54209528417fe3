package callers

import (
	"context"
	"errors"
)

// Current finds who holds an access key, with its session token if it has one, as of now and not
// from the cache. nil: nobody does. Configured users are found without the metadata.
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
