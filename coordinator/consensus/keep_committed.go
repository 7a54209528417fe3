package consensus

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/internal/errs"
)

// Raft has a follower drop the end of its log when the leader has other entries there. They never
// were committed, unless other coordinators have forgotten what they had acknowledged: their
// folders were put back from older copies. Then what is to be dropped may be the last that is left
// of acknowledged writes, and is kept: this coordinator stands still and says so.

// lastCertainCommit is the newest entry from low to high that was committed for certain; 0: none
// was. What was applied from this log is. And a leader proposes no further group of commands while
// groupsInFlight are undecided, so all but the last so many of a term are.
func (s *logStore) lastCertainCommit(low, high uint64) (uint64, error) {
	if at := s.applied(); low <= at {
		return min(high, at), nil
	}
	var term uint64
	groups := 0
	for i := high; i >= low && i > 0; i-- {
		var l raft.Log
		if err := s.GetLog(i, &l); err != nil {
			return 0, err
		}
		if l.Type != raft.LogCommand {
			continue
		}
		if l.Term != term {
			term, groups = l.Term, 0
		}
		if groups++; groups > groupsInFlight {
			return i, nil
		}
	}
	return 0, nil
}

// keepCommitted refuses to drop the end of the log from low on when that was committed.
func (s *logStore) keepCommitted(low, high uint64) error {
	if s.applied == nil {
		return nil
	}
	first, err := s.wal.FirstIndex()
	if err != nil {
		return err
	}
	if low <= first {
		covered, _, err := s.covered()
		if err != nil || low <= covered { // the beginning goes, into a snapshot
			return err
		}
	}
	last, err := s.wal.LastIndex()
	if err != nil || last < low { // Raft believes in entries of a log that was emptied
		return err
	}
	if last, err = s.lastCertainCommit(low, min(last, high)); err != nil || last == 0 {
		return err
	}
	s.markKept(low, last)
	return errs.E("consensus.keepCommitted", errs.Conflict, "entries %d to %d were committed, but the leader has different ones", low, last)
}

// keyKept is where the log notes what it keeps, so that no start forgets it: the leader may have
// nothing but a snapshot to send by then.
var keyKept = []byte("KeptFrom")

// markKept notes what the leader has lost. A failure of the log's store ends the process.
func (s *logStore) markKept(first, last uint64) {
	if s.keptFrom.Swap(first) == first {
		return
	}
	_ = s.wal.SetUint64(keyKept, first)
	s.onKept(first, last)
}

// loadKept is for the start.
func (s *logStore) loadKept() error {
	first, err := s.wal.GetUint64(keyKept)
	if err != nil || first == 0 {
		return err
	}
	last, err := s.wal.LastIndex()
	s.keptFrom.Store(first)
	s.onKept(first, max(first, last))
	return err
}

// clearKept ends the keeping: a leader that has it all sends more.
func (s *logStore) clearKept() error {
	s.candidateLacksFrom.Store(0)
	if s.keptFrom.Load() == 0 {
		return nil
	}
	err := s.wal.SetUint64(keyKept, 0)
	s.keptFrom.Store(0)
	return err
}

func (s *logStore) term() (uint64, error) { return s.GetUint64(keyCurrentTerm) }

// mayReplace refuses a snapshot in the place of what keepCommitted keeps.
func (s *logStore) mayReplace() error {
	if low := s.keptFrom.Load(); low > 0 {
		return errs.E("consensus.mayReplace", errs.Conflict, "entries from %d on were committed, but the leader has different ones", low)
	}
	return nil
}

func (n *Node) logKept(first, last uint64) {
	n.opts.Log.Error("the other coordinators have lost acknowledged writes that this one still has: halting to preserve them until an operator intervenes",
		zap.Uint64("from_entry", first), zap.Uint64("to_entry", last))
}

// recordRefusedVote is for a candidate that gets no vote. While no one leads it is as if the leader
// lacked the entries.
func (n *Node) recordRefusedVote(id string, from uint64) {
	n.log.candidateLacksFrom.Store(from)
	const msg = "refusing to vote for a coordinator whose log lacks or contradicts acknowledged writes; its directory may have been restored from a copy"
	if ok, _ := n.logFilter.allow(msg, nil); ok {
		n.opts.Log.Error(msg, zap.String("coordinator", id), zap.Uint64("from_entry", from))
	}
}

// keptFrom is the first entry that the leader lacks, or a candidate while there is none; 0: none.
func (n *Node) keptFrom() uint64 {
	if _, leader := n.raft.LeaderWithID(); leader != "" {
		return n.log.keptFrom.Load()
	}
	return cmp.Or(n.log.keptFrom.Load(), n.log.candidateLacksFrom.Load())
}

// committed is the newest entry that was committed for certain; 0: none was.
func (s *logStore) committed() (index, term uint64, err error) {
	covered, coveredTerm, err := s.covered()
	if err != nil {
		return 0, 0, err
	}
	first, err := s.wal.FirstIndex()
	if err != nil || first == 0 {
		return covered, coveredTerm, err
	}
	last, err := s.wal.LastIndex()
	if err != nil {
		return 0, 0, err
	}
	index, err = s.lastCertainCommit(first, last)
	if err != nil || index <= covered {
		return covered, coveredTerm, err
	}
	var l raft.Log
	err = s.GetLog(index, &l)
	return index, l.Term, err
}

// keyDecided is where the log notes the newest entry that was applied from it, and its term: after
// a crash nothing else tells whether the last ones were committed.
var keyDecided = []byte("Decided")

// saveDecided is for quiet moments, and for the end.
func (n *Node) saveDecided() {
	var l raft.Log
	at := n.fsm.lastFromLog.Load()
	if at == n.log.savedDecided || n.log.GetLog(at, &l) != nil {
		return
	}
	if n.log.meta.setIfSpace(keyDecided, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, at), l.Term)) == nil {
		n.log.savedDecided = at
	}
}

// loadDecided is for the start; 0: the log does not have that entry.
func (s *logStore) loadDecided() (uint64, error) {
	b, err := s.wal.Get(keyDecided)
	if err != nil || len(b) != 16 {
		return 0, err
	}
	at := binary.BigEndian.Uint64(b)
	first, err := s.wal.FirstIndex()
	if err != nil || at < first {
		return 0, err
	}
	last, err := s.wal.LastIndex()
	if err != nil || at > last {
		return 0, err
	}
	var l raft.Log
	if err := s.GetLog(at, &l); err != nil || l.Term != binary.BigEndian.Uint64(b[8:]) {
		return 0, err
	}
	return at, nil
}

// watchDecided notes it when nothing was applied for a second: of entries that follow closely the
// log tells by itself, see surely. Where something is applied every second it is noted now and
// then.
func (n *Node) watchDecided() {
	t := time.NewTicker(saveEvery)
	defer t.Stop()
	last := uint64(0)
	for i := 1; ; i++ {
		select {
		case <-t.C:
			if at := n.fsm.lastFromLog.Load(); at != last && i%saveAnywayTicks != 0 {
				last = at
				continue
			}
			n.saveDecided()
		case <-n.stop:
			return
		}
	}
}
