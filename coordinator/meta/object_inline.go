package meta

import (
	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// verifyInline checks the size and checksum of a write whose data is stored inline, in the
// metadata.
func verifyInline(w *metapb.Written, size uint64) error {
	hasRun := w.Run != nil || len(w.Shards) > 0
	plainAndSealed := len(w.Inline.GetData()) > 0 && len(w.Inline.GetSealed()) > 0
	switch d := object.InlineBytes(w.Inline); {
	case hasRun || plainAndSealed:
		return refuse(errs.Invalid, "a write is a run or inline, not both")
	case size == 0 || uint64(len(d)) != object.InlineLen(w.Inline, size):
		return refuse(errs.Invalid, "%d inline bytes for an object of %d", len(d), size)
	case size > object.InlineMax:
		return refuse(errs.EntityTooLarge, "%d bytes; at most %d can be inline", size, object.InlineMax)
	case crc32c.Checksum(d) != w.Inline.Crc:
		return refuse(errs.Corrupt, "the inline bytes were damaged on their way")
	}
	return nil
}

// storeInline writes the inline bytes of a new version, and raises the cluster's format level if
// the command needs a higher one.
func (t *txn) storeInline(version []byte, d *metapb.InlineRow) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	return t.store(inlineKey(version), d)
}

// inlineOf returns the version under which the InlineRow of an object is stored. It differs from
// the object's version after a rename, and in a primary or standby bucket.
func inlineOf(o *metapb.ObjectRow) []byte {
	if len(o.InlineOf) > 0 {
		return o.InlineOf
	}
	return o.Version
}

// changeInline replaces a reference to the inline bytes of an object, and reports whether any
// reference is left. Bytes whose only reference is a live one have no SharedRow.
func (t *txn) changeInline(o *metapb.ObjectRow, from, to ref) (left bool, err error) {
	if to == noRef && !t.follows(sharesInlineBytes) {
		return false, nil
	}
	key, row := sharedKey(inlineOf(o)), new(metapb.SharedRow)
	found, err := t.load(key, row)
	if err != nil {
		return false, err
	}
	total := row.References + 1
	if err := t.changeAndCharge(references{&total, &row.Holds}, from, to, o.Size, true); err != nil {
		return false, err
	}
	if total > 1 || len(row.Holds) > 0 {
		row.References = total - 1
		return true, t.store(key, row)
	}
	if found {
		t.remove(key)
	}
	return total > 0, nil
}

// copyInline duplicates the InlineRow of the version from for the version to. Inline data is small
// enough to be copied instead of shared.
func (t *txn) copyInline(to, from []byte) error {
	bytes := new(metapb.InlineRow)
	found, err := t.load(inlineKey(from), bytes)
	if err != nil {
		return err
	}
	if !found {
		return invariantError("the inline bytes of version %x are gone", from)
	}
	return t.store(inlineKey(to), bytes)
}

// inline returns the InlineRow of a version. The row is empty if it does not exist.
func (v *view) inline(version []byte) (*metapb.InlineRow, error) {
	row := new(metapb.InlineRow)
	_, err := load(v.s, inlineKey(version), row)
	return row, err
}

// inlinePageMax limits the inline bytes that are sent with a page of a listing. The gateway
// requests the rest by version.
const inlinePageMax = 1 << 20

// attachInline adds the bytes of inline objects to the entries of a listing, up to inlinePageMax in
// total.
func (v *view) attachInline(entries []*metapb.ListEntry) error {
	row, left := new(metapb.ObjectRow), inlinePageMax
	for _, e := range entries {
		if len(e.Row) == 0 {
			continue
		}
		if err := decodeRow(e.Row, row); err != nil {
			return err
		}
		if !row.Inline {
			continue
		}
		if left -= int(row.Size); left < 0 {
			return nil
		}
		var err error
		if e.Inline, err = v.inline(inlineOf(row)); err != nil {
			return err
		}
	}
	return nil
}
