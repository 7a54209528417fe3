package consensus

import (
	"bytes"
	"io"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// Histories travel in the fields of Raft's messages that once held the sender's address: Raft reads
// them only when there is no other, and so do programs that know nothing of histories.
//
//lint:file-ignore SA1019 these fields are free because they are deprecated

// snapshotAsEntry asks for the last entry of a snapshot as a message without new ones does.
func snapshotAsEntry(m *raft.InstallSnapshotRequest) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: m.RPCHeader, Term: m.Term, Leader: m.Leader, PrevLogEntry: m.LastLogIndex, PrevLogTerm: m.LastLogTerm,
	}
}

// attachHistory has a leader's message say what its log is.
func (g messageGuard) attachHistory(a *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if a.PrevLogEntry == 0 && len(a.Entries) == 0 {
		return a // a heartbeat
	}
	b, h := *a, g.log.history.Load()
	b.Leader = h.encoded
	if a.PrevLogTerm == a.Term {
		b.Leader = h.encodedLast // all that came before was compared
	}
	return &b
}

// RequestVote is raft.Transport's.
func (t *safeTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, v *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	b := *v
	b.Candidate = t.guard.log.history.Load().encoded
	return t.Transport.RequestVote(id, to, &b, r)
}

// InstallSnapshot is raft.Transport's.
func (t *safeTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, s *raft.InstallSnapshotRequest, r *raft.InstallSnapshotResponse, data io.Reader) error {
	b := *s
	b.Leader = t.guard.log.history.Load().encoded
	return t.Transport.InstallSnapshot(id, to, &b, r, data)
}

// compare refuses what a leader of another history sends, with errs.Conflict; see lost.go.
func (g messageGuard) compare(a *raft.AppendEntriesRequest) error {
	h, terms := g.log.history.Load(), termStarts(a.Entries)
	if len(terms) == 0 && bytes.Equal(a.Leader, h.encodedLast) {
		return nil
	}
	_, leaderTerms, _ := decodeHistory(a.Leader)
	term := h.firstConflict(append(leaderTerms, terms...))
	if term == 0 {
		return nil
	}
	if now, err := g.log.term(); err != nil || a.Term < now {
		return err // of a leader that was replaced: Raft refuses it
	}
	first, last, err := g.log.rangeFromTerm(term)
	if err != nil {
		return err
	}
	covered, _ := g.covered()
	if first == 0 {
		first, last = covered, covered
	}
	g.log.markKept(first, last)
	return errs.E("consensus.compare", errs.Conflict, "term %d had two leaders: a coordinator's directory was restored from a copy", term)
}

// adopt takes over the history that belongs to a snapshot. errs.Conflict: it would take the place
// of what was committed.
func (g messageGuard) adopt(m *raft.InstallSnapshotRequest) error {
	if now, err := g.log.term(); err != nil || m.Term < now {
		return err // Raft refuses it
	}
	completeAfter, terms, ok := decodeHistory(m.Leader)
	if !ok {
		completeAfter = m.LastLogTerm
	}
	index, term, err := g.log.committed()
	if err != nil {
		return err
	}
	if lost := newHistory(completeAfter, terms).firstMissing(index, term); ok && lost > 0 {
		g.log.markKept(lost, index)
		return errs.E("consensus.adopt", errs.Conflict, "entries %d to %d were committed, but the leader's snapshot lacks them", lost, index)
	}
	return g.log.replaceHistory(m.LastLogIndex, completeAfter, terms)
}

// screenVoteRequest keeps Raft from voting for a candidate of another history, or for one that
// lacks what was committed though its last term is later. Raft compares last entries only, which
// tells nothing of two histories. It is shown an empty log, so that it refuses and still hears of
// the term.
func (g messageGuard) screenVoteRequest(v *raft.RequestVoteRequest) *raft.RequestVoteRequest {
	completeAfter, terms, ok := decodeHistory(v.Candidate)
	if !ok {
		return v
	}
	from := uint64(0)
	if term := g.log.history.Load().firstConflict(terms); term > 0 {
		from, _, _ = g.log.rangeFromTerm(term)
	} else {
		index, term, err := g.log.committed()
		if err != nil || term >= v.LastLogTerm {
			return v
		}
		if from = newHistory(completeAfter, terms).firstMissing(index, term); from == 0 {
			return v
		}
	}
	g.onVoteRefused(string(v.ID), from)
	b := *v
	b.LastLogIndex, b.LastLogTerm = 0, 0
	return &b
}
