package payload

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"minikv/proto/metapb"
)

// Any k pieces give a stripe's bytes. A far read of a whole blob takes those that are nearest, and
// among equally near ones those whose volumes have the least to send, so that all links stay busy.
// A parity piece is read into the place of the data piece that it stands in for.

// choosePieces sets the source of each range, which together are the whole blob. The caller must
// call done after the reads.
func (r *stripeRead) choosePieces(l *metapb.Layout, segments []pieceRange) (done func()) {
	near := &r.s.proximity
	type piece struct {
		slot, distance int
		reads          int64
	}
	r.s.choosing.Lock() // concurrent reads must see each other's choices
	defer r.s.choosing.Unlock()
	var pieces []piece
	for slot, state := range r.slots {
		if !state.avoided {
			pieces = append(pieces, piece{slot, near.distanceOf(l, state.volumes[0]), near.readCount(state.volumes[0]).Load()})
		}
	}
	slices.SortStableFunc(pieces, func(a, b piece) int {
		return cmp.Or(cmp.Compare(a.distance, b.distance), cmp.Compare(a.reads, b.reads))
	})
	pieces = pieces[:len(segments)]
	isChosen := func(slot int) bool { return slices.ContainsFunc(pieces, func(p piece) bool { return p.slot == slot }) }
	parity := slices.DeleteFunc(slices.Clone(pieces), func(p piece) bool { return p.slot < len(segments) })
	var counts []*atomic.Int64
	for i := range segments {
		if !isChosen(i) {
			segments[i].source, parity = parity[0].slot, parity[1:]
		}
		count := near.readCount(r.slots[segments[i].source].volumes[0])
		count.Add(1)
		counts = append(counts, count)
	}
	return func() {
		for _, count := range counts {
			count.Add(-1)
		}
	}
}

// readParity fills dst with a whole parity piece. It reads the stripe's checksums at the same time,
// which saves a round trip.
func (r *stripeRead) readParity(ctx context.Context, volumes []uint32, slot int, dst []byte) (sums []byte, err error) {
	id, sums := r.id.Sibling(slot), make([]byte, r.shape.SumsLen())
	var sumsErr error
	var wg sync.WaitGroup
	wg.Go(func() { sumsErr = r.s.readSlot(ctx, volumes, id, sums, r.shape.Part) })
	err = r.s.readSlot(ctx, volumes, id, dst, 0)
	wg.Wait()
	if err := cmp.Or(err, sumsErr); err != nil {
		return nil, err
	}
	return sums, nil
}

// decodeInPlace replaces the parity pieces in buf with the data that they stand in for. If that is
// not possible, it marks their ranges as not fetched.
func (r *stripeRead) decodeInPlace(ctx context.Context, segments []pieceRange, buf []byte) {
	if !slices.ContainsFunc(segments, pieceRange.hasParity) {
		return
	}
	complete := !slices.ContainsFunc(segments, func(g pieceRange) bool { return !g.fetched })
	decoded := complete && r.decodeSteps(ctx, segments, buf) == nil
	for i, g := range segments {
		if !g.hasParity() {
			continue
		}
		segments[i].fetched = decoded
		if decoded && r.slots[g.slot].avoided {
			r.s.counts.degradedReads.Add(1)
		}
	}
}

// decodeSteps decodes 256 KiB of each piece at a time, and verifies the result (I24).
func (r *stripeRead) decodeSteps(ctx context.Context, segments []pieceRange, buf []byte) error {
	last, part := segments[len(segments)-1], r.shape.Part
	if !last.hasParity() {
		clear(buf[last.at+last.n : last.at+part]) // the padding
	}
	wanted := slices.DeleteFunc(slices.Clone(segments), func(g pieceRange) bool { return !g.hasParity() })
	paid, err := r.s.decoding.acquire(ctx, nil, int64(len(wanted)*chunkMiddle))
	if err != nil {
		return err
	}
	defer paid.release()
	out := make([]*chunk, len(wanted))
	for i := range out {
		out[i] = newChunk(classFor(chunkMiddle), grant{})
		defer out[i].release()
	}
	have := make([][]byte, len(r.slots))
	for off := 0; off < part; off += chunkMiddle {
		n := min(chunkMiddle, part-off)
		for _, g := range segments {
			have[g.source] = buf[g.at+off:][:n]
		}
		for i, g := range wanted {
			if err := r.shape.Reconstruct(out[i].buf[:n], g.slot, off, have, r.slots[g.source].sums); err != nil {
				return err
			}
		}
		for i, g := range wanted {
			copy(buf[g.at+off:], out[i].buf[:n])
		}
	}
	return nil
}
