package pairing

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"minikv/proto/metapb"
)

// Each site stores ("holds") the log positions of the other site that it relies on. A primary holds
// the positions at which the standby confirmed its requests, and a standby holds those at which the
// primary read the versions that it sent. A site that cannot find such a position in its own
// history was rolled back. See "Rollbacks" in docs/protocol.md.

// HeldMax limits the number of the other site's timelines for which a site holds positions. An
// exchange of states normally reduces them to one.
const HeldMax = 64

// Hold returns the union of held and more, with only the newest position of each timeline. It does
// not modify its arguments.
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

// Beyond returns the positions of held that others does not cover. A position is covered by one of
// the same timeline with an equal or higher index.
func Beyond(held, others []*metapb.LogPosition) []*metapb.LogPosition {
	return slices.DeleteFunc(slices.Clone(held), func(h *metapb.LogPosition) bool {
		return slices.ContainsFunc(others, func(o *metapb.LogPosition) bool { return o.Timeline == h.Timeline && o.Index >= h.Index })
	})
}

// Checked reports whether all held positions are in the other site's current timeline, so that it
// cannot have lost them. now is that site's current position, or nil if it has no timelines.
func Checked(held []*metapb.LogPosition, now *metapb.LogPosition) bool {
	return !slices.ContainsFunc(held, func(h *metapb.LogPosition) bool { return h.Timeline != now.GetTimeline() })
}

// Follow returns the positions that a site holds after an exchange of states, and whether they have
// changed. It drops the position of an earlier timeline only after the other site has checked that
// position against its own history.
func Follow(p *metapb.StandbyPair, held []*metapb.LogPosition, peer *metapb.PairState, reported *metapb.PeerPosition) ([]*metapb.LogPosition, bool) {
	now := reported.GetNow()
	switch {
	case now == nil && StartsOver(p, peer):
		return nil, len(held) > 0
	case now == nil, len(held) > 0 && Checked(held, now), !Checked(Beyond(held, reported.Checked), now):
		return held, false
	// Requests that the primary sent before it noticed its divergence may still be in flight.
	case p.State.Role == Standby && peer.Role == Diverged:
		return held, false
	}
	return Hold(slices.DeleteFunc(slices.Clone(held), func(h *metapb.LogPosition) bool { return h.Timeline != now.Timeline }), now), true
}

// StartsOver reports whether the other site has itself declared that it may lack data, as a new or
// restored site does.
func StartsOver(p *metapb.StandbyPair, peer *metapb.PairState) bool {
	newWait := len(peer.Behind) > 0 && !bytes.Equal(peer.Behind, p.Walking) && !bytes.Equal(peer.Behind, p.State.Walked)
	return newWait || (peer.Role == Diverged && peer.Partial)
}

// RolledBack returns the new state of a site that has lost a log position that the other site
// holds. A standby waits for a walk, which the random token identifies. A primary becomes diverged
// if the other site is in the same term and would therefore follow it. If the sites are in
// different terms, Meet decides which of them has diverged.
func RolledBack(old *metapb.StandbyPair, peer *metapb.PairState, token []byte) *metapb.StandbyPair {
	p := proto.CloneOf(old)
	own := p.State
	switch {
	case own.Role == Standby:
		// A new standby that replaces a lost one also lacks the held positions, but was not rolled back.
		p.RolledBack = p.RolledBack || !Unbound(own)
		own.Behind, own.Handover = token, false
	case SameTerm(own, peer), own.Role == Diverged:
		p.RolledBack = true
		own.Role = Diverged
		own.Partial = true
	default:
		own.Partial = true
	}
	return p
}
