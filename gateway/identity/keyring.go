package identity

import (
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// keyringActions are for the store's root only.
var keyringActions = []Verb{
	newAction("GetKeyring", func(d *Draft, _ *struct{}) (any, error) {
		if err := d.refreshAndRequireRoot(); err != nil {
			return nil, err
		}
		return d.dir.ring.Status(d.ctx)
	}),
	// Lost gives up what was sealed before, if the ring does not open.
	newAction("RotateKeyring", func(d *Draft, q *struct{ Lost bool }) (any, error) {
		if err := d.refreshAndRequireRoot(); err != nil {
			return nil, err
		}
		if err := d.dir.ring.Rotate(d.ctx, q.Lost); err != nil || d.dir.keys == nil {
			return nil, err
		}
		if err := d.dir.keys.Rewrap(d.ctx); err != nil {
			return nil, fail(rewrapFailed, "The key ring was rotated, but %s. Do not raise min_decryption_version or trim these keys "+
				"in the Vault until `minikv keyring rotate` succeeds.", errs.Plain(err))
		}
		return nil, nil
	}),
	// Secret is a former cluster-secret, or the text of a former ring.key.
	newAction("UnlockKeyring", func(d *Draft, q *struct{ Secret string }) (any, error) {
		if err := d.refreshAndRequireRoot(); err != nil {
			return nil, err
		}
		if q.Secret == "" {
			return nil, fail(ValidationError, "Secret is empty. Pass a previous cluster-secret, or the contents of a previous ring.key.")
		}
		keys, err := d.dir.ring.Unlock(d.ctx, q.Secret)
		return struct{ UnlockedKeys int }{keys}, err
	}),
}

// refreshAndRequireRoot refuses all but the store's root, by what its key may do now.
func (d *Draft) refreshAndRequireRoot() error {
	if _, err := d.query(new(metapb.IdentitiesQuery)); err != nil {
		return err
	}
	return d.requireRoot()
}
