// Package store is the log-structured storage engine for the blobs of one data directory. It
// prepares, commits, aborts, deletes and reads blobs. It consists of append-only logs and an index
// of them. There is no separate write-ahead log, so data is written only once.
//
// Store is the main type, and Options configures it. Start reading at Open in open.go and Prepare
// in blobs.go, then see log.go for the write path and replay.go for crash recovery.
//
// There are two logs. One holds small blobs and the control records (commits, aborts and
// tombstones), and is written through the page cache. The other holds large blobs and uses direct
// I/O. Each log uses group commit: one sync serves all waiting writers. Package record defines the
// format of records, and package segment the files and the torn-tail rule.
//
// Invariants:
//
//  1. If a prepare returns durable, the blob and everything before it in its segment are on disk,
//     because a group is synced before its writers are woken.
//  2. After a failed write or sync, nothing more is acknowledged from that segment, which ends at
//     its last successful sync. The log's next segment begins with a seal record for it, which is
//     synced with the first group there, before that group is acknowledged. A restart in between
//     finds the end by the torn-tail rule, and may find complete records that were never
//     acknowledged.
//  3. After a crash, the records above the last offset known to be durable are copied to a new
//     segment and synced before the store opens. Only then is the old segment sealed below them.
//     Data that may exist only in the page cache is thus never acknowledged again. A crash in
//     between leaves the old segment unsealed and the copies as identical duplicates.
//  4. The state of a blob only rises (prepared, committed, dropped), and IDs are never reused, so
//     the order in which records are replayed does not matter.
//  5. A segment is removed when it is sealed and has no live blobs. First, its unparsable ranges
//     are saved in a separate, synced file (lost.go), and its control records about blobs or
//     segments that still have data elsewhere are rewritten to the active log and synced. The
//     removal is synced before the index forgets the segment's blobs. Every deleted blob with data
//     on disk thus always has a durable record of its deletion, and a removal that a crash
//     interrupts is repeated or completed.
//  6. A blob is dropped only on the leader's authority (see package volume). The state that the
//     store keeps is only a hint.
//  7. Only the data of a blob with a durable tombstone becomes a hole; holes.go has the rules.
package store

