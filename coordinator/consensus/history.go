package consensus

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/hashicorp/raft"
)

// A coordinator whose directory was restored from a copy has forgotten its vote, so a term may get
// a second leader. The two leaders can write different entries with the same index and term, which
// Raft treats as equal. However, every copy of an entry records when its leader stored it, in
// nanoseconds. Coordinators therefore send each other the times at which the terms of their logs
// began. Two different times for one term mean that the logs have diverged.

// termsKept is the maximum number of terms that a history stores and sends.
const termsKept = 64

// history lists where and when the terms of a Raft log began. It is immutable.
type history struct {
	// completeAfter is the term after which terms is complete: it has every later term that is in the
	// log, or was in it before compaction.
	completeAfter uint64
	terms         []termStart
	encoded       []byte // the whole history, as it is sent
	encodedLast   []byte // only the last term, as it is sent
}

// termStart is the first entry of a term, with the time at which its leader stored it, in Unix
// nanoseconds.
type termStart struct {
	term, index uint64
	at          int64
}

// termStarts returns the terms that begin in logs. A leader's first entry in its term is a no-op.
func termStarts(logs []*raft.Log) (terms []termStart) {
	for _, l := range logs {
		if l.Type == raft.LogNoop && !l.AppendedAt.IsZero() {
			terms = append(terms, termStart{l.Term, l.Index, l.AppendedAt.UnixNano()})
		}
	}
	return terms
}

// newHistory creates a history from terms in any order. If a term occurs twice, the first
// occurrence counts. Only the newest termsKept terms are kept.
func newHistory(completeAfter uint64, terms []termStart) *history {
	terms = slices.Clone(terms)
	byTerm := func(a, b termStart) int { return cmp.Compare(a.term, b.term) }
	slices.SortStableFunc(terms, byTerm)
	terms = slices.CompactFunc(terms, func(a, b termStart) bool { return a.term == b.term })
	if more := len(terms) - termsKept; more > 0 {
		completeAfter = max(completeAfter, terms[more-1].term)
		terms = terms[more:]
	}
	h := &history{completeAfter: completeAfter, terms: terms}
	h.encoded = encodeHistory(completeAfter, terms)
	h.encodedLast = encodeHistory(0, terms[max(0, len(terms)-1):])
	return h
}

// The first byte of historyMagic distinguishes a history from the address that releases without
// histories send in the same field.
const (
	historyMagic   = "\x00h"
	historyHeader  = len(historyMagic) + 8
	termStartBytes = 24
)

func encodeHistory(completeAfter uint64, terms []termStart) []byte {
	b := append(make([]byte, 0, historyHeader+len(terms)*termStartBytes), historyMagic...)
	b = binary.BigEndian.AppendUint64(b, completeAfter)
	for _, t := range terms {
		b = binary.BigEndian.AppendUint64(b, t.term)
		b = binary.BigEndian.AppendUint64(b, t.index)
		b = binary.BigEndian.AppendUint64(b, uint64(t.at))
	}
	return b
}

// decodeHistory decodes the result of encodeHistory. ok is false if b is not an encoded history.
func decodeHistory(b []byte) (completeAfter uint64, terms []termStart, ok bool) {
	if len(b) < historyHeader || string(b[:len(historyMagic)]) != historyMagic || (len(b)-historyHeader)%termStartBytes != 0 {
		return 0, nil, false
	}
	completeAfter = binary.BigEndian.Uint64(b[len(historyMagic):])
	for b = b[historyHeader:]; len(b) > 0; b = b[termStartBytes:] {
		terms = append(terms, termStart{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), int64(binary.BigEndian.Uint64(b[16:]))})
	}
	return completeAfter, terms, true
}

// firstConflict returns the lowest of the given terms that began at a different time in h, or 0 if
// there is none.
func (h *history) firstConflict(terms []termStart) (first uint64) {
	for _, t := range terms {
		i, found := h.find(t.term)
		if found && h.terms[i].at != t.at && (first == 0 || t.term < first) {
			first = t.term
		}
	}
	return first
}

// firstMissing checks whether the log that h describes can contain the entry with the given index
// and term. If it cannot, firstMissing returns the lowest index up to index at which that log
// certainly differs. It returns 0 if the log may contain the entry.
func (h *history) firstMissing(index, term uint64) uint64 {
	i, found := h.find(term)
	if found {
		i++
	}
	switch {
	case term < h.completeAfter: // h may not know where the following term began
	case i < len(h.terms) && h.terms[i].index <= index:
		return h.terms[i].index
	case !found && term > h.completeAfter:
		return index
	}
	return 0
}

func (h *history) find(term uint64) (int, bool) {
	return slices.BinarySearchFunc(h.terms, term, func(t termStart, term uint64) int { return cmp.Compare(t.term, term) })
}

