package keyring

import (
	"crypto/rand"

	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// The methods in this file work on the rows of a backup. They do not use the Ring's metadata, which
// may be nil.

// ExportKeys returns the plain keys of the rows that the ring can unlock or has unlocked.
func (r *Ring) ExportKeys(rows []*metapb.RingRow) map[uint32][]byte {
	r.unlockMu.Lock()
	defer r.unlockMu.Unlock()
	keys := map[uint32][]byte{}
	for _, row := range rows {
		if plain := unwrapAny(row, r.slots); plain != nil {
			keys[row.Number] = plain
			continue
		}
		r.mu.Lock()
		if k, cached := r.keys[row.Number]; cached && k.createdMs == row.CreatedMs {
			keys[row.Number] = k.plain
		}
		r.mu.Unlock()
	}
	return keys
}

// ImportKeys replaces the slots of the rows with the ring's own. A row whose key is not in keys
// stays as it is, so that Unlock can still open it.
func (r *Ring) ImportKeys(rows []*metapb.RingRow, keys map[uint32][]byte) error {
	if len(keys) > 0 && len(r.slots) == 0 {
		return errs.E("", errs.InvalidRequest, "this node cannot lock the key ring of the backup: start all nodes with a cluster-secret of %d characters or more", SecretLenMin)
	}
	salt := make([]byte, saltLen)
	rand.Read(salt) // never fails
	for _, row := range rows {
		if plain := keys[row.Number]; plain != nil {
			row.Slots = nil
			if err := r.appendSlots(row, plain, salt, r.presentSlots()); err != nil {
				return err
			}
		}
	}
	return nil
}
