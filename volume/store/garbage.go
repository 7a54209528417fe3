package store

import (
	"errors"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// The fractions of garbage at which the background compaction takes a segment, besides
// Options.CompactDead. The less space is left, the more copying is better than refusing writes.
const (
	lowSpaceDeadRatio = 0.1
	noSpaceDeadRatio  = 0.02
	// cheapDeadRatio is the fraction from which compaction can be expected to keep up with writes.
	cheapDeadRatio = 0.25
)

// compactionThreshold returns the dead fraction at which a segment is compacted in the background.
func (st *Store) compactionThreshold() float64 {
	switch {
	case st.lacksSpace():
		return min(st.o.CompactDead, noSpaceDeadRatio)
	case st.lastDisk().low():
		return min(st.o.CompactDead, lowSpaceDeadRatio)
	}
	return st.o.CompactDead
}

// lacksSpace reports whether prepares are waiting or refused.
func (st *Store) lacksSpace() bool { return st.full.Load() || st.admission.waiting.Load() > 0 }

// sparseShare bounds the number of files and index entries: once less than 1/sparseShare of a
// segment is live, its holes count as garbage.
const sparseShare = 8

// The following methods of seg are for sealed segments, and the caller must hold Store.mu.

func (s *seg) sparse() bool { return s.bytes.Load()*sparseShare < s.end-segment.HeaderLen }

// garbage returns the bytes of s that only a compaction frees. That excludes new control records,
// which it may have to copy, or a full volume could compact them forever.
func (s *seg) garbage() int64 {
	const sealAndMark = 2 // the copies would need these records too
	framing := segment.HeaderLen + sealAndMark*int64(s.Layout().Size(2*record.HeaderLen))
	return max(0, s.end-framing-s.control.Load()-s.holeBytes-s.queuedBytes-s.bytes.Load())
}

// deadShare returns the fraction of the space of s that a compaction frees.
func (s *seg) deadShare() float64 {
	live := s.bytes.Load()
	if s.sparse() {
		return 1 - float64(live)/float64(s.end-segment.HeaderLen)
	}
	return float64(s.garbage()) / float64(max(s.garbage()+live, 1))
}

// gain is like deadShare, but includes the padding that a crowded volume saves by moving the blobs
// to small segments. The caller must hold Store.mu.
func (st *Store) gain(s *seg) float64 {
	live, lengths := s.bytes.Load(), s.lengths.Load()
	mostlyPackable := lengths < s.blobs.Load()*int64(st.o.LargeBlob)*packedShare/2
	if s.Kind == segment.Small || !mostlyPackable || !st.lastDisk().crowded() {
		return s.deadShare()
	}
	return max(s.deadShare(), 1-float64(lengths)/float64(max(s.garbage()+live, 1)))
}

// reclaimable estimates the bytes that the background work is about to free, if it compacts the
// segments with at least the given dead fraction.
func (st *Store) reclaimable(dead float64) (bytes int64) {
	if st.freeing.paused() {
		return 0
	}
	bytes = st.freeing.awaitedBytes()
	room := st.lastDisk().roomForCopies()
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, s := range *st.segments.Load() {
		live := s.bytes.Load()
		compacts := s.compacting || (live <= room && st.needsCompaction(s, dead))
		switch {
		case s.end == 0:
			if st.worthSealing(s) {
				bytes += s.activeGarbage()
			}
		case s.blobs.Load() <= 0 && s.retryAtRemovals == 0:
			bytes += s.Reserved() - s.holeBytes
		case compacts && s.sparse():
			bytes += s.queuedBytes + s.garbage()
		case compacts:
			bytes += s.queuedBytes + int64(st.gain(s)*float64(s.garbage()+live))
		default:
			bytes += s.queuedBytes
		}
	}
	return bytes
}

// activeGarbage returns the size of the dead blobs in an active segment.
func (s *seg) activeGarbage() int64 { return s.dropped.Load() }

// worthSealing reports whether an active segment holds enough garbage to be sealed early, because
// only sealed segments give space back. While there is space, that must not create many files.
func (st *Store) worthSealing(s *seg) bool {
	garbage := s.activeGarbage()
	if st.lacksSpace() {
		return garbage >= max(stepMin, s.bytes.Load()/16)
	}
	return garbage >= max(mib, st.lastDisk().grownSegment(), s.bytes.Load()/3)
}

// sealActive seals the active segments for which due returns true. The caller must hold
// janitor.tidyMu.
func (st *Store) sealActive(due func(*seg) bool) error {
	var active []*seg
	st.mu.Lock()
	for _, s := range *st.segments.Load() {
		if s.end == 0 && due(s) {
			active = append(active, s)
		}
	}
	st.mu.Unlock()
	var failed error
	for _, s := range active {
		if err := st.logOf(s).sealEarly(s); err != nil {
			failed = errs.Wrap("sealing a segment early", err)
		}
	}
	return failed
}

// trim frees the reserved space after the end of a sealed segment, and reports whether it tried. A
// damaged segment is left as it is. The caller must hold janitor.tidyMu.
func (st *Store) trim(s *seg) (bool, error) {
	st.mu.Lock()
	end, damaged := s.end, s.damaged
	st.mu.Unlock()
	unused := s.Reserved() - end
	if end == 0 || damaged || s.keepsEnd || unused <= sealSpace {
		return false, nil
	}
	err := s.Trim(st.o.FS, end)
	if errors.Is(err, segment.ErrShared) || errors.Is(err, errors.ErrUnsupported) {
		s.keepsEnd = true
		return true, nil
	}
	if err != nil {
		return true, err
	}
	st.counters.returned.Add(unused)
	return true, nil
}

// Space divides the disk space of a volume's directory, in bytes, as du counts it.
type Space struct {
	Live         int64 // the records of live blobs
	Reclaimable  int64 // garbage in the segments
	Index        int64 // the index and all other files
	Preallocated int64 // the ballast, and the unused space of the active and spare segments
}

// Space asks the file system for the size of each of the volume's files. Those that it cannot
// examine are left out.
func (st *Store) Space() (sum Space) {
	names, _ := st.o.FS.List(st.dir)
	for _, name := range names {
		info, err := st.o.FS.Stat(st.o.FS.PathJoin(st.dir, name))
		if err != nil {
			continue
		}
		bytes := vfs.Allocated(info)
		number, _, isSegment := segment.ParseName(name)
		s := (*st.segments.Load())[uint32(number)]
		isSpare := isSegment && s == nil && !st.unavailableSegments[number]
		switch {
		case name == ballastName || isSpare:
			sum.Preallocated += bytes
		case !isSegment || s == nil:
			sum.Index += bytes
		default:
			st.addSpaceOf(s, bytes, &sum)
		}
	}
	return sum
}

// addSpaceOf divides the bytes that a segment takes.
func (st *Store) addSpaceOf(s *seg, bytes int64, sum *Space) {
	st.mu.Lock()
	defer st.mu.Unlock()
	live := min(s.bytes.Load(), bytes) // the file system may compress the records
	dead := bytes - live
	if s.end == 0 {
		dead = min(dead, s.activeGarbage())
	}
	sum.Live += live
	sum.Reclaimable += dead
	sum.Preallocated += bytes - live - dead
}
