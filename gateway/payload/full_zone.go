package payload

import (
	"errors"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
)

// A zone that is only full has not failed, so no write goes on without it (P9). As in spread.go,
// zones also mean the nodes of a store that has only one zone.

// lacksSpace reports whether a volume has refused a blob because it is full, or is still freeing
// space or memory.
func lacksSpace(err error) bool {
	return errs.Is(err, errs.StorageFull) || errs.Is(err, errs.SlowDown)
}

// checkFullZone is Write.checkFullZone for a blob with a majority. A piece passes, because its
// stripe is checked as a whole. The caller must hold w.mu.
func (a *attempt) checkFullZone() error {
	if a.id.Coded() {
		return nil
	}
	return a.w.checkFullZone(a.t, a.confirmed)
}

// checkStripeZones is Write.checkFullZone for a stripe whose pieces are all confirmed.
func (a *attempt) checkStripeZones() error {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	volumes := make([]uint32, 0, object.PiecesMax)
	for _, p := range a.pieces {
		volumes = append(volumes, p.confirmed...)
	}
	return a.w.checkFullZone(a.t, volumes)
}

// checkFullZone returns an error if a blob must not count as written on the given volumes, because
// they are in one zone only for lack of space in another. The caller must hold w.mu.
func (w *Write) checkFullZone(t table, confirmed []uint32) error {
	reached := layout.SpreadOf(t.l, confirmed, nil)
	if reached == layout.SeveralZones || !t.multiVolume() {
		return nil
	}
	full := func(v uint32) bool { return !slices.Contains(confirmed, v) && w.seemsFull(v) }
	down := func(v uint32) bool { return !slices.Contains(confirmed, v) && w.seemsDown(v) }
	zone := layout.FullZoneOf(t.l, full, down)
	if zone == nil {
		return nil
	}
	// A volume that this write has not asked may have space again.
	w.triesFull = true
	if w.canSpread(t, reached+1) {
		return errPlaceAgain
	}
	if slices.ContainsFunc(zone.Volumes, func(v uint32) bool { return errs.Is(w.refusalOf(v), errs.SlowDown) }) {
		return errs.WrapKind("payload.place", errs.SlowDown, zone)
	}
	return errs.WrapKind("payload.place", errs.StorageFull, zone)
}

// isFullZone reports whether err is a refusal of checkFullZone, which no other shard can avoid.
func isFullZone(err error) bool {
	_, ok := errors.AsType[*layout.FullZone](err)
	return ok
}

// refusalOf returns the reason why the write has given up a volume, or nil. Unlike Write.lane, it
// creates no lane. The caller must hold w.mu.
func (w *Write) refusalOf(volume uint32) error {
	for _, l := range w.lanes {
		if l.number == volume {
			return l.err
		}
	}
	return nil
}

// seemsFull reports whether this write, an earlier one or the leader has found that a volume lacks
// space. The caller must hold w.mu.
func (w *Write) seemsFull(volume uint32) bool {
	s := w.s
	reported := s.opt.OutOfSpace != nil && s.opt.OutOfSpace(volume)
	return reported || lacksSpace(w.refusalOf(volume)) || s.full.has(volume) || s.claimed(volume)
}

// seemsDown reports whether a volume is down, silent or failing. Its response to this write counts
// more than older reports. The caller must hold w.mu.
func (w *Write) seemsDown(volume uint32) bool {
	if err := w.refusalOf(volume); err != nil {
		return !lacksSpace(err)
	}
	return w.s.isDown(volume) || w.s.failing.has(volume)
}

// refusedBlob records that a call to a volume has failed with err.
func (s *Store) refusedBlob(volume uint32, err error) {
	if !lacksSpace(err) {
		s.failing.add(volume, failingFor)
		return
	}
	s.full.add(volume, failingFor)
	s.failing.remove(volume)
	s.silences.end(volume)
}
