package payload

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/storage/stripe"
	"minikv/proto/metapb"
)

// stripeRead is one read of a range of an erasure-coded blob.
type stripeRead struct {
	s     *Store
	id    object.BlobID // id of any piece of the stripe
	shape stripe.Shape
	slots []slotState
	far   bool // see readOp.far
	end   int  // see readOp.end
}

// slotState is the state of one piece of the stripe during a stripeRead.
type slotState struct {
	volumes []uint32     // volumes that may have the piece
	avoided bool         // the piece's volume is down or slow
	err     error        // set if reading the piece has failed
	sums    []byte       // the piece's copy of the stripe's checksums; nil until read
	watch   *watchedRead // of the running read of the piece, or nil
}

// pieceRange is the part of a read that lies in one data piece.
type pieceRange struct {
	slot    int
	source  int // the slot that is read
	off     int // offset in the piece
	at, n   int // offset and length in the destination buffer
	fetched bool
}

// hasParity reports whether a parity piece is read in place of the range; see choosePieces.
func (g pieceRange) hasParity() bool { return g.source != g.slot }

// fetchStripe is the equivalent of fetchFrom for an erasure-coded blob. It reads the range
// concurrently from the data pieces that hold it, and reconstructs the parts that it could not
// read.
func (s *Store) fetchStripe(ctx context.Context, l *metapb.Layout, p readOp, c *chunk) (*chunk, error) {
	code, group := p.id.Code(), layout.Group(l, p.id.Shard(1))
	if !code.Valid() || len(group) != code.Pieces() {
		return c, errs.E("payload.fetch", errs.Unavailable, "the cluster has no pool with the code %v", code)
	}
	r := &stripeRead{s: s, id: p.id, shape: stripe.Of(code, p.blobLen), far: p.far, end: int(p.end)}
	usable := r.findSlots(group)
	segments := make([]pieceRange, 0, 2)
	for at := 0; at < p.n; {
		off := int(p.off) + at
		g := pieceRange{slot: off / r.shape.Part, off: off % r.shape.Part, at: p.bufOffset + at}
		g.source, g.n = g.slot, min(p.n-at, r.shape.Part-g.off)
		segments, at = append(segments, g), at+g.n
	}
	wholeBlob := p.n == p.blobLen && len(segments) == code.Data()
	fitsPadding := p.bufOffset+code.Data()*r.shape.Part <= len(c.buf)
	if p.far && wholeBlob && fitsPadding && usable >= code.Data() {
		defer r.choosePieces(l, segments)()
	}
	c = r.readDirect(ctx, segments, c, usable < code.Data())
	r.decodeInPlace(ctx, segments, c.buf)
	for _, g := range segments {
		if g.fetched {
			continue
		}
		if err := r.reconstruct(r.withEnd(ctx, g.slot, g.off), g.slot, g.off, c.buf[g.at:][:g.n]); err != nil {
			return c, err
		}
	}
	return c, p.decrypt(c.buf)
}

// findSlots sets the volumes of each piece, and returns how many pieces are on healthy ones.
func (r *stripeRead) findSlots(group []*metapb.ShardRow) (usable int) {
	s, room := r.s, make([]uint32, len(group))
	r.slots = make([]slotState, len(group))
	for slot, row := range group {
		volumes := readers(room[slot:slot:slot+1], row)
		if len(volumes) > 1 && s.avoided(volumes[0]) && !s.avoided(volumes[1]) {
			volumes[0], volumes[1] = volumes[1], volumes[0]
		}
		r.slots[slot] = slotState{volumes: volumes, avoided: len(volumes) == 0 || s.avoided(volumes[0])}
		if !r.slots[slot].avoided {
			usable++
		}
	}
	return usable
}

// state returns the state of the running reads of pieces.
func (r *stripeRead) state() readsState {
	w := r.s.newReadsState()
	for _, slot := range r.slots {
		if slot.watch != nil {
			w.add(slot.watch)
		}
	}
	return w
}

// forgetReads is called when the running reads are given up.
func (r *stripeRead) forgetReads() {
	for i := range r.slots {
		r.slots[i].watch = nil
	}
}

// withEnd tells the volume how far the data of a slot will be read, if that is beyond the offset.
func (r *stripeRead) withEnd(ctx context.Context, slot, offset int) context.Context {
	end := min(r.end-slot*r.shape.Part, r.shape.Part)
	if end <= offset {
		return ctx
	}
	return object.WithReadEnd(ctx, int64(end))
}