import (
	"cmp"
	"context"
	"io"
	"maps"
	"sync"
	"sync/atomic"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// Store is an open volume. All methods may be called concurrently.
type Store struct {
	o    Options
	dir  string
	lock io.Closer
	id   identity

	format   atomic.Uint32 // format version of the file VOLUME
	formatMu sync.Mutex    // held while RaiseFormat rewrites the file VOLUME

	index        *index.Index
	inFlight     inFlightSet
	small        *log
	large        *log
	checksumJobs chan *checksumJob // sends work to the goroutine that runs runChecksumHelper

	sequence   atomic.Uint64
	lastNumber atomic.Uint64
	horizon    atomic.Uint64
	newest     atomic.Uint64 // highest cluster epoch of any stored blob
	full       atomic.Bool
	exhausted  atomic.Bool // half of the reserve is used, or the ballast was released
	noHoles    atomic.Bool // the file system cannot punch holes
	disk       diskMonitor
	admission  admission
	freeing    freeingCheck
	closing    atomic.Bool
	counters   counters
	meter      loadMeter
	background sync.WaitGroup
	janitor    janitor
	scrub      scrubber
	compaction compaction
	indexMu    sync.Mutex  // held to declare the index file damaged, or to replace it
	indexBad   atomic.Bool // the index file is damaged; changed under indexMu after Open

	// lastCheckpoint is the header of the current index file, or nil if there is none. After Open, it
	// is guarded by janitor.tidyMu.
	lastCheckpoint *checkpointHeader
	// pendingCheckpoint is a checkpoint whose file could not be written yet. It is guarded by
	// janitor.tidyMu.
	pendingCheckpoint *pendingCheckpoint

	// recovered holds the end of each segment after the recovery from a crash, and is nil after a
	// clean start. It does not change after Open.
	recovered map[uint32]int64

	filterStale bool // Open found the filter file missing or unusable
	// unavailableSegments holds the numbers of the segments that were missing or could not be opened,
	// and that may be back at a later start. It does not change after Open.
	unavailableSegments map[uint64]bool

	segments atomic.Pointer[map[uint32]*seg] // keyed by segment number; copy-on-write

	mu       sync.Mutex // guards the fields damage and bad, and updates of segments
	damage   []Damage
	bad      map[object.BlobID]Bad
	badCount atomic.Int64 // len(bad), readable without the lock
}

// seg is an open segment with its live counts and its state in the store.
type seg struct {
	*segment.File
	liveCounts
	dropped atomic.Int64 // total size of its dead records; used only while it is active
	control atomic.Int64 // total size of the control records that it has received since Open
	proven  atomic.Int64 // a durable_to of one of its records

	// The following fields are guarded by janitor.tidyMu.
	recordsCopied bool // its control records that are still needed have been rewritten
	readyToRemove bool // prepareRemoval has succeeded, so only the file must be removed
	keepsEnd      bool // the space after its end cannot be freed

	// The following fields are guarded by Store.mu.
	end              int64 // offset at which the segment was sealed, or 0 while it is active
	damaged          bool
	hasStaleCopies   bool  // some of its blobs have a newer copy in another segment
	leftByCompaction int64 // number of live blobs that the last compaction could not copy
	// retryAtRemovals postpones the removal of a dead segment with too many control records that are
	// still needed, until janitor.removals reaches this value.
	retryAtRemovals int64
	erase           bool // Erase wants the segment removed, however little that frees
	compacting      bool // the segment is being compacted
	segmentHoles
}

// liveCounts counts the live blobs of a segment. The counts may be wrong after a damaged index was
// rebuilt, because the new index has evicted blobs again and lacks unreadable ones. They are
// corrected before a segment is removed, and after it is compacted.
type liveCounts struct {
	blobs   atomic.Int64
	lengths atomic.Int64 // total length of the live blobs' data in bytes
	bytes   atomic.Int64 // total size of the live blobs' records in bytes
}

// liveTally holds plain values of a segment's liveCounts: either a snapshot of them, or the result
// of recounting the segment.
type liveTally struct{ blobs, lengths, bytes int64 }

func (a *liveCounts) snapshot() liveTally {
	return liveTally{a.blobs.Load(), a.lengths.Load(), a.bytes.Load()}
}

func (t *liveTally) add(s *seg, e *index.Entry) {
	t.blobs++
	t.lengths += int64(e.Length())
	t.bytes += int64(s.Layout().Size(e.Length()))
}

// Damage is a range of a segment that held acknowledged data and cannot be read.
type Damage struct {
	Segment  string // file name, or only the number part if the file is missing
	From, To int64  // byte offsets; To is -1 or 0 if the whole segment is affected
	Cause    string
}

func (st *Store) nextSequence() uint64 { return st.sequence.Add(1) }

// segment returns the segment with the given number, or nil if it no longer exists. The caller must
// release it.
func (st *Store) segment(number uint32) *seg {
	s := (*st.segments.Load())[number]
	if s == nil || !s.Acquire() {
		return nil
	}
	return s
}

// addSegment adds f to the store's set of segments.
func (st *Store) addSegment(f *segment.File) *seg {
	s := &seg{File: f}
	st.alterSegments(func(m map[uint32]*seg) { m[uint32(f.Number)] = s })
	return s
}

func (st *Store) alterSegments(alter func(map[uint32]*seg)) {
	st.mu.Lock()
	defer st.mu.Unlock()
	m := maps.Clone(*st.segments.Load())
	alter(m)
	st.segments.Store(&m)
}

// markSealed records that s ends at the offset end, and wakes the janitor to free its garbage.
func (st *Store) markSealed(s *seg, end int64) {
	st.mu.Lock()
	s.end = end
	st.mu.Unlock()
	st.janitor.wakeUp()
}

// discard removes and closes a spare segment that was never written to.
func (st *Store) discard(f *segment.File) error {
	defer f.Release()
	if err := st.o.FS.Remove(f.Path()); err != nil {
		return err
	}
	return vfs.SyncDir(st.o.FS, st.dir)
}

// discardActive removes a segment that is in the store's set of segments but has no durable
// records. After an error, the segment stays in that set.
func (st *Store) discardActive(s *seg) error {
	if err := st.o.FS.Remove(s.Path()); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	if err := vfs.SyncDir(st.o.FS, st.dir); err != nil {
		return err
	}
	st.alterSegments(func(m map[uint32]*seg) { delete(m, uint32(s.Number)) })
	s.Release()
	return nil
}

// entryOf returns the index entry for the blob record at off in s.
func entryOf(s *seg, off int64, h *record.Header) index.Entry {
	state := index.Prepared
	if h.Flags&record.Committed != 0 {
		state = index.Committed
	}
	return index.MakeEntry(h.ID, uint32(s.Number), off, int(h.Length), state, h.Epochs.Cluster)
}

// applyBlob points the index to a newly written record of a blob, and updates the live counts of
// the old and new segments.
func (st *Store) applyBlob(s *seg, off int64, h *record.Header) {
	st.counters.newestEpoch(&st.newest, h.Epochs.Cluster)
	old, now, replaced, err := st.index.Move(entryOf(s, off, h))
	st.indexError(err)
	if now.State() < index.Dropped { // the blob may have been deleted while it was being copied
		st.countBlob(s, int(h.Length), 1)
	}
	st.clearBad(h.ID)
	if replaced && old.Segment != uint32(s.Number) {
		st.markStale(old.Segment)
	}
	if replaced && old.State() < index.Dropped {
		st.countBlob((*st.segments.Load())[old.Segment], old.Length(), -1)
	}
}

// markStale records that a segment holds a superseded copy of a blob. The blob's tombstone must
// then be kept until that segment is removed too.
func (st *Store) markStale(segment uint32) {
	if s := (*st.segments.Load())[segment]; s != nil {
		st.mu.Lock()
		s.hasStaleCopies = true
		st.mu.Unlock()
	}
}

// lookup returns the index entry for id. If the index is damaged, it starts a rebuild and returns
// errs.Unavailable.
func (st *Store) lookup(id object.BlobID) (index.Entry, bool, error) {
	e, ok, err := st.index.Get(id)
	if err != nil {
		st.indexError(err)
		err = asUnavailable(err)
	}
	return e, ok, err
}

// lookupUnfiltered is like lookup, but bypasses the index's Bloom filter. It must be used wherever
// a miss leads to the removal of data.
func (st *Store) lookupUnfiltered(id object.BlobID) (index.Entry, bool, error) {
	e, ok, err := st.index.Sure(id)
	if err != nil {
		st.indexError(err)
		err = asUnavailable(err)
	}
	return e, ok, err
}

// countBlob adds a blob to the live counts of s if sign is 1, or subtracts it if sign is -1.
func (st *Store) countBlob(s *seg, length int, sign int64) {
	if s == nil {
		return
	}
	st.addCounts(s, sign, sign*int64(length), sign*int64(s.Layout().Size(length)))
}

// addCounts adds a number of blobs, their data length and their record size to the live counts of
// s. The values may be negative. It wakes the janitor if a sealed segment has no live blobs left.
func (st *Store) addCounts(s *seg, blobs, lengths, records int64) {
	if records < 0 {
		s.dropped.Add(-records)
	}
	s.bytes.Add(records)
	s.lengths.Add(lengths)
	if s.blobs.Add(blobs) > 0 {
		return
	}
	st.mu.Lock()
	ended := s.end > 0
	st.mu.Unlock()
	if ended {
		st.janitor.wakeUp()
	}
}

// correctCounts adjusts the live counts of s after a recount. was is their value before the
// recount, and found is its result. A blob that was deleted during the recount may be subtracted
// twice.
func (st *Store) correctCounts(s *seg, was, found liveTally) {
	if was != found {
		st.addCounts(s, found.blobs-was.blobs, found.lengths-was.lengths, found.bytes-was.bytes)
	}
}

// raiseState raises a blob's state in the index to at least to. It returns the previous entry,
// whose state is 0 if the blob is not in the index.
func (st *Store) raiseState(id object.BlobID, to index.State) (e index.Entry) {
	var was index.State
	_, err := st.index.Update(id, func(x *index.Entry) {
		was, e = x.State(), *x
		if to > was {
			x.SetState(to)
		}
	})
	st.indexError(err)
	if was != 0 && was < index.Dropped && to >= index.Dropped {
		st.countBlob((*st.segments.Load())[e.Segment], e.Length(), -1)
	}
	return e
}

// forget removes a blob from the index if its record lies in s at or above the offset from, and so
// was lost in a failed write or sync.
func (st *Store) forget(id object.BlobID, s *seg, from int64) {
	e, ok, err := st.lookup(id)
	if err != nil || !ok || e.Segment != uint32(s.Number) || e.Off() < from {
		return
	}
	if st.index.Forget(id, e.Segment) && e.State() < index.Dropped {
		st.countBlob(s, e.Length(), -1)
	}
}

// Close writes the outstanding records, ends both logs with a mark record, writes the index and
// unlocks the directory. Before that, it saves the data that is readable only while the files are
// open: the blobs in deleted segment files, and the headers of the active and spare segments.
func (st *Store) Close() error {
	unsaved := st.RescueUnlinked(context.Background())
	if !st.closing.CompareAndSwap(false, true) {
		return nil
	}
	_ = st.RepairHeaders(nil) // RepairHeaders logs failures, and the next Open reports the damage
	st.janitor.stop()
	st.large.close()
	st.small.close()
	st.background.Wait()
	st.closeIndex()
	for _, l := range []*log{st.small, st.large} {
		if l.spare != nil {
			l.spare.Release()
		}
	}
	for _, s := range *st.segments.Load() {
		s.Release()
	}
	return errs.WrapKind("store.Close", errs.Unavailable, cmp.Or(unsaved, st.lock.Close()))
}
