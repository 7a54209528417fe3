package store

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// The data of a deleted blob is returned to the file system as a hole. Its header stays, so scans
// are not affected. Three rules make that safe:
//
//  1. The blob has a durable tombstone. Aborted and evicted blobs may be back after a crash.
//  2. The segment is sealed, so a start does not search for its end.
//  3. A record of the segment has a durable_to above the hole. If the seal is lost, the torn-tail
//     rule would otherwise end the segment at the hole, and drop the acknowledged records after it.
//
// Holes are not synced. A crash that undoes one only leaves garbage.

const (
	holeMin = 8 << 10 // the size of the smallest hole in bytes
	// queuedHolesMax limits the memory for one segment's queue. searchHoles finds the others.
	queuedHolesMax = 4096
)

// hole is the data of a deleted blob.
type hole struct {
	segment.Gap
	record int64 // the offset of the blob's record
}

// segmentHoles is what the store knows about the holes of a segment. It is guarded by Store.mu.
type segmentHoles struct {
	holeBytes   int64
	queued      []hole // not punched yet
	queuedBytes int64  // the size of queued, and of the holes that are being punched
	missedHoles bool   // some deleted blobs may be neither punched nor queued
}

func (st *Store) punchesHoles() bool {
	return st.o.Holes != nil && st.o.Holes() && !st.noHoles.Load()
}

// punchesIn reports whether s gets holes at present. The many holes of a small segment fragment the
// file system, so they wait until the disk is crowded.
func (st *Store) punchesIn(s *seg) bool {
	return st.punchesHoles() && (s.Kind == segment.Large || st.lastDisk().crowded())
}

// mayBeHole reports whether a blob is deleted or forgotten, so that its data may be a hole.
func (st *Store) mayBeHole(id object.BlobID) bool {
	e, ok, err := st.lookupUnfiltered(id)
	return err == nil && (!ok || e.State() == index.Deleted)
}

// mayHaveHole is mayBeHole for the record at off. It is false if the record is too small.
func (st *Store) mayHaveHole(s *seg, off int64, h *record.Header) bool {
	_, largeEnough := holeOf(s, off, int(h.Length))
	return h.Type == record.Blob && largeEnough && st.mayBeHole(h.ID)
}

// holeOf returns the hole that a blob's record leaves, unless the blob is too small for one.
func holeOf(s *seg, off int64, length int) (h hole, ok bool) {
	h = hole{s.DataPages(off, length), off}
	return h, h.To-h.From >= holeMin
}

// queueHole notes that the blob of e has a durable tombstone.
func (st *Store) queueHole(e *index.Entry) {
	s := (*st.segments.Load())[e.Segment]
	if s == nil {
		return
	}
	h, ok := holeOf(s, e.Off(), e.Length())
	if !ok {
		return
	}
	punches := st.punchesIn(s)
	st.mu.Lock()
	defer st.mu.Unlock()
	if !punches || len(s.queued) >= queuedHolesMax {
		s.missedHoles = true
		return
	}
	s.queued = append(s.queued, h)
	s.queuedBytes += h.To - h.From
}

// punchQueued punches the queued holes of a sealed segment.
func (st *Store) punchQueued(s *seg) error {
	st.mu.Lock()
	if s.end == 0 || len(s.queued) == 0 {
		st.mu.Unlock()
		return nil
	}
	holes, bytes := s.queued, s.queuedBytes
	s.queued = nil
	st.mu.Unlock()
	err := st.punch(s, holes)
	st.mu.Lock()
	defer st.mu.Unlock()
	s.queuedBytes -= bytes
	return err
}

// punch punches those holes of a sealed segment that rule 3 allows. Whatever it leaves is garbage
// for compaction.
func (st *Store) punch(s *seg, holes []hole) error {
	st.mu.Lock()
	end, damaged := s.end, s.damaged
	st.mu.Unlock()
	if damaged || len(holes) == 0 {
		return nil
	}
	slices.SortFunc(holes, func(a, b hole) int { return cmp.Compare(a.From, b.From) })
	proven, err := provenEnd(s, holes[len(holes)-1], end)
	if err != nil {
		return err
	}
	var safe []segment.Gap
	var bytes int64
	for _, h := range holes {
		if h.To <= proven {
			safe = append(safe, h.Gap)
			bytes += h.To - h.From
		}
	}
	return st.freeChecked(s, func() (int64, error) { return st.punchSafe(s, safe, bytes) })
}

