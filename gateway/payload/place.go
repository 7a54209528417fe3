package payload

import (
	"context"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/stripe"
	"minikv/internal/tracing"
	"minikv/proto/metapb"
)

// Bounds of the search for a place.
const (
	staleTriesMax = 3  // tries by a shard table that replicas call stale, though there is no newer one
	skipRoundsMax = 64 // counters looked at per shard of the table
)

// attempt is one try to get a blob written: an id on the replicas of its shard. A stripe is
// one attempt for each piece, and that of slot 0 stands for it.
type attempt struct {
	w   *Write
	b   *blob
	id  object.BlobID
	t   table
	row *metapb.ShardRow
	old *attempt // under the same id, by an older table; nil: none

	pieces []*attempt // of slot 0 of a stripe: all its pieces

	epoch uint64 // the cluster's that it is prepared under

	verdict chan error // once; nil: written

	// Guarded by w.mu.
	lanes     []*lane
	confirmed []uint32 // volumes that have it
	doubtful  []uint32 // volumes that may have it
	pending   []uint32
	err       error // the worst so far
	decided   bool
	written   bool
	abandoned bool // another attempt with another id took its place

	backing struct { // for three replicas
		lanes              [3]*lane
		confirmed, pending [3]uint32
	}
}

// each yields the attempts that a stands for.
func (a *attempt) each(yield func(*attempt) bool) {
	if a.pieces == nil {
		yield(a)
	}
	for _, p := range a.pieces {
		if !yield(p) {
			return
		}
	}
}

// place finds a write quorum for a blob, beginning with a first attempt. Counters must ascend along
// the body, so a blob that was placed keeps its bytes until every blob before it has settled; if
// one of those had to move to a higher counter, it moves too.
func (w *Write) place(ctx context.Context, a *attempt) {
	b := a.b
	defer b.unref()
	defer close(b.settled)
	w.encrypt(b)
	for {
		var err error
		if a, err = w.settle(ctx, b, a); err != nil {
			w.fail(err)
			return
		}
		if b.prevBlob == nil {
			return
		}
		<-b.prevBlob.settled
		w.mu.Lock()
		again := w.err == nil && a.id.Counter() < w.attempts[b.index-1].id.Counter()
		w.mu.Unlock()
		if !again {
			b.prevBlob = nil // lets go of the chain
			return
		}
		a.abandon()
	}
}

// settle gets the blob written, going on to other counters when a shard cannot be written. It gives
// the attempt that succeeded.
func (w *Write) settle(ctx context.Context, b *blob, a *attempt) (*attempt, error) {
	for stale := (staleRetries{}); ; {
		t, err := tableOf(w.s.placement.Layout())
		if err != nil {
			return nil, err
		}
		if a.isAbandoned() {
			if a, err = w.choose(t, b); err != nil {
				return nil, err
			}
		}
		if err = a.run(ctx); err == nil {
			return a, nil
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if a.pieces != nil {
			if err := w.giveUpStripe(ctx, a, err); err != nil {
				return nil, err
			}
			continue
		}
		switch errs.KindOf(err) {
		case errs.StaleShardEpoch:
			if !stale.shouldRetry(a.row) {
				return nil, errs.WrapKind("payload.place", errs.Unavailable, err)
			}
			if t, err = w.refreshTable(ctx); err != nil {
				return nil, err
			}
			a = w.newAttempt(t, b, a.id, a) // the same bytes under the same id
		case errs.StaleEpoch: // our layout was older than the horizon
			if t, rerr := w.refreshTable(ctx); rerr == nil && w.rebase(t) {
				a = w.newAttempt(t, b, a.id, a)
				continue
			}
			return nil, errs.WrapKind("payload.place", errs.Unavailable, err) // the client's retry has a newer one
		default:
			a.abandon()
		}
	}
}

// rebase moves the write to a newer epoch, so that an old layout costs no request. Only before any
// volume has or may have a blob of it: those are told apart from orphans by the first epoch. False
// when that is not so, or nothing is newer.
func (w *Write) rebase(t table) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.attempts) != 1 || t.epoch() <= w.epoch {
		return false
	}
	for a := range w.attempts[0].each {
		for ; a != nil; a = a.old {
			if len(a.confirmed)+len(a.doubtful)+len(a.pending) > 0 {
				return false
			}
		}
	}
	w.epoch = t.epoch()
	return true
}

