// Package pairing defines the rules by which the two buckets of a pair, a primary and its standby,
// change roles. The metadata state machine applies the rules, and gateways evaluate them to see
// whether a command would change anything.
//
// The functions are pure and work on metapb.PairState, the state that the two sites exchange, and
// metapb.StandbyPair, which adds what only the local site knows. Begin reading at [Meet].
// positions.go detects rollbacks, and versions.go compares object versions. The design is explained
// under "Standby buckets" in docs/protocol.md, and modeled in docs/model/standby.pml.
package pairing

import (
	"bytes"
	"crypto/subtle"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The roles of a bucket in a pair.
const (
	Primary  = metapb.PairRole_ROLE_PRIMARY
	Leaving  = metapb.PairRole_ROLE_LEAVING
	Standby  = metapb.PairRole_ROLE_STANDBY
	Diverged = metapb.PairRole_ROLE_DIVERGED
)

// IDLen is the length in bytes of a pair's id and of a term's token.
const IDLen = 16

// RoleName returns the name of a role as it is shown to users.
func RoleName(r metapb.PairRole) string {
	return strings.ToLower(strings.TrimPrefix(r.String(), "ROLE_"))
}

// Sends reports whether a site sends its changes to the other site, which it does as Primary or
// Leaving.
func Sends(s *metapb.PairState) bool { return s.GetRole() == Primary || s.GetRole() == Leaving }

// Unbound reports whether a site is a new standby that no primary has contacted.
func Unbound(s *metapb.PairState) bool { return s.GetRole() == Standby && len(s.Id) == 0 }

// Incomplete reports whether, as far as this site knows, the standby of the pair still waits for a
// walk (a full comparison of both buckets).
func Incomplete(p *metapb.StandbyPair) bool {
	return len(p.GetWalking()) > 0 || len(p.GetState().GetBehind()) > 0
}

// HasID reports whether a site belongs to the pair with this id. It compares in constant time,
// because the id is a secret.
func HasID(s *metapb.PairState, id []byte) bool {
	return len(id) == IDLen && subtle.ConstantTimeCompare(s.GetId(), id) == 1
}

// SameTerm reports whether two sites belong to the same pair, and have the same term and term
// token.
func SameTerm(a, b *metapb.PairState) bool {
	return HasID(a, b.GetId()) && a.Term == b.Term && bytes.Equal(a.Token, b.Token)
}

// Accepts reports whether peer is a well-formed state of the other site of own's pair. A new
// standby accepts any site that sends changes.
func Accepts(own, peer *metapb.PairState) bool {
	switch {
	case len(peer.GetId()) != IDLen, len(peer.Token) != IDLen, peer.Term > object.TermMax,
		peer.Role < Primary, peer.Role > Diverged, max(len(peer.Behind), len(peer.Walked)) > IDLen:
		return false
	case Unbound(own):
		return Sends(peer)
	}
	return HasID(own, peer.Id)
}

// Owns reports whether a term belongs to this site. One site is the primary in the odd terms, and
// the other site in the even terms.
func Owns(p *metapb.StandbyPair, term uint32) bool { return p.Odd == (term%2 == 1) }

// NextTerm returns the lowest term that this site owns and that is above all terms it knows of. The
// result may exceed object.TermMax.
func NextTerm(p *metapb.StandbyPair) uint32 {
	term := max(p.State.Term, p.PeerTerm) + 1
	if !Owns(p, term) {
		term++
	}
	return term
}

// Meet returns the new state of a site after it has received the state of its peer, for which
// Accepts must be true. The peer's state may be arbitrarily old. w is the row of the site's worker;
// if w is nil, the end of a walk goes unnoticed. If Walking has a new value in the result, the
// caller must start a walk.
func Meet(old *metapb.StandbyPair, peer *metapb.PairState, w *metapb.WorkerRow) *metapb.StandbyPair {
	p := proto.CloneOf(old)
	own := p.State
	if Unbound(own) {
		own.Id = peer.Id
		own.Term = peer.Term
		own.Token = peer.Token
		p.Odd = peer.Term%2 == 0
	}
	p.PeerTerm = max(p.PeerTerm, peer.Term)
	switch {
	case own.Role == Standby && peer.Handover && peer.Term == own.Term+1:
		// A standby that waits for a walk does not take over. It was restored from a backup after its
		// primary had checked that it was complete.
		if len(own.Behind) == 0 {
			Begin(p, Primary, peer.Term, peer.Token)
		}
	case peer.Term < own.Term:
	case !SameTerm(own, peer):
		own.Role, own.Handover = Diverged, false
	case own.Role == Standby:
		own.Handover = own.Handover && peer.Role == Standby
		if bytes.Equal(peer.Walked, own.Behind) {
			own.Behind, p.RolledBack = nil, false
		}
	case !Sends(own):
	case len(peer.Behind) > 0 && !bytes.Equal(peer.Behind, p.Walking) && !bytes.Equal(peer.Behind, own.Walked):
		p.Walking = peer.Behind
	case w != nil && Walked(p, w):
		own.Walked, p.Walking = p.Walking, nil
	}
	return p
}

// Walked reports whether a primary's worker w has finished the walk that the standby waits for,
// with no parked or skipped changes.
func Walked(p *metapb.StandbyPair, w *metapb.WorkerRow) bool {
	return Sends(p.State) && len(p.Walking) > 0 && !object.Walking(w) && w.Replication.GetParked()+w.Replication.GetSkipped() == 0
}

// Begin starts a new term at a site, with the given role and token.
func Begin(p *metapb.StandbyPair, role metapb.PairRole, term uint32, token []byte) {
	p.State = &metapb.PairState{Id: p.State.Id, Role: role, Term: term, Token: token}
	p.Walking, p.RolledBack = nil, false
	p.Cut = nil
}

// Obstacle returns the reason why the standby will still be incomplete when the primary's worker w
// has reached the head of the feed, together with the remedy. It returns "" if there is no such
// reason.
func Obstacle(w *metapb.WorkerRow) string {
	switch r := w.GetReplication(); {
	case r.GetParked() > 0:
		return fmt.Sprintf("the standby refuses %d changes: see minikv replicate status", r.Parked)
	case r.GetSkipped() > 0:
		return fmt.Sprintf("%d changes were skipped: run minikv replicate resync", r.Skipped)
	case object.Walking(w), object.NeedsWalk(w):
		return "existing objects are still being sent: run minikv replicate wait"
	case r.GetOmitted() > 0:
		return fmt.Sprintf("%d objects were left out (%s): remove the cause and run minikv replicate resync, or accept that with minikv replicate skip --all", r.Omitted, r.OmittedReason)
	}
	return ""
}