// readSlot fills dst from one piece, and tries the volumes in order until one succeeds.
func (s *Store) readSlot(ctx context.Context, volumes []uint32, id object.BlobID, dst []byte, off int) error {
	if len(volumes) == 0 {
		return errs.E("payload.fetch", errs.Unavailable, "the slot of piece %v has no volume", id)
	}
	var v failureCounts
	var err error
	for _, number := range volumes {
		if err = s.readFrom(ctx, number, readOp{id: id, off: int64(off), n: len(dst)}, dst); err == nil {
			return nil
		}
		v.add(err)
	}
	return v.error(id, err)
}

// readDirect reads each range from the data piece that holds it, and marks the successful ones as
// fetched. It skips pieces on slow or down volumes unless all is true. If the remaining reads
// stall, they keep c, so readDirect returns a new chunk with the data fetched so far.
func (r *stripeRead) readDirect(ctx context.Context, segments []pieceRange, c *chunk, all bool) *chunk {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer r.forgetReads()
	type answer struct {
		g    *pieceRange
		sums []byte
		err  error
	}
	answers, running := make(chan answer, len(segments)), 0
	for i := range segments {
		g := &segments[i]
		slot := r.slots[g.source]
		if slot.avoided && !all {
			continue
		}
		ctx, watch := watchRead(ctx, r.far)
		r.slots[g.source].watch = watch
		dst := c.buf[g.at:]
		running++
		go func() {
			if g.hasParity() {
				sums, err := r.readParity(ctx, slot.volumes, g.source, dst[:r.shape.Part])
				answers <- answer{g, sums, err}
				return
			}
			answers <- answer{g, nil, r.s.readSlot(r.withEnd(ctx, g.slot, g.off+g.n), slot.volumes, r.id.Sibling(g.slot), dst[:g.n], g.off)}
		}()
	}
	slow := time.NewTimer(r.s.hedge)
	defer slow.Stop()
	for running > 0 {
		select {
		case a := <-answers:
			running--
			a.g.fetched = a.err == nil
			slot := &r.slots[a.g.source]
			slot.sums, slot.err = a.sums, a.err
			slot.watch = nil
		case <-slow.C:
			if patience := r.state().patience; patience > 0 && ctx.Err() == nil {
				slow.Reset(patience)
				continue
			}
			old := c.buf
			c = c.replace()
			for _, g := range segments {
				slot := &r.slots[g.source]
				if g.fetched {
					copy(c.buf[g.at:][:g.n], old[g.at:])
				} else if slot.watch != nil && !slot.avoided {
					r.avoid(slot)
				}
			}
			return c
		}
	}
	return c
}

// avoid marks a piece as slow for this read, and its volume as suspected.
func (r *stripeRead) avoid(slot *slotState) {
	slot.avoided = true
	if len(slot.volumes) > 0 {
		r.s.suspect(slot.volumes[0])
	}
}

// reconstruct fills dst with the bytes at offset off of a slot's piece, computed from the other
// pieces in steps.
func (r *stripeRead) reconstruct(ctx context.Context, slot, off int, dst []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	from := off - off%stripe.BlockBytes
	to := min(r.shape.Part, (off+len(dst)+stripe.BlockBytes-1)/stripe.BlockBytes*stripe.BlockBytes)
	class := classFor(min(to-from, r.stepBytes()))
	// Acquire all the memory in one step, so that no read waits for this budget while it holds a part
	// of it.
	paid, err := r.s.decoding.acquire(ctx, nil, int64((len(r.slots)+1)*chunkSizes[class]))
	if err != nil {
		return err
	}
	defer paid.release()
	out := newChunk(class, grant{})
	defer out.release()
	for ; from < to; from += len(out.buf) {
		blocks := out.buf[:min(len(out.buf), to-from)]
		n, whole := len(blocks), off == from && len(dst) >= len(blocks)
		if whole {
			blocks = dst[:n]
		}
		if err := r.reconstructBlocks(ctx, slot, from, blocks); err != nil {
			return err
		}
		if !whole {
			n = copy(dst, blocks[off-from:])
		}
		dst, off = dst[n:], off+n
	}
	r.s.counts.degradedReads.Add(1)
	return nil
}

// stepBytes returns the size of the steps of a reconstruction. Each takes a round trip, so far
// reads make larger ones if there is memory for several of them.
func (r *stripeRead) stepBytes() int {
	if r.far && int64(len(r.slots)+1)*chunkLarge <= r.s.decoding.commonSize()/2 {
		return chunkLarge
	}
	return chunkMiddle
}

// blocksRead is the result of reading blocks from one piece in reconstructBlocks.
type blocksRead struct {
	slot int
	sums []byte
	err  error
}

