package consensus

import (
	"bytes"
	"io"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// Histories are sent in the deprecated fields of Raft's messages that are meant for the sender's
// address. Raft reads those fields only if the message header has no address, so releases that know
// nothing of histories ignore them.
//
//lint:file-ignore SA1019 these fields are free because they are deprecated

// snapshotAsEntry returns an AppendEntries request without entries that tests whether the follower
// has the snapshot's last entry.
func snapshotAsEntry(m *raft.InstallSnapshotRequest) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{
		RPCHeader: m.RPCHeader, Term: m.Term, Leader: m.Leader, PrevLogEntry: m.LastLogIndex, PrevLogTerm: m.LastLogTerm,
	}
}

// attachHistory returns a copy of the leader's request that carries the history of its log. A
// heartbeat is returned unchanged.
func (g messageGuard) attachHistory(a *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	if isHeartbeat(a) {
		return a // heartbeats carry no history
	}
	b, h := *a, g.log.history.Load()
	b.Leader = h.encoded
	if a.PrevLogTerm == a.Term {
		b.Leader = h.encodedLast // the follower has already compared the earlier terms
	}
	return &b
}

// RequestVote implements raft.Transport. It attaches the history of the candidate's log.
func (t *safeTransport) RequestVote(id raft.ServerID, to raft.ServerAddress, v *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	b := *v
	b.Candidate = t.guard.log.history.Load().encoded
	return t.Transport.RequestVote(id, to, &b, r)
}

// InstallSnapshot implements raft.Transport. It attaches the history of the leader's log.
func (t *safeTransport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, s *raft.InstallSnapshotRequest, r *raft.InstallSnapshotResponse, data io.Reader) error {
	b := *s
	b.Leader = t.guard.log.history.Load().encoded
	return t.Transport.InstallSnapshot(id, to, &b, r, data)
}

// compare returns errs.Conflict if the history of the leader that sent a has diverged from this
// node's history. The node then keeps its own entries; see keep_committed.go.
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
		return err // Raft itself refuses a request from a deposed leader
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

// adopt takes over the history that was sent with a leader's snapshot. It returns errs.Conflict if
// the snapshot would replace committed entries that it does not contain.
func (g messageGuard) adopt(m *raft.InstallSnapshotRequest) error {
	if now, err := g.log.term(); err != nil || m.Term < now {
		return err // Raft itself refuses a snapshot from a deposed leader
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

// screenVoteRequest keeps Raft from voting for a candidate whose history has diverged, or that
// lacks committed entries although its last term is later. Raft compares only the last entries,
// which does not reveal either case. For such a candidate, screenVoteRequest returns a request that
// claims an empty log, so that Raft refuses the vote but still learns the candidate's term.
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
