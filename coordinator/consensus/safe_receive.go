package consensus

import (
	"io"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// messageGuard gives the transport access to this node's log and snapshots, to check Raft's
// messages against them and to attach the log's history.
type messageGuard struct {
	log     *logStore
	covered func() (index, term uint64) // returns the newest snapshot's last entry, or zeros
	// onVoteRefused is called for a candidate that lacks committed entries, or has different entries
	// in their place, starting at the index from.
	onVoteRefused func(id string, from uint64)
	// admit returns an error if there is no room for a leader's snapshot.
	admit func(*raft.InstallSnapshotRequest) error
}

// receive checks incoming messages and passes them to Raft. It handles one message at a time, so
// that no other message gets between a check and the action that depends on it.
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
				if err := t.guard.admit(m); err != nil {
					// The leader repeats its offer every few seconds, so the snapshot is not drained.
					// The transport closes a connection that continues with anything but a request.
					rpc.Respond(&raft.InstallSnapshotResponse{RPCHeader: m.RPCHeader, Term: m.Term}, err)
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

// deliver passes rpc to Raft, and returns false if the transport is closed first.
func (t *safeTransport) deliver(rpc raft.RPC) bool {
	select {
	case t.toRaft <- rpc:
		return true
	case <-t.stop:
		return false
	}
}

// checkable returns a request that Raft can check against its log. If the log no longer reaches
// back to the request's previous entry, checkable strips the entries that this node's snapshot
// covers. Those are committed, so the leader should have the same ones. Raft would otherwise fail
// to find the previous entry and refuse the request, and the leader would send older entries and
// finally a snapshot. checkable returns errs.Conflict if the leader's entries conflict with
// committed ones; see keep_committed.go.
func (g messageGuard) checkable(a *raft.AppendEntriesRequest) (*raft.AppendEntriesRequest, error) {
	if isHeartbeat(a) {
		return a, nil // heartbeats need no check
	}
	if err := g.compare(a); err != nil {
		return nil, err
	}
	first, err := g.log.FirstIndex()
	reachesBack := first > 0 && a.PrevLogEntry >= first
	if err != nil || reachesBack {
		return a, nil // Raft can look up the previous entry in the log
	}
	covered, term := g.covered()
	if a.PrevLogEntry > covered {
		return a, nil // there is a gap, so Raft refuses the request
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
			return a, err // Raft itself refuses a request from a deposed leader
		}
		g.log.markKept(at, covered)
		return nil, errs.E("consensus.checkable", errs.Conflict, "entries %d to %d were committed, but the leader has different ones", at, covered)
	}
	b := *a
	b.PrevLogEntry, b.PrevLogTerm = 0, 0
	b.Entries = a.Entries[len(known):]
	return &b, nil
}

// conflictsWithSnapshot reports whether an entry, whose index is at most covered, cannot be in the
// same log as the snapshot's last entry (covered, coveredTerm). It relies on terms never decreasing
// along a log.
func conflictsWithSnapshot(index, term, covered, coveredTerm uint64) bool {
	if index == covered {
		return term != coveredTerm
	}
	return term > coveredTerm
}

// skipRedundantSnapshot acknowledges a snapshot without installing it if this node already has all
// of its entries, and refuses one that conflicts with committed entries. It reports whether it has
// handled the request. hashicorp/raft would go back to a redundant snapshot and forget all later
// entries, although it has acknowledged them and the leader counts on them. The Raft paper retains
// them (figure 13, step 6).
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
	// This node may have taken a snapshot and compacted its log between the check above and Raft's own
	// lookup.
	if covered, _ := t.guard.covered(); !a.Success && covered < m.LastLogIndex {
		return false
	}
	go t.respondToSnapshot(rpc, &raft.InstallSnapshotResponse{RPCHeader: a.RPCHeader, Term: a.Term, Success: true}, nil)
	return true
}

func (t *safeTransport) respondToSnapshot(rpc raft.RPC, r *raft.InstallSnapshotResponse, err error) {
	_, _ = io.Copy(io.Discard, rpc.Reader) // drain the snapshot, because the connection is reused
	rpc.Respond(r, err)
}
