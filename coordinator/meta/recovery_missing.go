package meta

import (
	"encoding/binary"
	"errors"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// A missing row records that a replica lacks a blob. MissingCountRows count them by shard and
// volume, so that Apply can tell without a scan whether the move of a shard may end.

// The reasons in a MissingRow. The numbers are part of the on-disk format.
const (
	MissingUnconfirmed = 0 // the replica did not confirm the write
	MissingDamaged     = 1 // the replica has the blob, but its checksums fail
	MissingLost        = 2 // the replica should have the blob, but does not
)

// IsOnItsWay reports whether a gateway may still be sending the replica of a row. Only repair and
// the status may overlook such a row. A wrong clock cannot extend that beyond twice the usual time.
func IsOnItsWay(row *metapb.MissingRow, nowMs int64) bool {
	age := nowMs - row.SinceMs
	return row.Late && max(age, -age) < object.LateReplicaWait.Milliseconds()
}

// addMissing records that a replica lacks a blob. It replaces an existing missing row.
func (t *txn) addMissing(blob object.BlobID, volume, reason uint32, late bool) error {
	key := missingKey(blob[:], volume)
	_, found, err := t.Get(nil, key)
	if err != nil {
		return err
	}
	if !found {
		t.stats.missing++
		if err := t.countMissing(blob, volume, 1); err != nil {
			return err
		}
	}
	return t.store(key, &metapb.MissingRow{
		Blob: blob[:], Volume: volume, SinceIndex: t.index, SinceMs: t.c.TimeMs, Reason: reason, Late: late,
	})
}

// dropMissing removes a missing row, which must exist.
func (t *txn) dropMissing(blob object.BlobID, volume uint32) error {
	t.remove(missingKey(blob[:], volume))
	t.stats.missing--
	return t.countMissing(blob, volume, -1)
}

func (t *txn) countMissing(blob object.BlobID, volume uint32, by int64) error {
	s := t.m.shardOf(blob)
	if s == nil {
		return invariantError("blob %s is of no pool", blob)
	}
	key := missingCountKey(s.number, volume)
	row := new(metapb.MissingCountRow)
	if _, err := t.load(key, row); err != nil {
		return err
	}
	if row.Count = uint64(max(0, int64(row.Count)+by)); row.Count == 0 {
		t.remove(key)
		return nil
	}
	return t.store(key, row)
}

// forgetMissing removes the missing rows of a run.
func (t *txn) forgetMissing(run *metapb.Run) error {
	pools := []uint32{0}
	for _, g := range run.Ranges {
		if !slices.Contains(pools, g.Pool) {
			pools = append(pools, g.Pool)
		}
	}
	for _, pool := range pools {
		if err := t.forgetMissingIn(byte(pool), run.Base); err != nil {
			return err
		}
	}
	return nil
}

// forgetMissingIn removes the missing rows of a run's blobs in one pool. The IDs of those blobs
// begin with the pool, followed by the random part of the run's base.
func (t *txn) forgetMissingIn(pool byte, base []byte) error {
	prefix := tableKey(tableMissing, base[:idLen-counterLen])
	prefix[1] = pool
	return scanTable(t.b, prefix, func(k, _ []byte) (bool, error) {
		if len(k) != 1+idLen+numberLen {
			return false, invariantError("a malformed key of a missing row")
		}
		return true, t.dropMissing(object.BlobID(k[1:1+idLen]), binary.BigEndian.Uint32(k[1+idLen:]))
	})
}

// clearMissing removes the given missing rows, because their blobs were repaired or their runs were
// deleted. A row that was written again since the caller read it stays.
func (t *txn) clearMissing(op *metapb.ClearMissing, res *metapb.Result) error {
	if len(op.Rows) > collectMax {
		return refuse(errs.Invalid, "%d rows; at most %d at once", len(op.Rows), collectMax)
	}
	r := &metapb.ReleaseResult{Done: true}
	for _, x := range op.Rows {
		key := missingKey(x.Blob, x.Volume)
		row := new(metapb.MissingRow)
		found, err := t.load(key, row)
		if err != nil {
			return err
		}
		if found && row.SinceIndex == x.SinceIndex {
			if err := t.dropMissing(object.BlobID(row.Blob), row.Volume); err != nil {
				return err
			}
			r.Released++
		}
	}
	res.Value = &metapb.Result_Released{Released: r}
	return nil
}

// reportMissing adds missing rows for replicas that were found to lack a blob or to have a damaged
// one. It skips rows that exist already, and rows that shouldHaveBlob rejects.
func (t *txn) reportMissing(op *metapb.ReportMissing, res *metapb.Result) error {
	if len(op.Rows) > collectMax {
		return refuse(errs.Invalid, "%d rows; at most %d at once", len(op.Rows), collectMax)
	}
	r := &metapb.ReleaseResult{Done: true}
	for _, x := range op.Rows {
		if x.Reason > MissingLost {
			return refuse(errs.Invalid, "a row with reason %d", x.Reason)
		}
		belongs, err := t.shouldHaveBlob(x)
		if err != nil {
			return err
		}
		key := missingKey(x.Blob, x.Volume)
		_, known, err := t.Get(nil, key)
		if err != nil {
			return err
		}
		if !belongs || known {
			continue
		}
		r.Released++
		if err := t.addMissing(object.BlobID(x.Blob), x.Volume, x.Reason, false); err != nil {
			return err
		}
	}
	res.Value = &metapb.Result_Released{Released: r}
	return nil
}

// shouldHaveBlob reports whether the blob in x belongs to a referenced run, and whether the volume
// in x is a member or joining replica of the blob's shard.
func (t *txn) shouldHaveBlob(x *metapb.MissingRow) (bool, error) {
	id, err := object.BlobIDFrom(x.Blob)
	if err != nil {
		return false, refuse(errs.Invalid, "a row of a blob id of %d bytes", len(x.Blob))
	}
	s := t.m.shardOf(id)
	if s == nil {
		return false, nil
	}
	// A joining replica is still receiving its blobs, so an absent blob is not lost.
	if in := s.find(x.Volume); in&s.all == 0 || (x.Reason == MissingLost && in&s.members == 0) {
		return false, nil
	}
	run, base := new(metapb.RunRow), id.Run()
	found, err := t.load(runKey(base[:]), run)
	if !found || err != nil || run.References == 0 {
		return false, err
	}
	_, named := layout.Position(run.Run.GetRanges(), id)
	return named, nil
}

// missingCount returns how many blobs of a shard a volume lacks.
func (t *txn) missingCount(shard, volume uint32) (uint64, error) {
	row := new(metapb.MissingCountRow)
	_, err := t.load(missingCountKey(shard, volume), row)
	return row.Count, err
}

// checkNoneMissing refuses if any of the volumes lacks a blob of the shard.
func (t *txn) checkNoneMissing(shard uint32, volumes []uint32) error {
	for _, v := range volumes {
		n, err := t.missingCount(shard, v)
		if err != nil {
			return err
		}
		if n > 0 {
			return refuse(errs.Unavailable, "volume %d lacks %d blobs of shard %d", v, n, shard)
		}
	}
	return nil
}

func missingCountKey(shard, volume uint32) []byte {
	return appendNumber(appendNumber(appendNumber([]byte{tableMissingCounts}, layout.PoolOf(shard)), shard), volume)
}

// missingCounts returns how many blobs each replica of each shard lacks. It omits replicas that
// lack none.
func (v *view) missingCounts() (*metapb.MissingCountsAnswer, error) {
	r := new(metapb.MissingCountsAnswer)
	return r, scanTable(v.s, []byte{tableMissingCounts}, func(k, b []byte) (bool, error) {
		if len(k) != 1+3*numberLen {
			return false, errors.New("a malformed key of a missing count")
		}
		row := new(metapb.MissingCountRow)
		r.Counts = append(r.Counts, &metapb.MissingCount{
			Pool: binary.BigEndian.Uint32(k[1:]), Shard: binary.BigEndian.Uint32(k[5:]), Volume: binary.BigEndian.Uint32(k[9:]),
		})
		err := decodeRow(b, row)
		r.Counts[len(r.Counts)-1].Count = row.Count
		return true, err
	})
}