// reconstructBlocks fills dst with whole blocks of the piece in slot want. It reads the same blocks
// from k other pieces, from one more for each read that fails, and from all pieces if the reads
// stall. The candidates include the wanted piece itself, unless it has failed, because a slow piece
// is better than none.
func (r *stripeRead) reconstructBlocks(ctx context.Context, want, off int, dst []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer r.forgetReads()
	n, k := len(r.slots), r.shape.Code.Data()
	chunks, answered := make([]*chunk, n), make([]bool, n)
	defer func() {
		for slot, c := range chunks {
			if answered[slot] {
				c.release()
			} // unfinished reads keep their chunks
		}
	}()
	answers, queue := make(chan blocksRead, n), r.candidates(want)
	running, good := 0, 0
	ask := func(total int) {
		for ; running+good < total && len(queue) > 0; running++ {
			slot := queue[0]
			queue = queue[1:]
			chunks[slot] = newChunk(classFor(len(dst)), grant{})
			state, buf := r.slots[slot], chunks[slot].buf[:len(dst)]
			ctx, watch := watchRead(ctx, r.far)
			r.slots[slot].watch = watch
			go func() { answers <- r.readBlocks(ctx, slot, state, off, buf) }()
		}
	}
	slow := time.NewTimer(r.s.hedge)
	defer slow.Stop()
	for ask(k); running > 0; ask(k) {
		select {
		case a := <-answers:
			running--
			answered[a.slot] = true
			r.slots[a.slot].sums, r.slots[a.slot].err = a.sums, a.err
			r.slots[a.slot].watch = nil
			switch {
			case a.err != nil && r.slots[want].err != nil && good+running+len(queue) < k:
				return r.failure(running > 0)
			case a.err != nil:
				continue
			case a.slot == want:
				copy(dst, chunks[want].buf)
				return nil
			}
			// Combine only pieces that have the same checksums, because only those belong to the same stripe
			// (I24).
			have, agree := make([][]byte, n), 0
			for slot, state := range r.slots {
				if answered[slot] && state.err == nil && bytes.Equal(state.sums, a.sums) {
					have[slot] = chunks[slot].buf[:len(dst)]
					agree++
				}
			}
			if good = max(good, agree); good == k {
				return r.shape.Reconstruct(dst, want, off, have, a.sums)
			}
		case <-slow.C:
			state := r.state()
			if ctx.Err() != nil || state.timedOut {
				return r.failure(true)
			}
			slow.Reset(cmp.Or(state.patience, r.s.hedge))
			if state.patience > 0 {
				continue
			}
			for slot, c := range chunks {
				if c != nil && !answered[slot] {
					r.avoid(&r.slots[slot])
				}
			}
			ask(n)
		}
	}
	return r.failure(false)
}

// candidates returns the slots that have not failed, in the order to read them: those on healthy
// volumes, then the wanted slot, and then those on slow or down volumes. The wanted slot precedes
// the other slow ones because it alone is enough.
func (r *stripeRead) candidates(want int) []int {
	var slots []int
	for slot := range r.slots {
		if r.slots[slot].err == nil {
			slots = append(slots, slot)
		}
	}
	rank := func(slot int) int {
		switch {
		case slot == want:
			return 1
		case r.slots[slot].avoided:
			return 2
		}
		return 0
	}
	slices.SortStableFunc(slots, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })
	return slots
}

// readBlocks reads whole blocks of a piece, and verifies them against the piece's checksums.
func (r *stripeRead) readBlocks(ctx context.Context, slot int, state slotState, off int, dst []byte) blocksRead {
	id, a := r.id.Sibling(slot), blocksRead{slot: slot, sums: state.sums}
	if a.sums == nil {
		a.sums = make([]byte, r.shape.SumsLen())
		if a.err = r.s.readSlot(ctx, state.volumes, id, a.sums, r.shape.Part); a.err != nil {
			return a
		}
	}
	if a.err = r.s.readSlot(ctx, state.volumes, id, dst, off); a.err != nil {
		return a
	}
	if a.err = r.shape.Verify(a.sums, slot, off, dst); a.err != nil {
		r.s.report(state.volumes[0], id, a.err)
	}
	return a
}

// failure returns the error for a stripe of which fewer than k pieces could be read. It uses the
// same error kinds as fetch. unanswered is true if some reads are still running.
func (r *stripeRead) failure(unanswered bool) error {
	var v failureCounts
	var last error
	for _, slot := range r.slots {
		v.add(slot.err)
		last = cmp.Or(slot.err, last)
	}
	kind := errs.Unavailable
	switch failed := v.corrupt + v.missing; {
	case v.unknown > 0, unanswered && failed <= r.shape.Code.Parity():
		// Enough pieces may still exist, so the stripe does not count as lost.
	case v.corrupt > 0:
		kind = errs.Corrupt
	default:
		kind = errs.BlobMissing
	}
	return errs.E("payload.fetch", kind, "fewer than %d pieces of the %v stripe %v can be read: %v",
		r.shape.Code.Data(), r.shape.Code, r.id, cmp.Or(last, context.DeadlineExceeded))
}
