// Package pairing has the rules by which a bucket and its standby change roles. The state machine
// applies them, and gateways use them to see whether a command would change anything.
// docs/model/standby.pml is the model of these rules.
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

// IDLen is the length in bytes of the id of a pair, and of the token of a term.
const IDLen = 16

// RoleName returns a role as users see it.
func RoleName(r metapb.PairRole) string {
	return strings.ToLower(strings.TrimPrefix(r.String(), "ROLE_"))
}

// Sends reports whether a site sends its changes to the other one.
func Sends(s *metapb.PairState) bool { return s.GetRole() == Primary || s.GetRole() == Leaving }

// Unbound reports whether a site is a new standby that no primary has contacted.
func Unbound(s *metapb.PairState) bool { return s.GetRole() == Standby && len(s.Id) == 0 }

// Incomplete reports whether a site knows that the standby of its pair waits for a walk.
func Incomplete(p *metapb.StandbyPair) bool {
	return len(p.GetWalking()) > 0 || len(p.GetState().GetBehind()) > 0
}

// HasID reports whether a site belongs to the pair with this id, which is a secret.
func HasID(s *metapb.PairState, id []byte) bool {
	return len(id) == IDLen && subtle.ConstantTimeCompare(s.GetId(), id) == 1
}

// SameTerm reports whether two sites of one pair are in the same term.
func SameTerm(a, b *metapb.PairState) bool {
	return HasID(a, b.GetId()) && a.Term == b.Term && bytes.Equal(a.Token, b.Token)
}

// Accepts reports whether a site takes the well-formed state of another one for that of its peer.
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

// Owns reports whether this site is the primary in a term.
func Owns(p *metapb.StandbyPair, term uint32) bool { return p.Odd == (term%2 == 1) }

// NextTerm returns this site's first term above all that it knows. It may exceed object.TermMax.
func NextTerm(p *metapb.StandbyPair) uint32 {
	term := max(p.State.Term, p.PeerTerm) + 1
	if !Owns(p, term) {
		term++
	}
	return term
}

// Meet returns what a site becomes when it learns the state of its peer, which it must accept. The
// state may be of any age. w is the site's worker; with nil, a walk that has ended goes unnoticed.
// If Walking is new in the result, the caller must start a walk.
func Meet(old *metapb.StandbyPair, peer *metapb.PairState, w *metapb.WorkerRow) *metapb.StandbyPair {
	p := proto.CloneOf(old)
	own := p.State
	if Unbound(own) {
		own.Id, own.Term, own.Token, p.Odd = peer.Id, peer.Term, peer.Token, peer.Term%2 == 0
	}
	p.PeerTerm = max(p.PeerTerm, peer.Term)
	switch {
	case own.Role == Standby && peer.Handover && peer.Term == own.Term+1:
		if len(own.Behind) == 0 { // else it was restored from a backup since its primary checked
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

// Walked reports whether the worker w of a primary has ended the walk that its standby waits for.
func Walked(p *metapb.StandbyPair, w *metapb.WorkerRow) bool {
	return Sends(p.State) && len(p.Walking) > 0 && !object.Walking(w) && w.Replication.GetParked()+w.Replication.GetSkipped() == 0
}

// Begin gives a site a role in a new term.
func Begin(p *metapb.StandbyPair, role metapb.PairRole, term uint32, token []byte) {
	p.State = &metapb.PairState{Id: p.State.Id, Role: role, Term: term, Token: token}
	p.Walking, p.RolledBack = nil, false
}

// Obstacle says why a primary's standby will not have everything even after the worker w has
// reached the head of the feed, and what to do. It is "" if there is no such reason.
func Obstacle(w *metapb.WorkerRow) string {
	switch r := w.GetReplication(); {
	case r.GetParked() > 0:
		return fmt.Sprintf("the standby refuses %d changes: see minikv replicate status", r.Parked)
	case r.GetSkipped() > 0:
		return fmt.Sprintf("%d changes were skipped: run minikv replicate resync", r.Skipped)
	case object.Walking(w), object.NeedsWalk(w):
		return "existing objects are still being sent: run minikv replicate wait"
	case r.GetOmitted() > 0:
		return fmt.Sprintf("%d objects were left out (%s): accept that with minikv replicate skip", r.Omitted, r.OmittedReason)
	}
	return ""
}
