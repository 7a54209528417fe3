package identity

import (
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// keyringActions manage the key ring. Only the store's root may use them.
var keyringActions = []Verb{
	newAction("GetKeyring", func(d *Draft, _ *struct{}) (any, error) {
		if err := d.refreshAndRequireRoot(); err != nil {
			return nil, err
		}
		return d.dir.ring.Status(d.ctx)
	}),
	// With Lost, the rotation succeeds even if the key ring cannot be unlocked. The secrets that the
	// old keys encrypted then stay unreadable.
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
	// Secret is a previous cluster-secret, or the contents of a previous ring.key file.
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

// refreshAndRequireRoot is like requireRoot, but first refreshes the caller's cached permissions
// with an empty query.
func (d *Draft) refreshAndRequireRoot() error {
	if _, err := d.query(new(metapb.IdentitiesQuery)); err != nil {
		return err
	}
	return d.requireRoot()
}
