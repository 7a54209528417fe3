package payload

import (
	"cmp"
	"slices"
	"time"

	"minikv/internal/errs"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// This file makes a write quorum span two zones, or otherwise two nodes (P9). Where its comments
// speak of zones, they also mean the nodes of a shard that has only one zone.

// failingFor is how long new blobs avoid depending on a volume that refused one or was silent. A
// successful write to the volume ends that period early.
const failingFor = 30 * time.Second

var (
	errPlaceAgain = errs.E("payload.place", errs.Unavailable, "the blob has not reached a second zone")
	errConfined   = errs.E("payload.place", errs.Unavailable,
		"the data stays where it is until a second zone or node accepts it: see minikv status")
)

// checkSpread decides an attempt that a majority has confirmed, unless a replica in another zone is
// still worth waiting for. The caller must hold w.mu.
func (a *attempt) checkSpread() {
	if a.t.spans(a.row, a.hasConfirmed, nil) {
		a.decide(a.checkFullZone())
		return
	}
	silent := a.silentVolumes()
	awaited := func(v uint32) bool { return a.mayConfirm(v) && !slices.Contains(silent, v) }
	if !a.t.spans(a.row, a.hasConfirmed, awaited) {
		a.recheckLater()
		return
	}
	if err := a.checkConfinement(len(silent) > 0); err != nil {
		a.decide(err)
		return
	}
	for _, v := range writers(nil, a.row) {
		if slices.Contains(silent, v) || a.hasRefused(v) {
			a.w.excuse(v)
		}
	}
	a.decide(nil)
}

// awaitsOneZone reports whether an attempt lacks a majority, and only waits for several replicas
// that share a zone. The caller must hold w.mu.
func (a *attempt) awaitsOneZone() bool {
	return len(a.pending) > 1 && !layout.Spans(a.t.l, a.row.Members, func(v uint32) bool { return slices.Contains(a.pending, v) }, nil)
}

// checkSilentMajority gives up an attempt whose majority needs silent volumes, if another shard
// does without them. The caller must hold w.mu.
func (a *attempt) checkSilentMajority() {
	silent := a.silentVolumes()
	awaited := func(v uint32) bool { return a.mayConfirm(v) && !slices.Contains(silent, v) }
	if !a.t.hasMajority(a.row, awaited) && a.w.hasBetterShard(a.t, a.row) {
		a.decide(errPlaceAgain)
		return
	}
	a.recheckLater()
}

// checkConfinement returns an error if a blob must not count as written in one zone, although no
// call to another zone is awaited. The caller must hold w.mu.
func (a *attempt) checkConfinement(afterSilence bool) error {
	w := a.w
	if err := w.ctx.Err(); err != nil {
		return err
	}
	// A replica has not refused if its call was canceled, or had an old epoch.
	willing := func(v uint32) bool { return !slices.Contains(a.pending, v) && !a.hasRefused(v) }
	if !a.t.spans(a.row, a.hasConfirmed, willing) {
		return cmp.Or(a.err, errPlaceAgain)
	}
	if err := a.checkFullZone(); err != nil {
		return err
	}
	// A client does not wait for one silent volume of a zone after the other.
	if afterSilence && !w.relocates {
		return nil
	}
	if w.canSpread(a.t, layout.SpreadOf(a.t.l, a.row.Members, a.hasConfirmed)+1) {
		return errPlaceAgain
	}
	if w.relocates {
		return errConfined
	}
	return nil
}

// silentVolumes returns the volumes whose calls are pending without progress. The caller must hold
// w.mu.
func (a *attempt) silentVolumes() (silent []uint32) {
	s := a.w.s
	for _, l := range a.lanes {
		if slices.Contains(a.pending, l.number) && s.silences.check(l) {
			silent = append(silent, l.number)
			s.failing.add(l.number, failingFor)
		}
	}
	return silent
}

// hasRefused reports whether a volume lacks the blob because a call to it has failed. The caller
// must hold w.mu.
func (a *attempt) hasRefused(volume uint32) bool {
	return !a.mayConfirm(volume) && a.w.lane(volume).refused()
}

// recheckLater checks for silent volumes after silenceCheckEvery. The caller must hold w.mu.
func (a *attempt) recheckLater() {
	if a.recheck != nil {
		return
	}
	a.recheck = time.AfterFunc(silenceCheckEvery, func() {
		a.w.mu.Lock()
		defer a.w.mu.Unlock()
		a.recheck = nil
		switch {
		case a.decided:
		case a.t.hasMajority(a.row, a.hasConfirmed):
			a.checkSpread()
		default:
			a.checkSilentMajority()
		}
	})
}

// excuse records that the write goes on without a volume, even if its zone then lacks blobs. The
// caller must hold w.mu.
func (w *Write) excuse(volume uint32) {
	if !slices.Contains(w.excused, volume) {
		w.excused = append(w.excused, volume)
	}
}

// isSafeIn reports whether the blob's confirmations are a write quorum in the table t, which may be
// newer than the attempt. The caller must hold w.mu.
func (a *attempt) isSafeIn(t table) bool {
	row := t.shard(a.id)
	expected := func(v uint32) bool { return a.hasConfirmed(v) || !slices.Contains(a.w.excused, v) }
	return t.hasMajority(row, a.hasConfirmed) && t.spans(row, a.hasConfirmed, expected)
}

// promising reports whether a volume is likely to accept a blob. The caller must hold w.mu.
func (w *Write) promising(volume uint32) bool {
	if w.lane(volume).refused() || w.seemsDown(volume) {
		return false
	}
	return w.triesFull || !w.s.full.has(volume)
}

// canSpread reports whether any shard is likely to give a new blob a majority, with the given
// spread or a wider one. The caller must hold w.mu.
func (w *Write) canSpread(t table, least layout.Spread) bool {
	var numbers []uint32
	for _, v := range t.l.Volumes {
		if w.promising(v.Number) {
			numbers = append(numbers, v.Number)
		}
	}
	if layout.SpreadOf(t.l, numbers, nil) < least {
		return false
	}
	promising := func(v uint32) bool { return slices.Contains(numbers, v) }
	inUse := func(v uint32) bool { return promising(v) && w.uses(v) }
	return slices.ContainsFunc(t.l.Shards, func(row *metapb.ShardRow) bool {
		return t.hasMajority(row, inUse) && !w.s.hasClaimed(row) && layout.SpreadOf(t.l, row.Members, promising) >= least
	})
}

// hasBetterShard reports whether a shard is likely to miss its second zone, while another would
// reach one, or would at least have a majority. The caller must hold w.mu.
func (w *Write) hasBetterShard(t table, row *metapb.ShardRow) bool {
	// Beside a full zone, a shard that has only one zone is not good enough either.
	if !w.triesFull && layout.Spans(t.l, row.Members, w.promising, nil) {
		return false
	}
	if !t.hasMajority(row, w.promising) {
		return w.canSpread(t, layout.OneNode)
	}
	return w.canSpread(t, layout.SpreadOf(t.l, row.Members, w.promising)+1)
}