// punchSafe punches holes of the given total size, and returns by how much s has shrunk.
func (st *Store) punchSafe(s *seg, safe []segment.Gap, bytes int64) (int64, error) {
	switch err := s.Punch(st.o.FS, safe); {
	case errors.Is(err, errors.ErrUnsupported):
		st.disableHoles()
		return 0, nil
	case errors.Is(err, segment.ErrShared):
		return 0, nil
	case err != nil:
		return 0, err
	}
	freed, err := st.countHoles(s, bytes)
	st.counters.punched.Add(freed)
	st.counters.returned.Add(freed)
	return freed, err
}

var errProven = errors.New("the hole is below a durable_to")

// provenEnd returns the highest durable_to that is known for s. It reads the headers after the
// given hole until one of them proves that hole.
func provenEnd(s *seg, last hole, end int64) (int64, error) {
	proven := s.proven.Load()
	if proven >= last.To {
		return proven, nil
	}
	_, err := s.Scan(last.record, end, func(off int64, h record.Header, _ []byte) error {
		if durable := int64(h.DurableTo); durable <= off {
			proven = max(proven, durable)
		}
		if proven >= last.To {
			return errProven
		}
		return nil
	})
	if err != nil && !errors.Is(err, errProven) {
		return 0, err
	}
	s.proven.Store(proven)
	return proven, nil
}

// countHoles adds up to most bytes to the holes of s, as far as the file system has freed them, and
// returns that number. A hole may have been there already, or be smaller than a block.
func (st *Store) countHoles(s *seg, most int64) (int64, error) {
	allocated, err := s.Allocated()
	if err != nil {
		return 0, err
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	dead := s.end - segment.HeaderLen - s.bytes.Load()
	added := max(0, min(most, min(s.Reserved()-allocated, dead)-s.holeBytes))
	s.holeBytes += added
	return added, nil
}

// countOldHoles finds the size of the holes from before Open.
func (st *Store) countOldHoles() {
	for _, s := range *st.segments.Load() {
		_, _ = st.countHoles(s, s.Capacity) // after an error, the holes count as garbage
		st.mu.Lock()
		s.missedHoles = true
		st.mu.Unlock()
	}
}

// probeHoles tests once whether the file system can punch holes. The caller must hold
// janitor.tidyMu.
func (st *Store) probeHoles() {
	if st.janitor.probedHoles || st.o.Holes == nil {
		return
	}
	st.janitor.probedHoles = true
	// If the test fails, for example on a full disk, the first hole shows whether they are supported.
	if can, err := vfs.CanPunch(st.o.FS, st.dir); err == nil && !can {
		st.disableHoles()
	}
}

func (st *Store) disableHoles() {
	if st.noHoles.Swap(true) {
		return
	}
	st.o.Logf("the file system of %s cannot punch holes, so compaction frees deleted data: keep it below 80 %% full", st.dir)
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, s := range *st.segments.Load() {
		s.holeBytes = 0 // a file that is shorter on disk is compressed
	}
}

// searchHoles punches the missed holes of the segment with the largest fraction of garbage, if that
// is at least least. It reports whether there was such a segment.
func (st *Store) searchHoles(ctx context.Context, least float64) (bool, error) {
	s, end := st.pickForSearch(least)
	if s == nil {
		return false, nil
	}
	defer s.Release()
	var holes []hole
	_, err := s.Scan(segment.HeaderLen, end, func(off int64, h record.Header, _ []byte) error {
		found, ok := holeOf(s, off, int(h.Length))
		if h.Type != record.Blob || !ok {
			return ctx.Err()
		}
		e, ok, err := st.lookupUnfiltered(h.ID)
		if err != nil {
			return err
		}
		if ok && e.State() == index.Deleted && e.Segment == uint32(s.Number) && e.Off() == off {
			holes = append(holes, found)
		}
		return ctx.Err()
	})
	if err != nil {
		return false, err
	}
	return true, st.punch(s, holes)
}

// pickForSearch returns the segment for searchHoles, which the caller must release, and its end.
func (st *Store) pickForSearch(least float64) (best *seg, end int64) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, s := range *st.segments.Load() {
		if !s.missedHoles || s.end == 0 || s.sparse() || !st.punchesIn(s) {
			continue
		}
		if share := s.deadShare(); share >= least {
			best, least = s, share
		}
	}
	if best == nil || !best.Acquire() {
		return nil, 0
	}
	best.missedHoles = false
	return best, best.end
}
