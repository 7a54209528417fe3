package consensus

import (
	"cmp"
	"encoding/binary"
	"math"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/internal/errs"
)

// Raft makes a follower truncate its log where the leader has different entries. Normally the
// truncated entries were never committed. But if other coordinators were restored from older copies
// of their directories, they have forgotten entries that they acknowledged, and this follower may
// have the last copy of acknowledged writes. The follower then keeps those entries, stops following
// the leader, and logs an error.

// lastCertainCommit returns the highest index from low to high that was certainly committed, or 0
// if there is none. An entry is certainly committed if it was applied from this log. Also, each
// command entry shows how many were undecided when it was proposed (undecidedAt). Entries commit in
// order, so the command entries of its term before those are committed.
func (s *logStore) lastCertainCommit(low, high uint64) (uint64, error) {
	if at := s.applied(); low <= at {
		return min(high, at), nil
	}
	var term uint64
	var doubtful uint64 // how many more command entries of the term may be undecided
	for i := high; i >= low && i > 0; i-- {
		var l raft.Log
		if err := s.GetLog(i, &l); err != nil {
			return 0, err
		}
		if l.Type != raft.LogCommand {
			continue
		}
		if l.Term != term {
			term, doubtful = l.Term, math.MaxUint64
		}
		if doubtful == 0 {
			return i, nil
		}
		doubtful = min(doubtful, undecidedAt(l.Data)) - 1
	}
	return 0, nil
}

// keepCommitted returns errs.Conflict if deleting the entries from low to high would drop committed
// entries that no snapshot covers.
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
		if err != nil || low <= covered { // this is a compaction of entries that a snapshot covers
			return err
		}
	}
	last, err := s.wal.LastIndex()
	if err != nil || last < low { // Raft deletes entries of a log that was already emptied
		return err
	}
	if last, err = s.lastCertainCommit(low, min(last, high)); err != nil || last == 0 {
		return err
	}
	s.markKept(low, last)
	return errs.E("consensus.keepCommitted", errs.Conflict, "entries %d to %d were committed, but the leader has different ones", low, last)
}

// keyKept is the key in the stable store for logStore.keptFrom. The value must survive a restart,
// because by then the leader may send only a snapshot.
var keyKept = []byte("KeptFrom")

// markKept records that this node keeps the committed entries from first to last, which the leader
// has lost. It ignores a write error, because walMeta has already treated that error as fatal.
func (s *logStore) markKept(first, last uint64) {
	if s.keptFrom.Swap(first) == first {
		return
	}
	_ = s.wal.SetUint64(keyKept, first)
	s.onKept(first, last)
}

// loadKept restores keptFrom from the stable store when the node starts.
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

// clearKept resets keptFrom and candidateLacksFrom after an append, which shows that the current
// leader has all of this node's committed entries.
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

// mayReplace returns errs.Conflict while the log keeps committed entries that the leader lacks, so
// that no snapshot replaces them.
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

// recordRefusedVote records and logs that the candidate id was refused a vote because it lacks
// committed entries, starting at the index from. While there is no leader, Status reports this as
// if the leader lacked the entries.
func (n *Node) recordRefusedVote(id string, from uint64) {
	n.log.candidateLacksFrom.Store(from)
	const msg = "refusing to vote for a coordinator whose log lacks or contradicts acknowledged writes; its directory may have been restored from a copy"
	if ok, _ := n.logFilter.allow(msg, nil); ok {
		n.opts.Log.Error(msg, zap.String("coordinator", id), zap.Uint64("from_entry", from))
	}
}

// keptFrom returns the index of the first committed entry that the leader lacks or, while there is
// no leader, that a refused candidate lacked. It returns 0 if there is none.
func (n *Node) keptFrom() uint64 {
	if _, leader := n.raft.LeaderWithID(); leader != "" {
		return n.log.keptFrom.Load()
	}
	return cmp.Or(n.log.keptFrom.Load(), n.log.candidateLacksFrom.Load())
}

// committed returns the newest entry that was certainly committed, or zeros if there is none.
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

// keyDecided is the key in the stable store for the index and term of the newest entry that was
// applied from the log. After a crash, nothing else shows whether the last entries of the log were
// committed.
var keyDecided = []byte("Decided")

// saveDecided stores the newest entry that was applied from the log under keyDecided. It is called
// by watchDecided and at shutdown.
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

// loadDecided returns the index that is stored under keyDecided, or 0 if the log does not contain
// that entry.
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

// watchDecided calls saveDecided when no entry was applied for a second, and in any case every
// saveAnywayTicks seconds. Saving more often is unnecessary, because lastCertainCommit can infer
// from later entries that an entry was committed.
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