// The history of a log has two parts. The terms of compacted entries are saved under keyHistory and
// are not affected by truncation. The other terms are derived from the entries in the log.

// addTerms adds the terms that begin in newly appended entries to the history.
func (s *logStore) addTerms(terms []termStart) {
	if len(terms) == 0 {
		return
	}
	s.historyMu.Lock()
	defer s.historyMu.Unlock()
	h := s.history.Load()
	terms = slices.DeleteFunc(terms, func(t termStart) bool { return t.index <= s.compactedTo })
	s.history.Store(newHistory(h.completeAfter, append(slices.Clone(h.terms), terms...)))
}

// dropTerms removes the terms that began at or after the index from. It is called when those
// entries are truncated.
func (s *logStore) dropTerms(from uint64) {
	s.historyMu.Lock()
	defer s.historyMu.Unlock()
	h := s.history.Load()
	gone := func(t termStart) bool { return t.index >= from && t.index > s.compactedTo }
	if slices.ContainsFunc(h.terms, gone) {
		s.history.Store(newHistory(h.completeAfter, slices.DeleteFunc(slices.Clone(h.terms), gone)))
	}
}

// cutHistory saves the history of the entries up to the index to, which a snapshot covers, before
// they are compacted.
func (s *logStore) cutHistory(to uint64) error {
	s.historyMu.Lock()
	defer s.historyMu.Unlock()
	s.compactedTo = max(s.compactedTo, to)
	return s.saveHistory()
}

// replaceHistory saves the history of a leader's snapshot that replaces the log up to the index to.
// terms is the leader's history, and may extend beyond that index.
func (s *logStore) replaceHistory(to, completeAfter uint64, terms []termStart) error {
	s.historyMu.Lock()
	defer s.historyMu.Unlock()
	if to <= s.compactedTo {
		return nil
	}
	terms = slices.DeleteFunc(terms, func(t termStart) bool { return t.index > to })
	for _, t := range s.history.Load().terms {
		if t.term <= completeAfter || t.index > to {
			terms = append(terms, t)
		}
	}
	s.compactedTo = to
	s.history.Store(newHistory(completeAfter, terms))
	return s.saveHistory()
}

// keyHistory is the key in the stable store for the last compacted index and the history up to that
// index.
var keyHistory = []byte("History")

func (s *logStore) saveHistory() error {
	h := s.history.Load()
	terms := slices.DeleteFunc(slices.Clone(h.terms), func(t termStart) bool { return t.index > s.compactedTo })
	return s.wal.Set(keyHistory, append(binary.BigEndian.AppendUint64(nil, s.compactedTo), encodeHistory(h.completeAfter, terms)...))
}

// loadHistory rebuilds the history when the log is opened. terms are the terms that begin in the
// log's entries. An empty log is taken to follow the snapshot. An older release may have compacted
// the log since the history was saved, in which case the history is incomplete.
func (s *logStore) loadHistory(terms []termStart, snapshot, snapshotTerm uint64) error {
	b, err := s.wal.Get(keyHistory)
	if err != nil {
		return err
	}
	completeAfter := uint64(1) // a group begins with an entry of term 1
	if len(b) > 8 {
		if w, noted, ok := decodeHistory(b[8:]); ok {
			s.compactedTo, completeAfter = binary.BigEndian.Uint64(b), w
			terms = append(noted, slices.DeleteFunc(terms, func(t termStart) bool { return t.index <= s.compactedTo })...)
		}
	}
	first, err := s.wal.FirstIndex()
	if err != nil {
		return err
	}
	l := raft.Log{Index: snapshot + 1, Term: snapshotTerm}
	if first > 0 {
		if err := s.wal.GetLog(first, &l); err != nil {
			return err
		}
	}
	if l.Index > s.compactedTo+1 {
		completeAfter = max(completeAfter, l.Term)
	}
	s.history.Store(newHistory(completeAfter, terms))
	return nil
}

// rangeFromTerm returns the index range from the first entry with at least the given term to the
// end of the log. If there is no such entry, the range is the last entry. Both results are 0 if the
// log is empty.
func (s *logStore) rangeFromTerm(term uint64) (first, last uint64, err error) {
	if first, err = s.wal.FirstIndex(); err != nil || first == 0 {
		return 0, 0, err
	}
	if last, err = s.wal.LastIndex(); err != nil {
		return 0, 0, err
	}
	n := sort.Search(int(last-first), func(i int) bool {
		var l raft.Log
		if gerr := s.GetLog(first+uint64(i), &l); gerr != nil {
			err = gerr
		}
		return l.Term >= term
	})
	return first + uint64(n), last, err
}
