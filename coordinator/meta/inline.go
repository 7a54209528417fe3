package meta

import (
	"minikv/internal/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// verifyInline checks the bytes of a write that go into no volume.
func verifyInline(w *metapb.Written, size uint64) error {
	switch d := object.InlineBytes(w.Inline); {
	case w.Run != nil || len(w.Shards) > 0 || len(w.Inline.Data) > 0 && len(w.Inline.Sealed) > 0:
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

// storeInline writes the bytes of a new version. The first raises the cluster's level, if nobody
// has.
func (t *txn) storeInline(version []byte, d *metapb.InlineRow) error {
	if err := t.announceLevel(); err != nil {
		return err
	}
	return t.store(inlineKey(version), d)
}

// inlineOf is the version whose InlineRow has the bytes of an object.
func inlineOf(o *metapb.ObjectRow) []byte {
	if len(o.InlineOf) > 0 {
		return o.InlineOf
	}
	return o.Version
}

// changeInline replaces a reference to the inline bytes of an object, and reports whether any is
// left. Bytes with one live reference have no SharedRow.
func (t *txn) changeInline(o *metapb.ObjectRow, from, to ref) (left bool, err error) {
	if to == noRef && t.m.cluster.Level < object.LevelSoftDelete {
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

// copyInline gives a version the bytes of another: they are few.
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

// inline reads the bytes of a version. No data: there are none.
func (v *view) inline(version []byte) (*metapb.InlineRow, error) {
	row := new(metapb.InlineRow)
	_, err := load(v.s, inlineKey(version), row)
	return row, err
}

// inlinePageMax bounds the inline bytes that come with a page of a listing; others are
// asked for by version.
const inlinePageMax = 1 << 20

// attachInline gives entries of a page their bytes.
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
