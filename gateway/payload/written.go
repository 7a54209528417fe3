package payload

import (
	"context"
	"slices"

	"minikv/internal/digest/crc32c"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// Written returns the description of the write for a proposal: the run, and the volumes that have
// confirmed each blob, according to the current shard table. For an inline body, the result
// contains the data itself. For an empty body, it is nil.
//
// If the proposal is refused with errs.StaleShardEpoch, the caller refreshes the layout and calls
// Written again. A confirmation stays valid when its shard's epoch increases, because a member
// keeps the blobs that it confirmed, and a move copies the blobs that members have. Written lists
// only volumes that still belong to the shard. If those are no longer a write quorum, it first
// copies the blobs to the current replicas, and repeats that if the shard moves again, until ctx is
// done. It returns errs.Unavailable or errs.StorageFull if the blobs cannot be copied.
func (w *Write) Written(ctx context.Context) (*metapb.Written, error) {
	if w.size == 0 {
		return nil, nil
	}
	if w.inline != nil {
		row := &metapb.InlineRow{Crc: crc32c.Checksum(w.inline), Cipher: w.cipherParams}
		if w.cipherParams != nil {
			row.Sealed = w.inline
		} else {
			row.Data = w.inline
		}
		return &metapb.Written{Inline: row}, nil
	}
	for f := (follower{w: w}); ; {
		t, err := tableOf(w.s.placement.Layout())
		if err != nil {
			return nil, err
		}
		if w.code != 0 && layout.Pool(t.l, uint32(w.code)) == nil {
			return nil, errs.E("payload.Written", errs.Unavailable, "the %v pool was removed during the upload", w.code)
		}
		out, moved := w.writtenBy(t)
		if moved == nil {
			return out, nil
		}
		if err := f.follow(ctx, t, moved); err != nil {
			return nil, errs.Wrap("payload.Written", err)
		}
	}
}

// writtenBy builds the result of Written for the table t. moved lists the blobs that lack a quorum
// in t because their shards have moved; if there are any, out is incomplete.
func (w *Write) writtenBy(t table) (out *metapb.Written, moved []*attempt) {
	w.mu.Lock()
	defer w.mu.Unlock()
	out = &metapb.Written{
		LowestEpoch: w.epoch,
		Run:         &metapb.Run{Base: w.base[:], BlobSize: uint32(w.blobBytes), Length: w.size, Ranges: w.ranges(), Cipher: w.cipherParams},
	}
	if w.frames != nil {
		out.Run.Frames = &metapb.Frames{Length: w.size, BlobSize: uint32(w.blobBytes)}
		out.Run.Length, out.Run.BlobSize = w.Size(), 0
	}
	if o := w.original; o != nil {
		// A rewrite copies the stored bytes, so they keep the original's format.
		out.Run.BlobSize = o.BlobSize
		out.Run.Length = o.Length
		out.Run.Cipher = o.Cipher
		out.Run.Frames = o.Frames
	}
	var byShard map[uint32]*metapb.ShardWrite
	if len(w.attempts) > 1 {
		byShard = make(map[uint32]*metapb.ShardWrite, min(len(w.attempts), len(t.l.Shards)))
	}
	for a := range w.each {
		if !a.isSafeIn(t) {
			moved = append(moved, a)
			continue
		}
		row := t.shard(a.id)
		s := byShard[row.Shard]
		if s == nil {
			s = &metapb.ShardWrite{Shard: row.Shard, Epoch: row.Epoch}
			if byShard != nil {
				byShard[row.Shard] = s
			}
			out.Shards = append(out.Shards, s)
		}
		c := confirmationOf(s, a.confirmedMembers(row), a.lateMembers())
		c.Counters = append(c.Counters, a.id.Counter())
	}
	return out, moved
}

// each yields the latest attempt of every replicated blob and every piece. The caller must hold
// w.mu.
func (w *Write) each(yield func(*attempt) bool) {
	for _, a := range w.attempts {
		for p := range a.each {
			if !yield(p) {
				return
			}
		}
	}
}

// ranges returns the counters of the blobs as ranges, in the order of the body. The caller must
// hold w.mu.
func (w *Write) ranges() []*metapb.CounterRange {
	var out []*metapb.CounterRange
	for _, a := range w.attempts {
		c, pool := a.id.Counter(), uint32(a.id.Pool())
		if n := len(out); n > 0 && out[n-1].Pool == pool && out[n-1].First+out[n-1].Count == c {
			out[n-1].Count++
			continue
		}
		out = append(out, &metapb.CounterRange{First: c, Count: 1, Pool: pool})
	}
	return out
}

// confirmedMembers returns, in ascending order, the volumes that have confirmed the blob and are
// members of the shard or are joining it. The caller must hold w.mu.
func (a *attempt) confirmedMembers(row *metapb.ShardRow) []uint32 {
	out := make([]uint32, 0, len(a.confirmed))
	for _, v := range a.confirmed {
		if slices.Contains(row.Members, v) || slices.Contains(row.Joining, v) {
			out = append(out, v)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// lateMembers returns the volumes that the decision may record as still receiving the blob. The
// caller must hold w.mu.
func (a *attempt) lateMembers() []uint32 {
	if len(a.pending) == 0 {
		return nil
	}
	return a.lateVolumes()
}

// confirmationOf returns the Confirmation in s that has exactly these volumes, and creates it if
// necessary.
func confirmationOf(s *metapb.ShardWrite, volumes, late []uint32) *metapb.Confirmation {
	for _, c := range s.Confirmations {
		if slices.Equal(c.Volumes, volumes) && slices.Equal(c.Late, late) {
			return c
		}
	}
	c := &metapb.Confirmation{Volumes: volumes, Late: late}
	s.Confirmations = append(s.Confirmations, c)
	return c
}

// Base returns the base id of the write's run.
func (w *Write) Base() object.RunBase { return w.base }
