package consensus

import (
	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/types"
)

// verifiedEntry is what opening the log needs to know of an entry.
type verifiedEntry struct {
	bytes int         // see logBytes
	terms []termStart // the term that the entry begins, if any
}

func verifiedEntryOf(l *raft.Log) verifiedEntry {
	return verifiedEntry{logBytes(l), termStarts([]*raft.Log{l})}
}

// verifiedEntries has the entries that the inspection at a start has found intact, by index.
// Opening the log need not read them again.
type verifiedEntries map[uint64]verifiedEntry

// add records the entries of an undamaged segment. It leaves out all whose reading could still
// fail, so that logStore.verify reports the cause.
func (v verifiedEntries) add(r *segmentReport, s *segmentScan) {
	if !hasVerifiedIndex(r.SegmentInfo, s) {
		return
	}
	for i, e := range s.entries[:s.whole] {
		var l raft.Log
		isInPlace := e.index == s.base+uint64(i) && r.holds(e.index)
		if isInPlace && decodeShared(s.encoded(e), &l) == nil {
			v[e.index] = verifiedEntryOf(&l)
		}
	}
}

// hasVerifiedIndex reports whether the checksums of a segment's batches also cover the offsets with
// which raft-wal finds its entries. Only a sealed segment stores those.
func hasVerifiedIndex(info types.SegmentInfo, s *segmentScan) bool {
	return info.SealTime.IsZero() || s.indexStart == info.IndexStart
}
