package payload

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/stripe"
	"minikv/internal/telemetry/tracing"
	"minikv/proto/metapb"
)

// Limits of the search for a shard that can store a blob.
const (
	// staleTriesMax is the number of retries with a shard epoch that volumes refuse as stale, while
	// the layout has no newer one.
	staleTriesMax = 3
	skipRoundsMax = 64 // choose tries this many counters for each shard in the table
)

// attempt is one try to write a blob under one id to the replicas of that id's shard. A stripe has
// one attempt for each piece, and the attempt of slot 0 represents the whole stripe.
type attempt struct {
	w   *Write
	b   *blob
	id  object.BlobID
	t   table
	row *metapb.ShardRow
	old *attempt // the previous attempt with the same id and an older table, or nil

	pieces []*attempt // the attempts of all pieces of a stripe; set only for slot 0

	epoch uint64 // the cluster epoch with which the blob is prepared

	verdict chan error // receives the attempt's outcome once; nil means written

	// underWay is set while the blob can reach its quorum with the calls that have left their lines.
	underWay atomic.Bool

	// The following fields are guarded by w.mu.
	lanes      []*lane
	calls      []*replicaCall // empty if there is only one lane
	shared     []*replicaCall // in place of calls, those of a WriteMany
	sending    []uint32       // volumes whose calls have left their lines
	confirmed  []uint32       // volumes that have stored the blob
	doubtful   []uint32       // volumes whose call failed, but that may have stored the blob
	pending    []uint32
	err        error // the first error, unless a stale-epoch error replaced it
	decided    bool
	abandoned  bool        // the blob is retried under another id
	recheck    *time.Timer // see recheckLater
	standstill standstill  // of a late piece

	backing struct { // backing arrays that save allocations for up to three replicas
		lanes                       [3]*lane
		calls                       [3]*replicaCall
		confirmed, pending, sending [3]uint32
	}
}

// each yields the attempts of all pieces if a represents a stripe, and otherwise a itself.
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

// place writes a blob to a quorum, starting with attempt a. Counters must ascend through the body,
// so a written blob stays in memory until all earlier blobs have their final counters. If an
// earlier blob was retried with a higher counter than this one, this blob is written again too.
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
			b.prevBlob = nil // lets the earlier blobs be garbage collected
			return
		}
		a.abandon()
	}
}

// settle writes the blob, and moves on to the next counter whenever a shard cannot be written. It
// returns the attempt that succeeded.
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
		if errors.Is(err, errConfined) || isFullZone(err) {
			return nil, err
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
			a = w.newAttempt(t, b, a.id, a) // retry the same bytes under the same id
		case errs.StaleEpoch: // the cached layout's cluster epoch is older than the horizon
			if t, rerr := w.refreshTable(ctx); rerr == nil && w.rebase(t) {
				a = w.newAttempt(t, b, a.id, a)
				continue
			}
			return nil, errs.WrapKind("payload.place", errs.Unavailable, err) // the client's retry will use a newer epoch
		default:
			a.abandon()
		}
	}
}

// rebase switches the write to the newer cluster epoch of t, so that a stale layout does not fail
// the request, and reports whether it did. That is possible only while no volume has or may have a
// blob of the write, because the epoch under which a blob was prepared determines when it may be
// deleted as an orphan.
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

