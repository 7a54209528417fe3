package payload

import (
	"context"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/storage/stripe"
	"minikv/proto/metapb"
)

// Limits of the attempts to write a blob as a stripe.
const (
	stripeTriesMax = 2 // groups to try before the blob is written as replicas
	// A piece is late when it has taken at least stripeWait, and stripeFactor times as long as the
	// faster half of the pieces. Its volume counts as hung after a further stripeHang without
	// progress.
	stripeWait   = 2 * time.Second
	stripeFactor = 4
	stripeHang   = 8 * time.Second
	// stalledFor is how long stripes avoid a volume that hung. A successful write to the volume ends
	// that period early.
	stalledFor = 30 * time.Second
)

// takeParity acquires the memory for the parity of a filled blob, if the blob is to be
// erasure-coded. The blob still counts as being filled, so the deadlock argument in the package
// comment also covers this memory.
func (w *Write) takeParity(ctx context.Context, b *blob) error {
	if w.code == 0 {
		return nil
	}
	// A blob of the full blob size is erasure-coded even below the minimum. Otherwise, a store with a
	// small blob size would have no stripes.
	if b.stored < max(stripe.BlobMin(w.code), w.s.opt.CodedBytesMin) && b.size < w.blobBytes {
		return nil
	}
	b.shape = stripe.Of(w.code, b.stored)
	for need := b.shape.ParityLen(); need > 0; {
		class := fillClass(chunkLarge, need)
		paid, err := b.budget.acquire(ctx, &b.holder, int64(chunkSizes[class]))
		if err != nil {
			return err
		}
		c := newChunk(class, paid)
		b.chunks = append(b.chunks, c)
		b.parity = append(b.parity, c.buf)
		need -= len(c.buf)
	}
	return nil
}

// health rates how suitable a volume or a group is for a new stripe. Higher values are worse.
type health uint8

const (
	healthy     health = iota
	sluggish           // slow; used only if too few groups are healthy
	full               // has no space, or its space is reserved for a rebuild
	unavailable        // down, hung, failed during this write, or has a slot that is moving
)

// healthOf returns the health of a group, which is that of its worst volume. known caches the
// health of volumes. The caller must hold w.mu.
func (w *Write) healthOf(group []*metapb.ShardRow, known map[uint32]health) (worst health) {
	if len(group) != w.code.Pieces() {
		return unavailable
	}
	for _, row := range group {
		if len(row.Members) != 1 || len(row.Joining) > 0 {
			return unavailable
		}
		v := row.Members[0]
		h, ok := known[v]
		if !ok {
			h = w.volumeHealth(v)
			known[v] = h
		}
		worst = max(worst, h)
	}
	return worst
}

// volumeHealth rates one volume. A volume that is merely suspected or slow remains usable, because
// falling back to replicas would take more space permanently. The caller must hold w.mu.
func (w *Write) volumeHealth(v uint32) health {
	s, bad := w.s, w.lane(v).err
	switch {
	case lacksSpace(bad): // replicas would need even more space
		return full
	case bad != nil || s.isDown(v) || s.stalled.has(v):
		return unavailable
	case slices.Contains(w.reportedFull, v) || s.claimed(v):
		return full
	case s.suspected(v) || s.slow(v):
		return sluggish
	}
	return healthy
}

// fullVolumes returns the volumes that the leader reports as full. It may wait for the leader, so
// the caller must hold no lock.
func (s *Store) fullVolumes(t table) (numbers []uint32) {
	if s.opt.Full == nil {
		return nil
	}
	for _, v := range t.l.Volumes {
		if s.opt.Full(v.Number) {
			numbers = append(numbers, v.Number)
		}
	}
	return numbers
}

// countGroups counts the groups of the write's pool by health. The caller must hold w.mu.
func (w *Write) countGroups(t table, known map[uint32]health) (groups [unavailable + 1]int) {
	for group := range layout.GroupsOf(t.l, uint32(w.code)) {
		groups[w.healthOf(group, known)]++
	}
	return groups
}