func (w *Write) refreshTable(ctx context.Context) (table, error) {
	if err := w.s.placement.RefreshLayout(ctx); err != nil {
		return table{}, errs.WrapKind("payload.place", errs.Unavailable, err)
	}
	return tableOf(w.s.placement.Layout())
}

// choose takes the next counter whose shard can be written, as far as this write knows.
func (w *Write) choose(t table, b *blob) (*attempt, error) {
	if a, err := w.chooseStripe(t, b); a != nil || err != nil {
		return a, err
	}
	w.mu.Lock()
	claimed := false
	for range skipRoundsMax * len(t.l.Shards) {
		id := w.base.Blob(w.counter)
		if w.counter++; w.counter >= object.CountersMax {
			break
		}
		row := t.shard(id)
		switch {
		case !t.hasQuorum(row, func(v uint32) bool { return w.lane(v).err == nil }):
		case slices.ContainsFunc(row.Members, w.s.claimed) || slices.ContainsFunc(row.Joining, w.s.claimed):
			claimed = true
		default:
			w.mu.Unlock()
			return w.newAttempt(t, b, id, nil), nil
		}
	}
	defer w.mu.Unlock()
	if claimed {
		return nil, errs.E("payload.place", errs.StorageFull, "the free space is needed to rebuild a lost disk")
	}
	return nil, w.noQuorum()
}

func (s *Store) claimed(volume uint32) bool { return s.opt.Claimed != nil && s.opt.Claimed(volume) }

// noQuorum says why no shard can be written. The caller holds mu.
func (w *Write) noQuorum() error {
	const op = "payload.place"
	var worst error
	for _, l := range w.lanes {
		switch {
		case l.err == nil:
		case errs.Is(l.err, errs.StorageFull):
			return errs.Wrap(op, l.err)
		default:
			worst = l.err
		}
	}
	if worst == nil {
		return errs.E(op, errs.Unavailable, "no shard has a write quorum of volumes")
	}
	return errs.WrapKind(op, errs.Unavailable, worst)
}

// lane is the write's way to a volume; a volume that is not there is bad from the start.
// The caller holds mu.
func (w *Write) lane(number uint32) *lane {
	for _, l := range w.lanes {
		if l.number == number {
			return l
		}
	}
	l := &lane{number: number, ctx: w.ctx, cancel: func() {}}
	v, ok := w.s.placement.Volume(number)
	if !ok {
		l.err = errs.E("payload.place", errs.Unavailable, "volume %d is not reachable", number)
	}
	l.volume = v
	if w.t.multiVolume() && ok && !w.batched {
		l.ctx, l.cancel = context.WithCancel(w.ctx)
	}
	w.lanes = append(w.lanes, l)
	return l
}

// newAttempt makes the blob's next attempt, on every usable replica of its shard.
func (w *Write) newAttempt(t table, b *blob, id object.BlobID, old *attempt) *attempt {
	w.mu.Lock()
	defer w.mu.Unlock()
	a := w.newAttemptLocked(t, b, id, make(chan error, 1))
	a.old = old
	w.setLatest(a)
	return a
}

// setLatest makes an attempt the latest of its blob. The caller holds mu.
func (w *Write) setLatest(a *attempt) {
	if a.b.index == len(w.attempts) {
		w.attempts = append(w.attempts, nil)
	}
	w.attempts[a.b.index] = a
}

