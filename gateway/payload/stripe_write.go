package payload

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/internal/layout"
	"minikv/internal/object"
	"minikv/internal/stripe"
	"minikv/proto/metapb"
)

// Bounds of the attempts to write a blob as a stripe.
const (
	stripeTriesMax = 2 // groups, before the blob is written as replicas
	// A piece is late when it takes stripeWait, and stripeFactor times as long as half of the pieces
	// took. Its volume hangs when the piece takes stripeHang more.
	stripeWait   = 2 * time.Second
	stripeFactor = 4
	stripeHang   = 8 * time.Second
	stalledFor   = 30 * time.Second // that stripes avoid a volume that hangs, unless it stores a blob
)

// takeParity takes the memory for the parity of a blob that is full, if it is to be a stripe. The
// blob still counts as being filled, so the argument of the package comment covers it.
func (w *Write) takeParity(ctx context.Context, b *blob) error {
	// A full blob is a stripe even below BlobMin, or a store with small blobs would have none.
	if w.code == 0 || b.stored < stripe.BlobMin(w.code) && b.size < w.blobBytes {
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
		b.chunks, b.parity, need = append(b.chunks, c), append(b.parity, c.buf), need-len(c.buf)
	}
	return nil
}

// health says whether a volume or a group can take a stripe. Higher values are worse.
type health uint8

const (
	healthy     health = iota
	sluggish           // used only if too few groups are healthy
	full               // has no space
	unavailable        // down, failed in this write, or a slot that is moving
)

// healthOf judges a group by the worst of its volumes. known caches those. The caller holds mu.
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

// volumeHealth does not rule out a volume that is merely suspected or slow: replicas would take
// more space for good. The caller holds mu.
func (w *Write) volumeHealth(v uint32) health {
	s, bad := w.s, w.lane(v).err
	switch {
	case errs.Is(bad, errs.StorageFull):
		return full
	case bad != nil || s.isDown(v) || s.stalled.has(v):
		return unavailable
	case s.opt.Full != nil && s.opt.Full(v) || s.claimed(v):
		return full
	case s.suspected(v) || s.slow(v):
		return sluggish
	}
	return healthy
}

// countGroups counts the groups of the write's pool by health. The caller holds mu.
func (w *Write) countGroups(t table, known map[uint32]health) (groups [unavailable + 1]int) {
	for group := range layout.GroupsOf(t.l, uint32(w.code)) {
		groups[w.healthOf(group, known)]++
	}
	return groups
}

// chooseStripe takes the next counter whose group can store all pieces of the blob. It gives nil if
// the blob is to be written as replicas. errs.StorageFull: only full volumes are in the way.
func (w *Write) chooseStripe(t table, b *blob) (*attempt, error) {
	if b.shape.Code == 0 || b.stripeTries >= stripeTriesMax {
		return nil, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	known := map[uint32]health{}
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

// runStripe prepares all pieces side by side. It succeeds when all are confirmed (I23), and fails
// as soon as one fails, or is late and not worth waiting for.
func (a *attempt) runStripe(ctx context.Context) error {
	w, b := a.w, a.b
	if b.pieces == nil {
		b.pieces = b.shape.Encode(b.data, b.parity)
	}
	calls, cancel := context.WithCancel(w.ctx)
	defer cancel()
	for slot, p := range a.pieces {
		data := b.pieces[slot]
		w.s.wg.Go(func() { p.prepareData(b.shape.WithSums(calls, slot, data), p.lanes[0], data) })
	}
	begin := time.Now()
	var late <-chan time.Time
	var overdue time.Duration // a sum of pauses, so that a process that stood still blames no volume
	var stale error
	for answers := 0; answers < len(a.pieces); {
		select {
		case err := <-a.verdict:
			if errs.Is(err, errs.StaleEpoch) {
				stale = err // rebase needs the answers of all
			} else if err != nil {
				return err
			}
			if answers++; answers == len(a.pieces)/2 {
				took := time.Since(begin)
				late = time.After(max(w.s.stripeWait, stripeFactor*took) - took)
			}
		case <-late:
			if err := a.checkLatePieces(time.Since(begin), overdue >= w.s.stripeHang); err != nil {
				return err
			}
			pause := w.s.stripeWait / 4
			late, overdue = time.After(pause), overdue+pause
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return stale
}

// checkLatePieces suspects the volumes that have not answered, and returns an error if the stripe
// is to be given up: when they hang or are down, or when the blob can go to a healthy group. A
// volume that is only slow is no reason for replicas, which would take more space for good.
func (a *attempt) checkLatePieces(took time.Duration, hung bool) error {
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
		if hung {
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

// giveUpStripe abandons a stripe that failed with err. Unless it returns an error, the blob is
// tried again under a new counter.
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
	case errs.StorageFull: // the next group is one without that volume
	default:
		b.stripeTries++
	}
	return nil
}