// choose returns an attempt with the next counter whose shard or group is writable, as far as this
// write knows.
func (w *Write) choose(t table, b *blob) (*attempt, error) {
	if a, err := w.chooseStripe(t, b); a != nil || err != nil {
		return a, err
	}
	if w.original != nil && b.shape.Code != 0 {
		return nil, errs.E("payload.place", errs.Unavailable, "too few volumes of the %v pool are available, or their shards are moving", w.code)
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
		case !t.hasMajority(row, w.uses):
		case w.s.hasClaimed(row):
			claimed = true
		case w.hasBetterShard(t, row):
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

// hasClaimed reports whether a rebuild needs the free space of one of a shard's volumes.
func (s *Store) hasClaimed(row *metapb.ShardRow) bool {
	return slices.ContainsFunc(row.Members, s.claimed) || slices.ContainsFunc(row.Joining, s.claimed)
}

// uses reports whether the write sends blobs to a volume. The caller must hold w.mu.
func (w *Write) uses(volume uint32) bool { return w.lane(volume).err == nil }

// noQuorum returns the error that explains why no shard is writable. The caller must hold w.mu.
func (w *Write) noQuorum() error {
	const op = "payload.place"
	if err := w.slowDown(); err != nil {
		return err
	}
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

// slowDown returns the error of a volume that is still freeing space or memory, or nil. The caller
// must hold w.mu.
func (w *Write) slowDown() error {
	for _, l := range w.lanes {
		if errs.Is(l.err, errs.SlowDown) {
			return errs.Wrap("payload.place", l.err)
		}
	}
	return nil
}

// lane returns the write's lane for a volume, and creates it on first use. The lane of an
// unreachable volume starts out with an error. The caller must hold w.mu.
func (w *Write) lane(number uint32) *lane {
	for _, l := range w.lanes {
		if l.number == number {
			return l
		}
	}
	l := &lane{number: number}
	v, ok := w.s.placement.Volume(number)
	if !ok {
		l.err = errs.E("payload.place", errs.Unavailable, "volume %d is not reachable", number)
	}
	l.volume = v
	w.lanes = append(w.lanes, l)
	return l
}

// newAttempt creates the blob's next attempt, for every usable replica of the shard of id.
func (w *Write) newAttempt(t table, b *blob, id object.BlobID, old *attempt) *attempt {
	w.mu.Lock()
	defer w.mu.Unlock()
	a := w.newAttemptLocked(t, b, id, make(chan error, 1))
	a.old = old
	w.setLatest(a)
	return a
}

// setLatest records a as the latest attempt of its blob. The caller must hold w.mu.
func (w *Write) setLatest(a *attempt) {
	if a.b.index == len(w.attempts) {
		w.attempts = append(w.attempts, nil)
	}
	w.attempts[a.b.index] = a
}

// newAttemptLocked creates the attempt for one id. The caller must hold w.mu, and must later run
// the attempt, because it holds references to the blob.
func (w *Write) newAttemptLocked(t table, b *blob, id object.BlobID, verdict chan error) *attempt {
	a := &attempt{w: w, b: b, id: id, t: t, row: t.shard(id), verdict: verdict, epoch: w.epoch}
	a.lanes = a.backing.lanes[:0]
	a.confirmed = a.backing.confirmed[:0]
	a.pending = a.backing.pending[:0]
	a.sending = a.backing.sending[:0]
	a.calls = a.backing.calls[:0]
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

// run prepares the blob on all replicas concurrently, and waits until a quorum has confirmed it or
// no longer can. Calls to slower replicas continue in the background.
func (a *attempt) run(ctx context.Context) error {
	if a.pieces != nil {
		return a.runStripe(ctx)
	}
	switch len(a.lanes) {
	case 0:
		return errs.E("payload.place", errs.Unavailable, "no replica of shard %d is reachable", a.row.Shard)
	case 1:
		a.prepare(ctx, a.lanes[0], nil, a.b.data)
	default:
		a.startCalls()
	}
	select {
	case err := <-a.verdict:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// startCalls prepares the blob on each of its volumes in the background.
func (a *attempt) startCalls() {
	w := a.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range a.lanes {
		ctx, c := newReplicaCall(w.ctx, l.number, a.b.bufferBytes())
		a.calls = append(a.calls, c)
		w.s.wg.Go(func() { a.prepare(ctx, l, c, a.b.data) })
	}
}

// prepare prepares data on the volume of one lane, and reports the result to finish. Canceling
// parent cancels the call. c is nil if the call cannot become late.
func (a *attempt) prepare(parent context.Context, l *lane, c *replicaCall, data [][]byte) {
	w := a.w
	ctx, end := whileProgressing(parent, l.volume, w.s.opt.VolumeTimeout)
	size := a.b.size
	if a.id.Coded() {
		size = a.storedLen()
	}
	ctx, span := tracing.StartBlob(ctx, "blob.write", a.id, l.number, size)
	var hung bool
	var err error
	if a.t.multiVolume() || a.id.Coded() {
		hung, err = a.sendInTurn(ctx, l, c, data)
	} else {
		err = a.prepareOn(ctx, l.volume, l.number, a.row.Epoch, data)
	}
	err = end(err)
	span.End(err)
	err = w.s.recordCall(parent, l.number, a.id, err)
	if c != nil {
		w.s.late.end(c, err == nil)
	}
	if hung {
		w.mu.Lock()
		a.b.hung = true
		w.mu.Unlock()
	}
	a.finish(l, err)
}

// recordCall records what the result of a call with the context ctx shows about its volume. It
// returns err, or errCallCanceled if the gateway has caused it.
func (s *Store) recordCall(ctx context.Context, volume uint32, id object.BlobID, err error) error {
	switch {
	case err == nil:
		s.stored(volume)
	case ctx.Err() != nil && !errs.Is(err, errs.StorageFull): // that is an answer, however late
		return errCallCanceled
	default:
		s.report(volume, id, err)
	}
	return err
}

// prepareOn calls Prepare on a volume. It also fails if the volume did not sync the data although
// the cluster's fsync policy requires that.
func (a *attempt) prepareOn(ctx context.Context, v Volume, number uint32, shardEpoch uint64, data [][]byte) error {
	durable, err := v.Prepare(ctx, a.id, object.Epochs{Cluster: a.epoch, Shard: shardEpoch}, data)
	if err == nil && a.t.durable && !durable && !a.w.s.opt.Unsynced {
		err = errs.E("payload.place", errs.Unavailable, "volume %d did not sync", number)
	}
	return err
}

// storedLen returns the number of bytes that each volume receives: the whole blob, or one piece of
// its stripe.
func (a *attempt) storedLen() int { return stripe.StoredLen(a.id.Code(), a.b.stored) }

// finish handles the result of one replica's prepare, and drops that call's reference to the blob.
func (a *attempt) finish(l *lane, err error) {
	w, b := a.w, a.b
	w.mu.Lock()
	l.pending--
	a.pending = remove(a.pending, l.number)
	a.recordResult(l, err)
	if !a.decided {
		a.checkQuorum()
	}
	if err != nil {
		a.updateUnderWay()
	}
	b.refs--
	release := b.refs == 0
	w.callEnded()
	w.mu.Unlock()
	if release {
		b.release()
	}
}

// recordResult records the result of one replica's prepare in the attempt and the lane. The caller
// must hold w.mu.
func (a *attempt) recordResult(l *lane, err error) {
	if err == nil {
		a.confirmed = append(a.confirmed, l.number)
		a.hint(l.number) // a late replica may confirm after the commit or abort
		return
	}
	switch errs.KindOf(err) {
	case errs.StaleShardEpoch, errs.StaleEpoch:
		// The gateway's layout is at fault, so the volume stays in use. This error replaces an earlier
		// one, because it makes settle refresh the layout and retry.
		a.err = err
		return
	case errs.StorageFull:
	// The volume has refused the blob, so there is nothing to abort.
	default:
		// The volume may have stored the blob, as after a timeout, so an abort must reach it too. If
		// the other aborts are already queued, this one follows them.
		a.doubtful = append(a.doubtful, l.number)
		if a.aborting() {
			a.w.s.hints.add(l.number, a.id, true)
		}
	}
	// The rest of the write avoids a volume that has failed. A call that was canceled says nothing
	// about the volume.
	if l.err == nil && !errors.Is(err, errCallCanceled) {
		l.err = err
		a.w.s.refusedBlob(l.number, err)
	}
	if a.err == nil {
		a.err = err // becomes the verdict if the quorum fails
	}
}

// checkQuorum sends the attempt's verdict as soon as a quorum has confirmed the blob or has become
// impossible. The caller must hold w.mu.
func (a *attempt) checkQuorum() {
	if a.t.hasMajority(a.row, a.hasConfirmed) {
		a.checkSpread()
		return
	}
	if len(a.pending) > 0 && errs.Is(a.err, errs.StaleEpoch) {
		return // rebase needs the results of all replicas
	}
	if !a.t.hasMajority(a.row, a.mayConfirm) {
		if a.err == nil {
			a.err = errs.E("payload.place", errs.Unavailable, "too few replicas of shard %d are reachable", a.row.Shard)
		}
		a.decide(a.err)
		return
	}
	if a.awaitsOneZone() {
		a.recheckLater()
	}
}

func (a *attempt) hasConfirmed(volume uint32) bool { return slices.Contains(a.confirmed, volume) }

// mayConfirm reports whether a volume has confirmed the blob, or its call is pending.
func (a *attempt) mayConfirm(volume uint32) bool {
	return a.hasConfirmed(volume) || slices.Contains(a.pending, volume)
}

// decide sends the attempt's verdict, which makes its running calls late. The caller must hold
// w.mu.
func (a *attempt) decide(verdict error) {
	a.decided = true
	a.underWay.Store(true)
	if a.recheck != nil {
		a.recheck.Stop()
	}
	for _, c := range a.calls {
		if slices.Contains(a.pending, c.volume) {
			a.w.s.late.add(c)
		}
	}
	a.verdict <- verdict
}

// abandon gives up the attempt's id. No proposal will reference the id, so every volume that has
// the blob, or stores it later, is sent an abort.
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

// hint queues a commit or abort hint for a volume that has the blob, if the blob's outcome is
// known. The caller must hold w.mu.
func (a *attempt) hint(volume uint32) {
	if a.aborting() || a.w.outcome == committed {
		a.w.s.hints.add(volume, a.id, a.aborting())
	}
}

// hintAll queues a hint for every volume that has confirmed the blob. An abort is also sent to the
// volumes that may have it. The caller must hold w.mu.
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