// newAttemptLocked makes the attempt for one id. The caller holds mu, and must run it.
func (w *Write) newAttemptLocked(t table, b *blob, id object.BlobID, verdict chan error) *attempt {
	a := &attempt{w: w, b: b, id: id, t: t, row: t.shard(id), verdict: verdict, epoch: w.epoch}
	a.lanes, a.confirmed, a.pending = a.backing.lanes[:0], a.backing.confirmed[:0], a.backing.pending[:0]
	for _, v := range writers(make([]uint32, 0, 4), a.row) {
		if l := w.lane(v); l.err == nil {
			a.lanes = append(a.lanes, l)
			a.pending = append(a.pending, v)
			l.pending++
		}
	}
	w.outstanding += len(a.lanes)
	b.refs += len(a.lanes)
	return a
}

// run prepares the blob everywhere at once and waits for the verdict; replicas that
// are late go on alone.
func (a *attempt) run(ctx context.Context) error {
	if a.pieces != nil {
		return a.runStripe(ctx)
	}
	switch len(a.lanes) {
	case 0:
		return errs.E("payload.place", errs.Unavailable, "no replica of shard %d is reachable", a.row.Shard)
	case 1:
		a.prepare(a.lanes[0])
	default:
		for _, l := range a.lanes {
			a.w.s.wg.Go(func() { a.prepare(l) })
		}
	}
	select {
	case err := <-a.verdict:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (a *attempt) prepare(l *lane) { a.prepareData(l.ctx, l, a.b.data) }

// prepareData makes the call to one volume, for as long as parent lasts.
func (a *attempt) prepareData(parent context.Context, l *lane, data [][]byte) {
	w := a.w
	ctx, cancel := context.WithTimeout(parent, w.s.opt.VolumeTimeout)
	size := a.b.size
	if a.id.Coded() {
		size = a.storedLen()
	}
	ctx, span := tracing.StartBlob(ctx, "blob.write", a.id, l.number, size)
	var hung bool
	var err error
	if a.t.multiVolume() || a.id.Coded() {
		hung, err = callOrAbandon(ctx, func() error { return a.prepareOn(ctx, l.volume, l.number, a.row.Epoch, data) })
	} else {
		err = a.prepareOn(ctx, l.volume, l.number, a.row.Epoch, data)
	}
	span.End(err)
	cancel()
	switch {
	case err == nil:
		w.s.stalled.remove(l.number)
	case parent.Err() == nil:
		w.s.report(l.number, a.id, err)
	case a.id.Coded():
		err = errStripeGivenUp
	}
	if hung {
		w.mu.Lock()
		a.b.hung = true
		w.mu.Unlock()
	}
	a.finish(l, err)
}

// errStripeGivenUp ends the calls for the other pieces of a stripe that has failed. It says nothing
// about their volumes.
var errStripeGivenUp = errs.E("payload.place", errs.Canceled, "the stripe was given up")

// prepareOn succeeds if the volume has the data as durably as the cluster demands.
func (a *attempt) prepareOn(ctx context.Context, v Volume, number uint32, shardEpoch uint64, data [][]byte) error {
	durable, err := v.Prepare(ctx, a.id, object.Epochs{Cluster: a.epoch, Shard: shardEpoch}, data)
	if err == nil && a.t.durable && !durable && !a.w.s.opt.Unsynced {
		err = errs.E("payload.place", errs.Unavailable, "volume %d did not sync", number)
	}
	return err
}

// storedLen is the length of what a volume gets: the blob, or one piece of it.
func (a *attempt) storedLen() int { return stripe.StoredLen(a.id.Code(), a.b.stored) }

// finish takes one replica's answer.
func (a *attempt) finish(l *lane, err error) {
	w, b := a.w, a.b
	w.mu.Lock()
	l.pending--
	if a.written {
		l.lag -= int64(b.size)
	}
	a.pending = remove(a.pending, l.number)
	a.recordResult(l, err)
	if !a.decided {
		a.checkQuorum()
	}
	b.refs--
	release := b.refs == 0
	w.outstanding--
	if w.outstanding == 0 && w.idle != nil {
		close(w.idle)
		w.idle = nil
	}
	w.mu.Unlock()
	if release {
		b.release()
	}
}

// recordResult books an answer. The caller holds w.mu.
func (a *attempt) recordResult(l *lane, err error) {
	if err == nil {
		a.confirmed = append(a.confirmed, l.number)
		a.hint(l.number)
		return
	}
	switch errs.KindOf(err) {
	case errs.StaleShardEpoch, errs.StaleEpoch:
		a.err = err
		return
	case errs.StorageFull:
	default:
		a.doubtful = append(a.doubtful, l.number)
		if a.aborting() {
			a.w.s.hints.add(l.number, a.id, true)
		}
	}
	if l.err == nil && err != errStripeGivenUp {
		l.err = err
	}
	if a.err == nil {
		a.err = err
	}
}

// checkQuorum decides as soon as the answers allow it. The caller holds w.mu.
func (a *attempt) checkQuorum() {
	if a.t.hasQuorum(a.row, func(v uint32) bool { return contains(a.confirmed, v) }) {
		a.decided, a.written = true, true
		a.verdict <- nil
		a.chargeLag()
		return
	}
	if len(a.pending) > 0 && errs.Is(a.err, errs.StaleEpoch) {
		return // rebase needs to know of all
	}
	if !a.t.hasQuorum(a.row, func(v uint32) bool { return contains(a.confirmed, v) || contains(a.pending, v) }) {
		if a.err == nil {
			a.err = errs.E("payload.place", errs.Unavailable, "too few replicas of shard %d are reachable", a.row.Shard)
		}
		a.decided = true
		a.verdict <- a.err
	}
}

// chargeLag counts the blob against the replicas that are behind, and drops those too far behind.
// The caller holds w.mu.
func (a *attempt) chargeLag() {
	for _, l := range a.lanes {
		if !contains(a.pending, l.number) {
			continue
		}
		if l.lag += int64(a.b.size); l.lag > lagBytesMax {
			a.w.drop(l)
		}
	}
}

// drop gives up a replica that is behind. The caller holds mu.
func (w *Write) drop(l *lane) {
	if l.err != nil {
		return
	}
	l.err = errs.E("payload.place", errs.Timeout, "volume %d is %d bytes behind", l.number, l.lag)
	w.s.suspect(l.number)
	w.s.report(l.number, object.BlobID(w.base), l.err)
	l.cancel()
}

// dropLagging drops the replicas that are behind at all: they hold memory that the write itself
// waits for.
func (w *Write) dropLagging() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range w.lanes {
		if l.lag > 0 {
			w.drop(l)
		}
	}
}

// abandon gives up the id; what has it or gets it is told to drop it, as no proposal will carry it.
func (a *attempt) abandon() {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	for p := range a.each {
		for o := p; o != nil; o = o.old {
			o.abandoned = true
		}
		p.hintAll()
	}
}

func (a *attempt) isAbandoned() bool {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	return a.abandoned
}

func (a *attempt) aborting() bool { return a.abandoned || a.w.outcome == aborted }

// hint tells a volume that has the blob what became of it, if that is known. The caller holds w.mu.
func (a *attempt) hint(volume uint32) {
	if a.aborting() || a.w.outcome == committed {
		a.w.s.hints.add(volume, a.id, a.aborting())
	}
}

// hintAll tells every volume that has it or, to abort, may have it. The caller holds w.mu.
func (a *attempt) hintAll() {
	for ; a != nil; a = a.old {
		for _, v := range a.confirmed {
			a.hint(v)
		}
		for _, v := range a.doubtful {
			if a.aborting() {
				a.hint(v)
			}
		}
	}
}

func remove(s []uint32, v uint32) []uint32 {
	for i, x := range s {
		if x == v {
			return append(s[:i], s[i+1:]...)
		}
	}
	return s
}
