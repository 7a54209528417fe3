package meta

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// A staged object is an inline object whose bytes wait to be moved to volumes. It has a StagedRow
// exactly as long as its ObjectRow has Staged set. StagedRows sort by version, so they form the
// mover's queue, oldest first.

// Limits of a page of staged objects, and so of one MoveStaged command.
const (
	stagedPageMax      = 1000
	stagedPageBytesMax = 4 << 20
)

func stagedKey(version []byte) []byte { return tableKey(tableStaged, version) }
func movedKey(key []byte) []byte      { return tableKey(tableMoved, key) }

// stage queues an object for the mover, or records its new key after a rename.
func (t *txn) stage(b *metapb.BucketRow, key string, o *metapb.ObjectRow) error {
	row := &metapb.StagedRow{BucketId: b.Id, Key: key}
	if len(o.InlineOf) > 0 {
		row.Version = o.Version
	}
	return t.store(stagedKey(inlineOf(o)), row)
}

// moveStaged makes staged objects point to their copies on volumes. Their version, size, time, lock
// and usage do not change. The inline bytes are removed immediately, so that the metadata stays
// small. A reader that found the old row gets the run from a MovedRow.
func (t *txn) moveStaged(op *metapb.MoveStaged, res *metapb.Result) error {
	worker, err := t.advancedWorker(op.Advance)
	if err != nil {
		return err
	}
	if err := t.checkMoves(op.Items); err != nil {
		return err
	}
	staged, err := t.readVersions(op.Items, stagedKey)
	if err != nil {
		return err
	}
	shared, err := t.readVersions(op.Items, sharedKey)
	if err != nil {
		return err
	}
	out, moved := new(metapb.MoveResult), new(metapb.MovedRow)
	for i, item := range op.Items {
		if err := t.checkUnpublished(item.Written.Run); isRefusal(err, errs.Conflict) {
			// An earlier command has published this run. It is not reported as skipped, because the caller
			// would then abort its blobs.
			continue
		} else if err != nil {
			return err
		}
		done, err := t.moveItem(item, staged[i], shared[i])
		switch {
		case err != nil:
			return err
		case done:
			moved.Versions, moved.Runs = append(moved.Versions, item.Version), append(moved.Runs, item.Written.Run)
		default:
			out.Skipped = append(out.Skipped, uint32(i))
		}
	}
	if n := len(moved.Versions); n > 0 {
		key := slices.Concat(moved.Versions[n-1], moved.Versions[0])
		if err := t.store(movedKey(key), moved); err != nil {
			return err
		}
		if err := t.enqueue(&metapb.QueueRow{Moved: key}); err != nil {
			return err
		}
	}
	if err := t.storeWorker(worker, res); err != nil {
		return err
	}
	res.Value = &metapb.Result_Moved{Moved: out}
	return nil
}

// checkMoves validates the items of a MoveStaged command.
func (t *txn) checkMoves(items []*metapb.MoveItem) error {
	if len(items) > stagedPageMax {
		return refuse(errs.Invalid, "%d objects; at most %d are moved at once", len(items), stagedPageMax)
	}
	var last []byte
	for _, item := range items {
		base := item.GetWritten().GetRun().GetBase()
		if len(item.Version) != versionLen || bytes.Compare(item.Version, last) <= 0 || len(base) != idLen || item.Written.Inline != nil {
			return refuse(errs.Invalid, "a move needs ascending versions, each with a run")
		}
		last = item.Version
		// Load the blocks of the run filter now, while the transaction has no pending changes for
		// loadBlock to scan.
		if _, err := t.m.runFilter.definitelyAbsent(t, base); err != nil {
			return err
		}
	}
	return nil
}

// readVersions returns, for each item, the stored row under the key that keyOf makes of its
// version. The value is nil if there is no row. The versions ascend, so one iterator finds all the
// rows, and the keys between two rows cost no lookup.
func (t *txn) readVersions(items []*metapb.MoveItem, keyOf func(version []byte) []byte) (rows []change, err error) {
	if len(items) == 0 {
		return nil, nil
	}
	it, err := t.b.Iter(keyOf(items[0].Version), append(keyOf(items[len(items)-1].Version), 0))
	if err != nil {
		return nil, err
	}
	defer func() { err = cmp.Or(err, it.Close()) }()
	rows = make([]change, len(items))
	more := it.First()
	for i, item := range items {
		key := keyOf(item.Version)
		rows[i].key = key
		if more && bytes.Compare(it.Key(), key) < 0 {
			more = it.SeekGE(key)
		}
		if more && bytes.Equal(it.Key(), key) {
			value, err := it.Value()
			if err != nil {
				return nil, err
			}
			rows[i].value, more = append([]byte{}, value...), it.Next()
		}
	}
	return rows, nil
}

