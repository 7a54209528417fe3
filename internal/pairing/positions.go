package pairing

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// Each site holds the positions of the other site that it relies on: a primary those at which the
// standby has confirmed its requests, a standby those at which the primary has read what it sent. A
// site that does not find such a position in its own past was rolled back. See "Rollbacks" in
// docs/protocol.md.

// HeldMax bounds the timelines of which a site holds positions. Each exchange reduces them to one.
const HeldMax = 64

// Hold adds positions to those that are held, and keeps the newest one of each timeline. It does
// not change its arguments.
func Hold(held []*metapb.LogPosition, more ...*metapb.LogPosition) []*metapb.LogPosition {
	held = slices.Clone(held)
	for _, p := range more {
		switch i := slices.IndexFunc(held, func(h *metapb.LogPosition) bool { return h.Timeline == p.Timeline }); {
		case i < 0:
			held = append(held, p)
		case held[i].Index < p.Index:
			held[i] = p
		}
	}
	return held
}

// Beyond returns the held positions that none of the others includes.
func Beyond(held, others []*metapb.LogPosition) []*metapb.LogPosition {
	return slices.DeleteFunc(slices.Clone(held), func(h *metapb.LogPosition) bool {
		return slices.ContainsFunc(others, func(o *metapb.LogPosition) bool { return o.Timeline == h.Timeline && o.Index >= h.Index })
	})
}

// Checked reports whether all held positions are in the timeline that the other site has now, so
// that it cannot have lost them. now is nil for a site without timelines.
func Checked(held []*metapb.LogPosition, now *metapb.LogPosition) bool {
	return !slices.ContainsFunc(held, func(h *metapb.LogPosition) bool { return h.Timeline != now.GetTimeline() })
}

// Follow returns the positions that a site holds after an exchange, and whether they have changed.
// It lets go of an earlier timeline only once the other site has looked for it in its past.
func Follow(p *metapb.StandbyPair, held []*metapb.LogPosition, peer *metapb.PairState, reported *metapb.PeerPosition) ([]*metapb.LogPosition, bool) {
	now := reported.GetNow()
	switch {
	case now == nil && StartsOver(p, peer):
		return nil, len(held) > 0
	case now == nil, len(held) > 0 && Checked(held, now), !Checked(Beyond(held, reported.Checked), now):
		return held, false
	case p.State.Role == Standby && peer.Role == Diverged: // requests that it sent before it noticed may be on their way
		return held, false
	}
	return Hold(slices.DeleteFunc(slices.Clone(held), func(h *metapb.LogPosition) bool { return h.Timeline != now.Timeline }), now), true
}

// StartsOver reports whether the other site has itself declared that it may lack anything, as a
// new or restored one does.
func StartsOver(p *metapb.StandbyPair, peer *metapb.PairState) bool {
	newWait := len(peer.Behind) > 0 && !bytes.Equal(peer.Behind, p.Walking) && !bytes.Equal(peer.Behind, p.State.Walked)
	return newWait || peer.Role == Diverged && peer.Partial
}

// RolledBack returns what a site becomes when the other one holds a position that it has lost. A
// standby waits for a walk, which the random token names. A primary stops if the other site would
// follow it. If they are in different terms, Meet decides which of them has diverged.
func RolledBack(old *metapb.StandbyPair, peer *metapb.PairState, token []byte) *metapb.StandbyPair {
	p := proto.CloneOf(old)
	own := p.State
	switch {
	case own.Role == Standby:
		p.RolledBack = p.RolledBack || !Unbound(own) // a new standby in the place of a lost one has no past either
		own.Behind, own.Handover = token, false
	case SameTerm(own, peer), own.Role == Diverged:
		p.RolledBack, own.Role, own.Partial = true, Diverged, true
	default:
		own.Partial = true
	}
	return p
}
