package identity

// This file serves the access keys that the settings declare for users of root's account. It
// authorizes nothing.

import (
	"context"

	"minikv/gateway/auth/credcache"
	"minikv/internal/object"
)

// KnownKey is an access key with its secret.
type KnownKey struct {
	User   string // empty for a key of the account's root
	Secret string
}

// FindKey returns a key of root's account, even if it is disabled, or nil if there is none.
func (x *Directory) FindKey(ctx context.Context, accessKey string) (*KnownKey, error) {
	d := x.rootReader(ctx)
	keys, err := d.Keys(accessKey)
	if err != nil || len(keys) == 0 {
		return nil, err
	}
	owners, err := d.ByID(keys[0].Owner)
	if err != nil {
		return nil, err
	}
	secret, err := x.ring.Open(ctx, credcache.SecretPurpose(accessKey), keys[0].Secret)
	if err != nil {
		return nil, err
	}
	key := &KnownKey{Secret: string(secret)}
	if len(owners) == 1 && owners[0].Kind == object.KindUser {
		key.User = owners[0].Name
	}
	return key, nil
}

// ReplaceSecret gives a key of root's account another secret. A disabled key stays so.
func (x *Directory) ReplaceSecret(ctx context.Context, accessKey, secret string) error {
	return x.runAsServer(ctx, Ask{}, "iam:UpdateAccessKey", func(d *Draft) error {
		keys, err := d.Keys(accessKey)
		if err != nil {
			return err
		}
		if len(keys) == 0 {
			return fail(NoSuchEntity, "The Access Key with id %s cannot be found.", accessKey)
		}
		return d.setSecret(keys[0], secret)
	})
}
