package payload

import (
	"context"
	"slices"

	"minikv/internal/crc32c"
	"minikv/internal/errs"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// Written says what was prepared and who confirmed it, in the terms of the shard table as it is
// now; nil for an empty body. A body that went to no volume is given itself.
//
// After errs.StaleShardEpoch of the decision the caller refreshes the layout and asks again: a
// confirmation stays true when its shard's epoch rises, since a member keeps what it confirmed, and
// a move copies what members have. Only volumes that still belong to the shard are listed. Where
// they are no write quorum of it any more, the blobs are first brought to those of now, as often as
// it moves while ctx lasts. errs.Unavailable, errs.StorageFull: they can't be.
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

// writtenBy is Written by one table, or the blobs whose shards have moved away from those that have
// them.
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
	var byShard map[uint32]*metapb.ShardWrite
	if len(w.attempts) > 1 {
		byShard = make(map[uint32]*metapb.ShardWrite, min(len(w.attempts), len(t.l.Shards)))
	}
	for a := range w.each {
		row := t.shard(a.id)
		volumes := a.confirmedMembers(row)
		if !t.hasQuorum(row, func(v uint32) bool { return contains(volumes, v) }) {
			moved = append(moved, a)
			continue
		}
		s := byShard[row.Shard]
		if s == nil {
			s = &metapb.ShardWrite{Shard: row.Shard, Epoch: row.Epoch}
			if byShard != nil {
				byShard[row.Shard] = s
			}
			out.Shards = append(out.Shards, s)
		}
		confirm(s, volumes, a.id.Counter())
	}
	return out, moved
}

// each yields the latest attempt of every replicated blob and every piece. The caller holds mu.
func (w *Write) each(yield func(*attempt) bool) {
	for _, a := range w.attempts {
		for p := range a.each {
			if !yield(p) {
				return
			}
		}
	}
}

// ranges are the counters in the order of the body. The caller holds mu.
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

// confirmedMembers is who confirmed and still belongs to the shard, ascending. The caller holds
// w.mu.
func (a *attempt) confirmedMembers(row *metapb.ShardRow) []uint32 {
	out := make([]uint32, 0, len(a.confirmed))
	for _, v := range a.confirmed {
		if contains(row.Members, v) || contains(row.Joining, v) {
			out = append(out, v)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// confirm adds a blob to the confirmation of exactly these volumes.
func confirm(s *metapb.ShardWrite, volumes []uint32, counter uint32) {
	for _, c := range s.Confirmations {
		if slices.Equal(c.Volumes, volumes) {
			c.Counters = append(c.Counters, counter)
			return
		}
	}
	s.Confirmations = append(s.Confirmations, &metapb.Confirmation{Volumes: volumes, Counters: []uint32{counter}})
}

// Base is the run's base id.
func (w *Write) Base() object.RunBase { return w.base }