// chooseStripe returns an attempt with the next counter whose group can store all pieces of the
// blob. It returns nil if the blob is to be written as replicas. It returns errs.StorageFull if
// full volumes are the only reason that too few groups are usable.
func (w *Write) chooseStripe(t table, b *blob) (*attempt, error) {
	if b.shape.Code == 0 || b.stripeTries >= stripeTriesMax {
		return nil, nil
	}
	reportedFull := w.s.fullVolumes(t)
	w.mu.Lock()
	defer w.mu.Unlock()
	known := map[uint32]health{}
	w.reportedFull = reportedFull
	next := func() health {
		return w.healthOf(layout.Group(t.l, w.base.Piece(w.code, w.counter, 0).Shard(t.pool.Shards)), known)
	}
	accept := healthy
	if w.counter < object.StripeCountersMax && next() != healthy {
		groups := w.countGroups(t, known)
		for n := groups[healthy]; n < object.GroupsWritableMin; n += groups[accept] {
			if accept++; accept == unavailable {
				return nil, nil
			}
		}
		if accept == full {
			if err := w.slowDown(); err != nil {
				return nil, err
			}
			return nil, errs.E("payload.place", errs.StorageFull, "too many volumes of the %v pool are full", w.code)
		}
	}
	for ; w.counter < object.StripeCountersMax; w.counter++ {
		if next() > accept {
			continue
		}
		pieces, verdicts := make([]*attempt, w.code.Pieces()), make(chan error, w.code.Pieces())
		for slot := range pieces {
			pieces[slot] = w.newAttemptLocked(t, b, w.base.Piece(w.code, w.counter, slot), verdicts)
		}
		w.counter++
		pieces[0].pieces = pieces
		w.setLatest(pieces[0])
		return pieces[0], nil
	}
	return nil, nil
}

// runStripe prepares all pieces concurrently. It succeeds when all are confirmed (I23). It fails as
// soon as one piece fails, or when checkLatePieces gives up on a late piece.
func (a *attempt) runStripe(ctx context.Context) error {
	w, b := a.w, a.b
	if b.pieces == nil {
		b.pieces = b.shape.Encode(b.data, b.parity)
	}
	calls, cancel := context.WithCancel(w.ctx)
	defer cancel()
	for slot, p := range a.pieces {
		data := b.pieces[slot]
		w.s.wg.Go(func() { p.prepare(b.shape.WithSums(calls, slot, data), p.lanes[0], nil, data) })
	}
	begin := time.Now()
	var late <-chan time.Time
	var stale error
	for answers := 0; answers < len(a.pieces); {
		select {
		case err := <-a.verdict:
			if errs.Is(err, errs.StaleEpoch) {
				stale = err // keep waiting, because rebase needs the results of all pieces
			} else if err != nil {
				return err
			}
			if answers++; answers == len(a.pieces)/2 {
				took := time.Since(begin)
				late = time.After(max(w.s.stripeWait, stripeFactor*took) - took)
			}
		case <-late:
			pause := w.s.stripeWait / 4
			if err := a.checkLatePieces(time.Since(begin), pause); err != nil {
				return err
			}
			late = time.After(pause)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if stale != nil {
		return stale
	}
	return a.checkStripeZones()
}

// checkLatePieces marks the volumes that have not responded as suspected. It returns an error if
// the stripe should be abandoned: when such a volume is hung or down, or when the blob can be
// retried on a healthy group. A volume that is only slow does not justify replicas, which would
// take more space permanently. pause is the time until the next check.
func (a *attempt) checkLatePieces(took, pause time.Duration) error {
	w, s := a.w, a.w.s
	w.mu.Lock()
	defer w.mu.Unlock()
	var late []*attempt
	hopeless := false
	for _, p := range a.pieces {
		if len(p.pending) == 0 {
			continue
		}
		v := p.pending[0]
		s.suspect(v)
		if p.standstill.check(p.lanes[0].volume, pause) >= s.stripeHang {
			s.stalled.add(v, stalledFor)
		}
		late, hopeless = append(late, p), hopeless || s.isDown(v) || s.stalled.has(v)
	}
	if len(late) == 0 {
		return nil
	}
	if !hopeless && (a.b.stripeTries+1 >= stripeTriesMax || w.countGroups(a.t, map[uint32]health{})[healthy] < object.GroupsWritableMin) {
		return nil
	}
	err := errs.E("payload.place", errs.Timeout, "a piece was not written within %v", took.Round(time.Millisecond))
	for _, p := range late {
		s.report(p.pending[0], p.id, err)
	}
	return err
}

// giveUpStripe abandons a stripe that failed with err. If it returns nil, the caller retries the
// blob under a new counter.
func (w *Write) giveUpStripe(ctx context.Context, a *attempt, err error) error {
	defer a.abandon()
	switch b := a.b; errs.KindOf(err) {
	case errs.StaleEpoch:
		if t, rerr := w.refreshTable(ctx); rerr != nil || !w.rebase(t) {
			return errs.WrapKind("payload.place", errs.Unavailable, err)
		}
	case errs.StaleShardEpoch:
		if b.staleTries++; b.staleTries > staleTriesMax {
			b.stripeTries++
		}
		_, err := w.refreshTable(ctx)
		return err
	case errs.StorageFull, errs.SlowDown: // not counted as a try; the next group will not have the full volume
	default:
		b.stripeTries++
	}
	return nil
}