// moveItem makes one staged object point to its run. staged and shared are the stored StagedRow and
// SharedRow of its version. It returns false if the object is no longer staged.
func (t *txn) moveItem(item *metapb.MoveItem, staged, shared change) (bool, error) {
	t.ahead = staged
	at, row, err := t.stagedObject(item.Version)
	if err != nil || row == nil {
		return false, err
	}
	w := item.Written
	if err := t.verifyWrite(w, row.Size); err != nil {
		return false, err
	}
	inline := new(metapb.InlineRow)
	if row.Seal != nil {
		if _, err := t.load(inlineKey(item.Version), inline); err != nil {
			return false, err
		}
	}
	if (inline.Cipher != nil || w.Run.Cipher != nil) && !proto.Equal(inline.Cipher, w.Run.Cipher) {
		return false, refuse(errs.Invalid, "the run of version %x has another cipher than its inline bytes", item.Version)
	}
	if err := t.publishRun(w); err != nil {
		return false, err
	}
	t.remove(stagedKey(item.Version))
	t.ahead = shared
	if kept, err := t.changeInline(row, liveRef, noRef); err != nil {
		return false, err
	} else if !kept { // shared bytes stay, because the history still reads them
		t.remove(inlineKey(item.Version))
	}
	t.countStats(row, -1)
	row.Inline, row.InlineOf = false, nil
	row.Staged = false
	object.SetRun(row, w.Run)
	t.countStats(row, 1)
	return true, t.store(at, row)
}

// stagedObject returns the key and the row of the staged object whose InlineRow is stored under
// version. The row is nil if there is no such object.
func (t *txn) stagedObject(version []byte) (at []byte, row *metapb.ObjectRow, err error) {
	var s metapb.StagedRow
	if found, err := t.load(stagedKey(version), &s); err != nil || !found {
		return nil, nil, err
	}
	if len(s.Version) > 0 {
		version = s.Version
	}
	at = objectKey(s.BucketId, s.Key)
	row, err = t.objectRow(at)
	if err == nil && !bytes.Equal(row.GetVersion(), version) {
		at, row = versionKey(s.BucketId, s.Key, version), new(metapb.ObjectRow)
		_, err = t.load(at, row)
	}
	if err == nil && !(row.Staged && bytes.Equal(row.Version, version)) {
		err = invariantError("version %x of %q is queued for a move and not staged", version, s.Key)
	}
	return at, row, err
}

// staged returns a page of the staged objects with their bytes, oldest first.
func (v *view) staged(q *metapb.StagedQuery) (*metapb.StagedAnswer, error) {
	a, size := new(metapb.StagedAnswer), 0
	limit := int(clampLimit(q.Limit, stagedPageMax, stagedPageMax))
	return a, scan(v.s, append(stagedKey(q.After), 0), []byte{tableStaged + 1}, func(k, _ []byte) (bool, error) {
		if a.Truncated = len(a.Objects) == limit || size >= stagedPageBytesMax-object.InlineMax; a.Truncated {
			return false, nil
		}
		row, err := v.inline(k[1:])
		a.Objects = append(a.Objects, &metapb.StagedObject{Version: bytes.Clone(k[1:]), Inline: row})
		size += len(object.InlineBytes(row))
		return true, err
	})
}

// inlines returns the inline bytes of the given versions or, for those that the mover has moved,
// their runs.
func (v *view) inlines(q *metapb.InlinesQuery) (*metapb.InlinesAnswer, error) {
	if len(q.Versions) > batchOpsMax {
		return nil, refuse(errs.Invalid, "%d versions; at most %d at once", len(q.Versions), batchOpsMax)
	}
	a, size := new(metapb.InlinesAnswer), 0
	moves := map[string]*metapb.MovedRow{}
	for _, version := range q.Versions {
		if size >= inlineAnswerMax {
			break
		}
		row, err := v.inline(version)
		found := &metapb.InlineBytes{Row: row}
		if err == nil && len(object.InlineBytes(row)) == 0 {
			found.Row = nil
			found.Moved, err = v.movedTo(version, moves)
		}
		if err != nil {
			return nil, err
		}
		a.Found, size = append(a.Found, found), size+len(object.InlineBytes(row))
	}
	return a, nil
}

// movedTo returns the run that the inline bytes of a version were moved to, or nil. The mover works
// in version order, so the first MovedRow in the scan usually has it. decoded caches the rows
// between calls.
func (v *view) movedTo(version []byte, decoded map[string]*metapb.MovedRow) (run *metapb.Run, err error) {
	err = scan(v.s, movedKey(version), []byte{tableMoved + 1}, func(k, value []byte) (bool, error) {
		if bytes.Compare(version, k[1+versionLen:]) < 0 {
			return true, nil
		}
		row := decoded[string(k)]
		if row == nil {
			row = new(metapb.MovedRow)
			if err := decodeRow(value, row); err != nil {
				return false, err
			}
			decoded[string(k)] = row
		}
		if i, found := slices.BinarySearchFunc(row.Versions, version, bytes.Compare); found {
			run = row.Runs[i]
		}
		return run == nil, nil
	})
	return run, err
}
