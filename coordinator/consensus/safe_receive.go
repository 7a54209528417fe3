package consensus

import (
	"io"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// messageGuard is what a node has.
type messageGuard struct {
	log     *logStore
	covered func() (index, term uint64) // the last entry of the newest snapshot, 0 without any
	// onVoteRefused is told of a candidate that lacks committed entries, or has others in their place.
	onVoteRefused func(id string, from uint64)
}

// receive hands what comes to Raft, one after the other, so that nothing comes between a question
// and what follows from its answer.
func (t *safeTransport) receive() {
	for {
		select {
		case rpc := <-t.Transport.Consumer():
			switch m := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				a, err := t.guard.checkable(clampCommitIndex(m))
				if err != nil {
					rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: m.RPCHeader, Term: m.Term}, err)
					continue
				}
				rpc.Command = a
			case *raft.InstallSnapshotRequest:
				if t.skipRedundantSnapshot(rpc, m) {
					continue
				}
				if err := t.guard.adopt(m); err != nil {
					go t.respondToSnapshot(rpc, &raft.InstallSnapshotResponse{RPCHeader: m.RPCHeader, Term: m.Term}, err)
					continue
				}
			case *raft.RequestVoteRequest:
				rpc.Command = t.guard.screenVoteRequest(m)
			}
			t.deliver(rpc)
		case <-t.stop:
			return
		}
	}
}

func (t *safeTransport) deliver(rpc raft.RPC) bool {
	select {
	case t.toRaft <- rpc:
		return true
	case <-t.stop:
		return false
	}
}

// checkable leaves out what a snapshot of this node covers, when the log no longer reaches back to
// it: that is committed, so the leader has the same. Raft would look for the entry before the first
// new one in the log, refuse, and be sent older ones, and then a snapshot. errs.Conflict: the
// leader has others there; see lost.go.
func (g messageGuard) checkable(a *raft.AppendEntriesRequest) (*raft.AppendEntriesRequest, error) {
	if a.PrevLogEntry == 0 && len(a.Entries) == 0 {
		return a, nil // a heartbeat
	}
	if err := g.compare(a); err != nil {
		return nil, err
	}
	if first, err := g.log.FirstIndex(); err != nil || first > 0 && a.PrevLogEntry >= first {
		return a, nil // Raft can look
	}
	covered, term := g.covered()
	if a.PrevLogEntry > covered {
		return a, nil // it refuses
	}
	known := a.Entries[:min(uint64(len(a.Entries)), covered-a.PrevLogEntry)]
	at := a.PrevLogEntry
	lost := conflictsWithSnapshot(at, a.PrevLogTerm, covered, term)
	for i := 0; i < len(known) && !lost; i++ {
		at = known[i].Index
		lost = conflictsWithSnapshot(at, known[i].Term, covered, term)
	}
	if lost {
		if now, err := g.log.term(); err != nil || a.Term < now {
			return a, err // of a leader that was replaced: Raft refuses it
		}
		g.log.markKept(at, covered)
		return nil, errs.E("consensus.checkable", errs.Conflict, "entries %d to %d were committed, but the leader has different ones", at, covered)
	}
	b := *a
	b.PrevLogEntry, b.PrevLogTerm = 0, 0
	b.Entries = a.Entries[len(known):]
	return &b, nil
}

// conflictsWithSnapshot says that an entry can't be in a log that has the covered one at or behind
// it: terms never fall along a log.
func conflictsWithSnapshot(index, term, covered, coveredTerm uint64) bool {
	return term > coveredTerm || index == covered && term != coveredTerm
}

// skipRedundantSnapshot says yes to a snapshot of which this node has every entry, and leaves the
// rest to Raft. Raft would go back to the snapshot and forget all that came later, though it has
// acknowledged it and the leader counts on it. The paper keeps it (figure 13, step 6).
func (t *safeTransport) skipRedundantSnapshot(rpc raft.RPC, m *raft.InstallSnapshotRequest) bool {
	probe, err := t.guard.checkable(snapshotAsEntry(m))
	if err != nil {
		go t.respondToSnapshot(rpc, &raft.InstallSnapshotResponse{RPCHeader: m.RPCHeader, Term: m.Term}, err)
		return true
	}
	answer := make(chan raft.RPCResponse, 1)
	if !t.deliver(raft.RPC{RespChan: answer, Command: probe}) {
		return false
	}
	var a *raft.AppendEntriesResponse
	select {
	case r := <-answer:
		a, _ = r.Response.(*raft.AppendEntriesResponse)
	case <-t.stop:
		return false
	}
	if a == nil {
		return false
	}
	// A snapshot of our own may have cut the log between the two looks.
	if covered, _ := t.guard.covered(); !a.Success && covered < m.LastLogIndex {
		return false
	}
	go t.respondToSnapshot(rpc, &raft.InstallSnapshotResponse{RPCHeader: a.RPCHeader, Term: a.Term, Success: true}, nil)
	return true
}

func (t *safeTransport) respondToSnapshot(rpc raft.RPC, r *raft.InstallSnapshotResponse, err error) {
	_, _ = io.Copy(io.Discard, rpc.Reader) // the connection goes on behind it
	rpc.Respond(r, err)
}
