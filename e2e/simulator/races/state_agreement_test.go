package races

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"minikv/coordinator/consensus"
	"minikv/e2e/harness"
)

// agreementChecker checks Raft's safety properties across all coordinators and all their restarts.
// Each log index has one entry, no coordinator skips an entry that another has applied, and the
// states at the same index are equal. It detects violations that later writes would hide from
// clients.
type agreementChecker struct {
	t *testing.T

	mu         sync.Mutex // guards the fields below
	entries    map[uint64]simEntry
	runs       []*appliedRange
	hashes     map[uint64]simHash
	violations int
	snapshots  int // the snapshots that coordinators have received from a leader
}

type simEntry struct {
	term uint64
	sum  uint32
	by   string
}

type simHash struct {
	sum [32]byte
	by  string
}

// appliedRange is a range of consecutive log indexes that one coordinator has applied between
// restarts or snapshots. Raft's internal entries, which the state machine never sees, leave gaps in
// the range.
type appliedRange struct {
	by         string
	from, last uint64 // the range excludes from and includes last
	// fresh is set until the first entry arrives. Raft may begin with entries that the state already
	// includes.
	fresh bool
}

func newAgreementChecker(t *testing.T) *agreementChecker {
	return &agreementChecker{t: t, entries: map[uint64]simEntry{}, hashes: map[uint64]simHash{}}
}

// simWitness reports the entries of one coordinator, from its start to its crash, to an
// agreementChecker.
type simWitness struct {
	*agreementChecker
	name    string
	alive   func() bool // after a crash, the coordinator's entries are ignored
	storing func([]*raft.Log)
	run     *appliedRange
}

var _ consensus.Witness = (*simWitness)(nil)

// Storing implements consensus.Witness.
func (w *simWitness) Storing(logs []*raft.Log) { w.storing(logs) }

// Stands implements consensus.Witness.
func (w *simWitness) Stands(index uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.run != nil && w.alive() {
		w.snapshots++
	}
	w.run = &appliedRange{by: w.name, from: index, last: index, fresh: true}
	w.runs = append(w.runs, w.run)
}

// Applying implements consensus.Witness.
func (w *simWitness) Applying(l *raft.Log) {
	if !w.alive() {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.run
	if r.fresh && l.Index <= r.last {
		r.from, r.last = l.Index-1, l.Index-1
	}
	r.fresh = false
	for i := r.last + 1; i < l.Index; i++ {
		if e, was := w.entries[i]; was {
			w.reportViolation("entry %d: %s leaves out what %s applied, of term %d", i, w.name, e.by, e.term)
		}
	}
	r.last = l.Index
	e := simEntry{l.Term, crc32.ChecksumIEEE(l.Data), w.name}
	was, known := w.entries[l.Index]
	switch {
	case known && (was.term != e.term || was.sum != e.sum):
		w.reportViolation("entry %d: %s applied one of term %d, %s applies another one of term %d", l.Index, was.by, was.term, w.name, l.Term)
	case !known:
		w.entries[l.Index] = e
		for _, o := range w.runs {
			if o != r && o.from < l.Index && l.Index < o.last {
				w.reportViolation("entry %d: %s applies one of term %d, where %s had none", l.Index, w.name, l.Term, o.by)
			}
		}
	}
}

// snapshotsReceived returns how many snapshots the coordinators have received from a leader.
func (a *agreementChecker) snapshotsReceived() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.snapshots
}

// reportViolation fails the test, and logs only the first three violations. The caller must hold
// a.mu.
func (a *agreementChecker) reportViolation(format string, args ...any) {
	if a.violations++; a.violations <= 3 {
		a.t.Errorf("coordinators disagree: "+format, args...)
	}
}

// hash compares a coordinator's state hash at a log index with the hash that was recorded earlier
// for that index.
func (a *agreementChecker) hash(by string, index uint64, sum [32]byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if was, ok := a.hashes[index]; ok && was.sum != sum {
		a.reportViolation("the states of %s and %s at entry %d differ", was.by, by, index)
	}
	a.hashes[index] = simHash{sum, by}
}

// awaitAgreement waits until all coordinators have applied the same log index, and compares their
// states.
func (s *sim) awaitAgreement() {
	at := make([]uint64, simNodes)
	for late := time.Now().Add(simCatchUp); time.Now().Before(late); harness.Pause(context.Background(), 25*time.Millisecond) {
		for i := range simNodes {
			at[i] = s.hash(s.coords[simName("c", i)])
		}
		if slices.Min(at) > 0 && slices.Min(at) == slices.Max(at) {
			return
		}
	}
	s.t.Errorf("after %v without faults the coordinators stand at entries %d", simCatchUp, at)
}

// hash passes a coordinator's state hash to the agreement checker, and returns the log index of
// that state. It returns 0 if the coordinator is down or its state changed during the hashing.
func (s *sim) hash(c *simCoord) uint64 {
	coord := c.current()
	if coord == nil {
		return 0
	}
	st := coord.Status()
	if st.KeptFrom > 0 {
		s.t.Errorf("%s says that the others have lost writes from entry %d on", c.name, st.KeptFrom)
	}
	at := st.AppliedIndex
	sum, err := coord.Hash()
	if err != nil || coord.Status().AppliedIndex != at {
		return 0
	}
	s.agreement.hash(fmt.Sprint(c.name, " in life ", s.lifeOf(c.name)/2), at, sum)
	return at
}
