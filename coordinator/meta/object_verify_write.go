package meta

import (
	"cmp"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// confirmed is a set of replicas that have confirmed one blob of a run.
type confirmed struct {
	counter uint32 // the blob's counter in its run
	shard   *shard
	by      uint64 // bit mask of the shard's volumes
	late    uint64 // bit mask of the volumes that the gateway is still sending to
}

// unconfirmed is a replica that has not confirmed a write.
type unconfirmed struct {
	missingAt
	late bool
}

// missingAt is a replica that lacks a blob.
type missingAt struct {
	blob   object.BlobID
	volume uint32
}

// verifyWrite checks that the data of a write may be published. A run must not be older than the
// horizon, must have been placed under the current shard epochs, and must have each blob confirmed
// by a quorum of distinct replicas (M5). The replicas that did not confirm are left in t.missing
// for publishRun.
func (t *txn) verifyWrite(w *metapb.Written, size uint64) error {
	t.missing = t.missing[:0]
	if w == nil {
		if size > 0 {
			return refuse(errs.Invalid, "%d bytes without a run", size)
		}
		return nil
	}
	if w.Inline != nil {
		return verifyInline(w, size)
	}
	if w.Staged {
		return refuse(errs.Invalid, "only inline bytes can be staged")
	}
	if size == 0 || w.GetRun().GetLength() != size {
		return refuse(errs.Invalid, "a run of %d bytes for an object of %d", w.GetRun().GetLength(), size)
	}
	if c := t.m.cluster; w.LowestEpoch < c.Horizon {
		return refuse(errs.StaleEpoch, "prepared in epoch %d; the horizon is %d", w.LowestEpoch, c.Horizon)
	} else if w.LowestEpoch > c.Epoch {
		return refuse(errs.Invalid, "prepared in epoch %d; it is epoch %d", w.LowestEpoch, c.Epoch)
	}
	if err := checkRun(w.Run); err != nil {
		return err
	}
	pool := t.m.pools[uint32(w.Run.Base[0])]
	// The base of a run always names pool 0. Its ranges name any erasure-coded pools.
	if pool == nil || pool.Pool != 0 {
		return refuse(errs.Invalid, "there is no pool %d", w.Run.Base[0])
	}
	if err := t.collectConfirmations(w); err != nil {
		return err
	}
	return t.countQuorums(w.Run, pool)
}

// checkRun checks that a run is well-formed: its ranges ascend, and name exactly as many blobs as
// its length needs.
func checkRun(r *metapb.Run) error {
	blobSize, length := object.StreamOf(r)
	switch {
	case len(r.Base) != object.BlobIDLen || object.BlobID(r.Base).Counter() != 0:
		return refuse(errs.Invalid, "the run's base is malformed")
	case blobSize == 0 || r.Length == 0 || r.Length > object.PartBytesMax:
		return refuse(errs.Invalid, "a run of %d bytes in blobs of %d", r.Length, blobSize)
	}
	if err := checkFrames(r); err != nil {
		return err
	}
	next, blobs := uint64(0), uint64(0)
	for _, g := range r.Ranges {
		if g.Count == 0 || uint64(g.First) < next || uint64(g.First)+uint64(g.Count) > object.CountersMax {
			return refuse(errs.Invalid, "the run's ranges are out of order")
		}
		next = uint64(g.First) + uint64(g.Count)
		blobs += uint64(g.Count)
	}
	if need := (length + uint64(blobSize) - 1) / uint64(blobSize); blobs != need {
		return refuse(errs.Invalid, "the run names %d blobs and needs %d", blobs, need)
	}
	return nil
}

// collectConfirmations fills t.confirm with the confirmations of a write, sorted by blob counter
// and slot. It refuses a write that was placed under an old shard epoch.
func (t *txn) collectConfirmations(w *metapb.Written) error {
	t.confirm = t.confirm[:0]
	for _, sw := range w.Shards {
		s := t.m.shard(sw.Shard)
		if s == nil {
			return refuse(errs.Invalid, "there is no shard %d", sw.Shard)
		}
		if s.epoch != sw.Epoch {
			return refuse(errs.StaleShardEpoch, "shard %d is at epoch %d, the write was placed at %d", s.number, s.epoch, sw.Epoch)
		}
		for _, c := range sw.Confirmations {
			var by, late uint64
			for _, v := range c.Volumes {
				by |= s.find(v)
			}
			for _, v := range c.Late {
				late |= s.find(v)
			}
			for _, n := range c.Counters {
				t.confirm = append(t.confirm, confirmed{n, s, by, late})
			}
		}
	}
	slices.SortStableFunc(t.confirm, func(a, b confirmed) int {
		return cmp.Or(cmp.Compare(a.counter, b.counter), cmp.Compare(a.shard.slot, b.shard.slot))
	})
	return nil
}

// countQuorums checks that t.confirm has a write quorum for each blob of a run, and adds the other
// replicas to t.missing. Each piece of a stripe needs the quorum of its slot, which is the slot's
// only member (I23).
func (t *txn) countQuorums(run *metapb.Run, pool *metapb.PoolRow) error {
	rest := t.confirm
	for _, g := range run.Ranges {
		code, coded := object.CodeOf(g.Pool)
		if g.Pool != 0 && (!coded || g.First+g.Count > object.StripeCountersMax) {
			return refuse(errs.Invalid, "the run has a malformed range of pool %d", g.Pool)
		}
		for n := g.First; n < g.First+g.Count; n++ {
			for slot := range max(1, code.Pieces()) {
				blob := object.RunBase(run.Base).Piece(code, n, slot)
				// The confirmations are in the order of the blobs, so those of this one are at the front.
				// by has a bit for each volume of the shard that has confirmed it.
				var by, late uint64
				var s *shard
				for ; len(rest) > 0 && rest[0].counter == n && (!coded || rest[0].shard.slot <= slot); rest = rest[1:] {
					s = rest[0].shard
					by |= rest[0].by
					late |= rest[0].late
					if s.number != blob.Shard(pool.Shards) {
						return refuse(errs.Invalid, "blob %d does not belong to shard %d", n, s.number)
					}
				}
				if s == nil || !s.quorum(by) {
					return refuse(errs.Unavailable, "blob %d was not confirmed by a write quorum", n)
				}
				lacking := s.all &^ by
				for i, v := range s.volumes {
					if lacking>>i&1 != 0 {
						t.missing = append(t.missing, unconfirmed{missingAt{blob, v}, late>>i&1 != 0})
					}
				}
			}
		}
	}
	if len(rest) > 0 {
		return refuse(errs.Invalid, "blob %d was confirmed and is not of the run", rest[0].counter)
	}
	return nil
}

// publishRun writes the row of a verified run with one reference, and missing rows for the replicas
// that did not confirm. The caller must have called checkUnpublished.
func (t *txn) publishRun(w *metapb.Written) error {
	if w == nil {
		return nil
	}
	key := runKey(w.Run.Base)
	t.m.runFilter.add(w.Run.Base)
	t.countStripes(w.Run, 1)
	t.countWritten(int(w.Run.Length), 0)
	for _, x := range t.missing {
		if err := t.addMissing(x.blob, x.volume, MissingUnconfirmed, x.late); err != nil {
			return err
		}
	}
	return t.store(key, &metapb.RunRow{Epoch: w.LowestEpoch, Run: w.Run, References: 1})
}

// checkUnpublished refuses a run that already has a row. Such a run is referenced or queued for
// deletion, and its reference count must never rise from 0 (M3).
func (t *txn) checkUnpublished(r *metapb.Run) error {
	if r == nil {
		return nil
	}
	if not, err := t.m.runFilter.definitelyAbsent(t, r.Base); not || err != nil {
		return err
	}
	_, found, err := t.Get(nil, runKey(r.Base))
	if found {
		return refuse(errs.Conflict, "the run is published already")
	}
	return err
}
