package meta

import (
	"bytes"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Bounds of what is told of a seal, in bytes.
const (
	sealTextMax = 4 << 10
	sealSaltLen = 16
	dataKeyMax  = 4 << 10
	dataKeysMax = 1000 // of one query
)

// checkSeal checks that bytes are sealed as their object says, by a key that there is: a gateway
// that outlived a restore may have others, and one of an older program sends parts of sealed
// uploads as they are. w may be nil: no bytes.
func (t *txn) checkSeal(s *metapb.Seal, w *metapb.Written) error {
	if s != nil && (s.Kind < object.SealedByStore || s.Kind > object.SealedByCustomer ||
		len(s.Master)+len(s.Context)+len(s.Customer) > sealTextMax || s.Kind == object.SealedByCustomer != (len(s.Customer) > 0)) {
		return refuse(errs.Invalid, "a malformed seal of kind %d", s.Kind)
	}
	if w == nil {
		return nil
	}
	c := w.GetRun().GetCipher()
	if w.Inline != nil {
		c = w.Inline.Cipher
	}
	switch {
	case s == nil && c == nil:
		return nil
	case s == nil:
		return refuse(errs.Invalid, "sealed bytes of an object that is not")
	case c == nil:
		return refuse(errs.Unavailable, "the bytes are to be sealed, which the gateway's program is too old to know: update it")
	case len(c.Salt) != sealSaltLen || s.Kind == object.SealedByCustomer != (len(c.Key) == 0):
		return refuse(errs.Invalid, "a malformed cipher")
	case len(c.Key) == 0:
		return nil
	}
	_, found, err := t.Get(nil, dataKeyKey(c.Key))
	if err == nil && !found {
		err = refuse(errs.StaleEpoch, "the bytes are sealed by a key that the store does not have")
	}
	return err
}

// putDataKey stores a key that seals objects from now on. Keys stay for good: each may have
// objects.
func (t *txn) putDataKey(op *metapb.PutDataKey) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	if len(op.Id) != idLen || len(op.Sealed) == 0 || len(op.Sealed) > dataKeyMax || len(op.Master) > identityNameMax {
		return refuse(errs.Invalid, "a malformed key for objects")
	}
	newest, _, err := t.Get(nil, newestKeyKey(op.Master))
	if err != nil {
		return err
	}
	_, found, err := t.Get(nil, dataKeyKey(op.Id))
	if err != nil {
		return err
	}
	if found || !bytes.Equal(newest, op.Instead) {
		return refuse(errs.Conflict, "another request has made a key for objects")
	}
	if err := t.checkRingKey(op.Ring); err != nil {
		return err
	}
	t.put(newestKeyKey(op.Master), bytes.Clone(op.Id))
	return t.store(dataKeyKey(op.Id), &metapb.DataKeyRow{
		Id: op.Id, Master: op.Master, Sealed: op.Sealed, Ring: op.Ring, CreatedMs: t.c.TimeMs,
	})
}

// checkRingKey refuses what a key of the ring has sealed that is gone.
func (t *txn) checkRingKey(number uint32) error {
	if number == 0 {
		return nil
	}
	_, found, err := t.Get(nil, ringKey(number))
	if err == nil && !found {
		err = refuse(errs.Conflict, "key %d of the ring is gone", number)
	}
	return err
}

// resealDataKeys stores keys that are the same, sealed by another key of the ring.
func (t *txn) resealDataKeys(keys []*metapb.ResealedDataKey) error {
	for _, k := range keys {
		row := new(metapb.DataKeyRow)
		found, err := t.load(dataKeyKey(k.Id), row)
		if err != nil {
			return err
		}
		if !found || !bytes.Equal(row.Sealed, k.Was) {
			continue
		}
		if err := t.checkRingKey(k.Ring); err != nil {
			return err
		}
		row.Sealed, row.Ring = k.Sealed, k.Ring
		if err := t.store(dataKeyKey(k.Id), row); err != nil {
			return err
		}
	}
	return nil
}

// checkRingKeyUnused refuses to give up a key of the ring that has sealed keys for objects:
// those would be lost.
func (t *txn) checkRingKeyUnused(number uint32) error {
	return scanTable(t.b, []byte{tableDataKeys}, func(_, v []byte) (bool, error) {
		row := new(metapb.DataKeyRow)
		if err := decodeRow(v, row); err != nil {
			return false, err
		}
		if row.Ring == number {
			return false, refuse(errs.Conflict, "key %d of the ring has sealed keys for objects", number)
		}
		return true, nil
	})
}

// dataKeys reads keys that seal objects.
func (v *view) dataKeys(q *metapb.DataKeysQuery) (*metapb.DataKeysAnswer, error) {
	a, ids := new(metapb.DataKeysAnswer), q.Ids
	if q.Newest {
		id, found, err := v.s.Get(nil, newestKeyKey(q.Master))
		if err != nil || !found {
			return a, err
		}
		ids = [][]byte{id}
	}
	if len(ids) > dataKeysMax {
		return nil, refuse(errs.Invalid, "%d keys; at most %d at once", len(ids), dataKeysMax)
	}
	for _, id := range ids {
		row := new(metapb.DataKeyRow)
		if found, err := load(v.s, dataKeyKey(id), row); err != nil {
			return nil, err
		} else if found {
			a.Keys = append(a.Keys, row)
		}
	}
	if len(ids) > 0 {
		return a, nil
	}
	table := []byte{tableDataKeys}
	lower := table
	if len(q.After) > 0 {
		lower = append(dataKeyKey(q.After), 0)
	}
	limit := int(clampLimit(q.Limit, queueLimitDefault, dataKeysMax))
	return a, scan(v.s, lower, prefixEnd(table), func(_, b []byte) (bool, error) {
		if a.Truncated = len(a.Keys) == limit; a.Truncated {
			return false, nil
		}
		row := new(metapb.DataKeyRow)
		a.Keys = append(a.Keys, row)
		return true, decodeRow(b, row)
	})
}

func dataKeyKey(id []byte) []byte       { return tableKey(tableDataKeys, id) }
func newestKeyKey(master string) []byte { return namedKey(tableNewestKeys, nil, master) }
