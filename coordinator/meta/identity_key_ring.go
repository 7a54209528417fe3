package meta

import (
	"encoding/binary"
	"maps"
	"slices"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/proto/metapb"
)

// Limits of one key of the key ring.
const (
	ringSlotsMax     = 16
	ringSlotBytesMax = 256
)

// setRing stores or removes a key of the key ring. Coordinators never see the key itself, because
// gateways encrypt it once for each slot.
func (t *txn) setRing(op *metapb.SetRing, res *metapb.Result) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	old := new(metapb.RingRow)
	found, err := t.load(ringKey(op.Number), old)
	switch {
	case err != nil:
		return err
	case op.Number == 0 || len(op.Slots) > ringSlotsMax:
		return refuse(errs.Invalid, "keys of the ring are numbered from 1, and have at most %d slots", ringSlotsMax)
	case old.Revision != op.Revision:
		return refuse(errs.Conflict, "the key ring was changed by another request")
	case len(op.Slots) == 0:
		// A command without slots removes the key. Whatever it still encrypts would be unreadable.
		if !found {
			return nil
		}
		if t.follows(protectsRemoteSecrets) && !op.KnowsRemotes {
			return refuse(errs.Conflict, "the key may encrypt the secrets of remotes, which this gateway does not know")
		}
		if err := t.checkRingKeyUnused(op.Number); err != nil {
			return err
		}
		t.remove(ringKey(op.Number))
		return nil
	}
	for _, s := range op.Slots {
		if s.Kind == 0 || len(s.Sealed) == 0 || len(s.Sealed)+len(s.Salt) > ringSlotBytesMax {
			return refuse(errs.Invalid, "a slot has a kind and 1 to %d bytes", ringSlotBytesMax)
		}
	}
	row := &metapb.RingRow{Number: op.Number, Slots: op.Slots, Revision: t.index, CreatedMs: t.c.TimeMs}
	if found {
		row.CreatedMs = old.CreatedMs
	}
	res.Value = &metapb.Result_Ring{Ring: row}
	return t.store(ringKey(op.Number), row)
}

// reseal stores secret keys and data keys that a gateway has re-encrypted with another key of the
// ring. It skips those that have changed since the gateway read them.
func (t *txn) reseal(op *metapb.Reseal) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	if len(op.Keys)+len(op.DataKeys) > identityRowsMax {
		return refuse(errs.LimitExceeded, "at most %d secrets are sealed anew at once", identityRowsMax)
	}
	if err := t.resealDataKeys(op.DataKeys); err != nil {
		return err
	}
	for _, k := range op.Keys {
		row := new(metapb.AccessKeyRow)
		found, err := t.load(accessKeyKey(k.AccessKey), row)
		if err != nil {
			return err
		}
		if !found || string(row.Secret) != string(k.Was) {
			continue
		}
		if err := t.checkSecretRingKey(k.Secret); err != nil {
			return err
		}
		row.Secret = k.Secret
		if err := t.store(accessKeyKey(k.AccessKey), row); err != nil {
			return err
		}
		// Mark the account as changed, so that a concurrent ChangeIdentity that has read the old row is
		// refused and reads it again.
		changed := new(metapb.ChangedRow)
		if _, err := t.load(changedKey(row.Account), changed); err != nil {
			return err
		}
		changed.Any = t.index
		if err := t.store(changedKey(row.Account), changed); err != nil {
			return err
		}
	}
	return nil
}

// checkSecretRingKey refuses a secret that is encrypted with a key that the ring no longer has,
// because nobody could decrypt it. gateway/keyring prefixes a secret with the format byte 1 and the
// key's number.
func (t *txn) checkSecretRingKey(secret []byte) error {
	if !t.follows(checksSecretRingKeys) || len(secret) < 1+numberLen || secret[0] != 1 {
		return nil
	}
	return t.checkRingKey(binary.BigEndian.Uint32(secret[1:]))
}

// Outer holds the rows that can only be decrypted with keys from outside the metadata: the key
// ring, and data keys that Vault has encrypted. A backup uses them to state which external keys it
// needs.
type Outer struct {
	Ring  []*metapb.RingRow
	Vault []*metapb.DataKeyRow // the oldest data key of each external master key
}

// OuterOf reads the Outer rows from a database that no coordinator is serving.
func OuterOf(db *kv.DB) (o Outer, err error) {
	err = scanTable(db, []byte{tableRing}, func(_, b []byte) (bool, error) {
		row := new(metapb.RingRow)
		o.Ring = append(o.Ring, row)
		return true, decodeRow(b, row)
	})
	if err != nil {
		return o, err
	}
	oldest := map[string]*metapb.DataKeyRow{}
	err = scanTable(db, []byte{tableDataKeys}, func(_, b []byte) (bool, error) {
		row := new(metapb.DataKeyRow)
		if err := decodeRow(b, row); err != nil {
			return false, err
		}
		if was := oldest[row.Master]; row.Ring == 0 && (was == nil || row.CreatedMs < was.CreatedMs) {
			oldest[row.Master] = row
		}
		return true, nil
	})
	for _, master := range slices.Sorted(maps.Keys(oldest)) {
		o.Vault = append(o.Vault, oldest[master])
	}
	return o, err
}

// ring returns all keys of the key ring, which are few, and a page of the access keys, whose
// secrets they encrypt.
func (v *view) ring(q *metapb.RingQuery) (*metapb.RingAnswer, error) {
	a := new(metapb.RingAnswer)
	err := scanTable(v.s, []byte{tableRing}, func(_, b []byte) (bool, error) {
		row := new(metapb.RingRow)
		a.Keys = append(a.Keys, row)
		return true, decodeRow(b, row)
	})
	if err != nil || q.Limit == 0 {
		return a, err
	}
	table := []byte{tableAccessKeys}
	lower := table
	if q.After != "" {
		lower = append(accessKeyKey(q.After), 0)
	}
	limit := int(min(q.Limit, listLimitMax))
	return a, scan(v.s, lower, prefixEnd(table), func(_, b []byte) (bool, error) {
		if a.Truncated = len(a.Sealed) == limit; a.Truncated {
			return false, nil
		}
		row := new(metapb.AccessKeyRow)
		a.Sealed = append(a.Sealed, row)
		return true, decodeRow(b, row)
	})
}

func ringKey(number uint32) []byte { return appendNumber([]byte{tableRing}, number) }
