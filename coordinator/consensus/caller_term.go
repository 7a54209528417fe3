package consensus

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"
)

// confirmedKey is the context key of a term that a majority confirmed for the reads of one call.
type confirmedKey struct{ of *reads }

// CurrentTerm returns this coordinator's incarnation and term. A follower sends them along with the
// reads that it forwards, and must call CurrentTerm only after those reads have arrived.
func (n *Node) CurrentTerm() (incarnation string, term uint64) {
	return string(n.id), n.raft.CurrentTerm()
}

// ConfirmedBy takes the results of CurrentTerm on the coordinator that forwarded some reads. If
// that voter and this leader form a majority and are in the same term, the term is confirmed as if
// by a round of confirmations (C6). ConfirmedBy then returns true, and a context with which Read
// skips the round. The context must be used only for those reads.
func (n *Node) ConfirmedBy(ctx context.Context, incarnation string, term uint64) (context.Context, bool) {
	return n.reads.confirmedBy(ctx, raft.ServerID(incarnation), term)
}

func (r *reads) confirmedBy(ctx context.Context, caller raft.ServerID, term uint64) (context.Context, bool) {
	if now, err := r.leading(); err != nil || now != term || caller == r.self {
		return ctx, false
	}
	voters, err := r.raft.voters()
	votes := func(id raft.ServerID) bool {
		return slices.ContainsFunc(voters, func(v raft.Server) bool { return v.ID == id })
	}
	if err != nil || len(voters)/2+1 > 2 || !votes(caller) || !votes(r.self) {
		return ctx, false
	}
	return context.WithValue(ctx, confirmedKey{r}, term), true
}
