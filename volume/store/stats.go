package store

import "sync/atomic"

// Stats describes the contents of a store and its activity since it was opened.
type Stats struct {
	Blobs, Bytes   int64 // number of live blobs, and the size of their data
	Entries        int64 // index entries, including those of dropped blobs still on disk
	IndexBytes     int64
	Segments       int
	SegmentBytes   int64 // disk space of the segment files, without their holes
	FreeBytes      int64 // free space of the file system at the last check
	Full           bool  // prepares are refused for lack of space
	Lacking        int64 // bytes that must be freed before prepares are accepted again
	Damaged        int   // number of unreadable ranges in segments
	Prepares       int64
	Deletes        int64
	Reads          int64
	ReadErrors     int64
	Groups         int64 // number of group commits
	Syncs          int64
	BytesWritten   int64
	WriteFailures  int64 // failed writes and syncs, each of which ended a segment
	SegmentRemoved int64
	Compacted      int64 // number of segments that compaction has rewritten
	CopiedBytes    int64 // bytes of blob data that compaction has copied
	Bad            int64 // number of blobs on the repair list
	Checkpoints    int64 // times that the index file was written since Open
	Returned       int64 // bytes returned to the file system: removed segments, unused ends and holes
	Horizon        uint64
	Scrub          ScrubStats
	Compaction     CompactStats

	Punched int64 // the part of Returned that holes have freed
	// Room is the number of bytes that prepares can add without waiting. It is negative while they
	// wait or are refused.
	Room    int64
	Waiting int64 // the bytes of the prepares that wait for room
	// AwaitsRoom is true while prepares wait for room, unless the disk has stopped responding.
	AwaitsRoom bool
	// Reclaiming estimates the garbage in bytes that the volume can free about as fast as it is
	// written.
	Reclaiming int64
	// Freeable estimates the bytes that the volume frees at any cost when it lacks space.
	Freeable int64
	// WriteError is the last error of a log whose writes keep failing for another reason than space.
	WriteError string
	// Quota is true if the volume is full because a disk quota is used up. Lacking is then 0.
	Quota bool
	// FreeingOverdue is true while space that the volume has freed is late to become free space.
	FreeingOverdue bool
	// CompactionPaused is true once that has lasted so long that something must be keeping the data.
	CompactionPaused bool
}

type counters struct {
	prepares, deletes, reads, readErrors, groups, syncs, bytes           atomic.Int64
	compacted, copied, checkpoints, failures, removed, punched, returned atomic.Int64

	allocated atomic.Int64 // the bytes that the logs have reserved for segments
}

func (*counters) newestEpoch(newest *atomic.Uint64, epoch uint64) {
	for {
		n := newest.Load()
		if epoch <= n || newest.CompareAndSwap(n, epoch) {
			return
		}
	}
}

// Stats returns the store's contents and its activity since it was opened.
func (st *Store) Stats() Stats {
	c, d := &st.counters, st.lastDisk()
	s := Stats{
		Entries: st.index.Len(), IndexBytes: st.index.Bytes(),
		FreeBytes: d.Free, Full: st.full.Load(), Damaged: len(st.Damage()),
		Prepares: c.prepares.Load(), Deletes: c.deletes.Load(), Reads: c.reads.Load(), ReadErrors: c.readErrors.Load(),
		Groups: c.groups.Load(), Syncs: c.syncs.Load(), BytesWritten: c.bytes.Load(),
		WriteFailures: c.failures.Load(), SegmentRemoved: c.removed.Load(), Checkpoints: c.checkpoints.Load(),
		Compacted: c.compacted.Load(), CopiedBytes: c.copied.Load(),
		Bad: st.badCount.Load(), Horizon: st.horizon.Load(),
		Returned: c.returned.Load(), Scrub: st.ScrubStats(), Compaction: st.CompactStats(),
		Punched: c.punched.Load(), Reclaiming: st.reclaimable(cheapDeadRatio), WriteError: st.writeError(),
		// Room excludes the margin for compaction, and the waiting prepares or the write that did
		// not fit (d.Write), so that it is negative while prepares wait or are refused.
		Room: d.room - d.margin() - max(st.admission.waiting.Load(), d.Write), Waiting: st.admission.waiting.Load(),
	}
	s.Quota = d.Quota
	s.AwaitsRoom = st.admission.awaitsRoom()
	s.FreeingOverdue, s.CompactionPaused = st.freeing.overdue(), st.freeing.paused()
	if d.low() {
		s.Freeable = st.reclaimable(noSpaceDeadRatio) + st.compaction.copiesInFlight()
	}
	if s.Full && !s.Quota {
		s.Lacking = max(d.Lacking(), 1)
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, seg := range *st.segments.Load() {
		s.Segments++
		s.Blobs += seg.blobs.Load()
		s.Bytes += seg.lengths.Load()
		s.SegmentBytes += seg.Reserved() - seg.holeBytes
	}
	return s
}

// ID returns the volume's permanent ID, which was chosen at random when the volume was created.
func (st *Store) ID() [16]byte { return st.id.Volume }
