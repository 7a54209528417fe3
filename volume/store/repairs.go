package store

import (
	"minikv/internal/object"
	"minikv/volume/index"
	"minikv/volume/segment"
)

// Bad is an entry of the repair list: a blob whose local copy fails its checksums or cannot be
// read. Preparing the blob again with the data of a good replica replaces that copy.
type Bad struct {
	ID      object.BlobID
	Segment string
	Offset  int64 // offset of the blob's record in the segment
	Cause   string
}

// badMax is the maximum length of the repair list, whose entries take about 300 bytes each. Further
// damaged blobs are left out, and are found again later when the list has room.
const badMax = 1 << 16

// noteBad adds a blob to the repair list.
func (st *Store) noteBad(e *index.Entry, cause error) {
	s := (*st.segments.Load())[e.Segment]
	if s == nil || st.mayBeHole(e.ID) {
		return
	}
	if st.badCount.Load() >= badMax {
		st.Repairs() // prunes the blobs that are no longer live
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if _, known := st.bad[e.ID]; !known {
		if len(st.bad) >= badMax {
			return
		}
		st.o.Logf("blob %s is bad: %v", e.ID, cause)
	}
	if st.bad == nil {
		st.bad = map[object.BlobID]Bad{}
	}
	st.bad[e.ID] = Bad{ID: e.ID, Segment: segment.Name(s.Number, s.Kind), Offset: e.Off(), Cause: cause.Error()}
	st.badCount.Store(int64(len(st.bad)))
}

// isBad reports whether a blob is on the repair list.
func (st *Store) isBad(id object.BlobID) bool {
	if st.badCount.Load() == 0 {
		return false
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	_, bad := st.bad[id]
	return bad
}

// clearBad removes a blob from the repair list.
func (st *Store) clearBad(id object.BlobID) {
	if st.badCount.Load() == 0 {
		return
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	delete(st.bad, id)
	st.badCount.Store(int64(len(st.bad)))
}

// Repairs returns the live blobs that reads, compaction and the scrub have found damaged since the
// volume was opened. It also prunes deleted and evicted blobs from that list.
func (st *Store) Repairs() []Bad {
	st.mu.Lock()
	all := make([]Bad, 0, len(st.bad))
	for _, b := range st.bad {
		all = append(all, b)
	}
	st.mu.Unlock()
	var gone []object.BlobID
	living := all[:0]
	for _, b := range all {
		if e, ok, err := st.index.Get(b.ID); err != nil || (ok && e.State() < index.Dropped) {
			living = append(living, b)
		} else {
			gone = append(gone, b.ID)
		}
	}
	if len(gone) > 0 {
		st.mu.Lock()
		for _, id := range gone {
			delete(st.bad, id)
		}
		st.badCount.Store(int64(len(st.bad)))
		st.mu.Unlock()
	}
	return living
}

// MarkBad adds a blob to the repair list although its record has valid checksums, because the
// caller found its content to be wrong.
func (st *Store) MarkBad(id object.BlobID, cause error) {
	if e, ok, err := st.index.Get(id); err == nil && ok && e.State() < index.Dropped {
		st.noteBad(&e, cause)
	}
}
