package consensus

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/hashicorp/raft"
)

// A coordinator whose folder was put back from a copy has forgotten for whom it voted, and a term
// may get a second leader. Entries of the two can have the same index and term and other contents;
// Raft takes them for equal. But every copy of an entry says when its leader stored it, to the
// nanosecond. So coordinators tell each other when the terms of their logs began: one term with two
// beginnings is two histories.

// termsKept bounds what is told and kept of a history.
const termsKept = 64

// history is the terms of a log. It is not changed once it is made.
type history struct {
	completeAfter uint64 // no later term is missing here that the log has, or had before it was cut
	terms         []termStart
	encoded       []byte // it, encoded
	encodedLast   []byte // its last term, encoded
}

// termStart is the first entry of a term, and when its leader stored it, Unix ns.
type termStart struct {
	term, index uint64
	at          int64
}

// termStarts are those of terms that began in the entries.
func termStarts(logs []*raft.Log) (terms []termStart) {
	for _, l := range logs {
		if l.Type == raft.LogNoop && !l.AppendedAt.IsZero() {
			terms = append(terms, termStart{l.Term, l.Index, l.AppendedAt.UnixNano()})
		}
	}
	return terms
}

// newHistory takes terms in any order. Of a term that is there twice the first counts.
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

// The first byte tells a history from an address, which programs without one send in its place.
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

// decodeHistory gives nothing for what is no history.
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

// firstConflict is the first term that has another beginning here; 0: none.
func (h *history) firstConflict(terms []termStart) (first uint64) {
	for _, t := range terms {
		i, found := h.find(t.term)
		if found && h.terms[i].at != t.at && (first == 0 || t.term < first) {
			first = t.term
		}
	}
	return first
}

// firstMissing is the first entry up to the given one that surely is not in the log; 0: there may
// be none.
func (h *history) firstMissing(index, term uint64) uint64 {
	i, found := h.find(term)
	if found {
		i++
	}
	switch {
	case term < h.completeAfter: // nobody knows when the next one began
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

// The history of a log is that of what was cut off, which stays as it was, and that of the entries
// that are there.

// addTerms adds terms that begin in new entries.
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

// dropTerms drops terms that began in entries from one on, which gave way to others.
func (s *logStore) dropTerms(from uint64) {
	s.historyMu.Lock()
	defer s.historyMu.Unlock()
	h := s.history.Load()
	gone := func(t termStart) bool { return t.index >= from && t.index > s.compactedTo }
	if slices.ContainsFunc(h.terms, gone) {
		s.history.Store(newHistory(h.completeAfter, slices.DeleteFunc(slices.Clone(h.terms), gone)))
	}
}

// cutHistory is for entries up to one that a snapshot covers.
func (s *logStore) cutHistory(to uint64) error {
	s.historyMu.Lock()
	defer s.historyMu.Unlock()
	s.compactedTo = max(s.compactedTo, to)
	return s.saveHistory()
}

// replaceHistory is for a snapshot that takes the place of the log up to an entry. The terms are
// those of a leader, and may go on behind it.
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

// keyHistory is where the log notes the last entry that was cut off, and the history up to there.
var keyHistory = []byte("History")

func (s *logStore) saveHistory() error {
	h := s.history.Load()
	terms := slices.DeleteFunc(slices.Clone(h.terms), func(t termStart) bool { return t.index > s.compactedTo })
	return s.wal.Set(keyHistory, append(binary.BigEndian.AppendUint64(nil, s.compactedTo), encodeHistory(h.completeAfter, terms)...))
}

// loadHistory is for the start. terms began in the log, which follows the snapshot if it is
// empty. An older program may have cut it since its history was noted.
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

// rangeFromTerm is where the log comes to a term, or begins if that is later; 0: it is empty.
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
