package consensus

import (
	"sync"
	"time"
)

const (
	// segmentBytesMax is small enough that a segment can be filled with zeros, and scanned at a start,
	// in a few milliseconds.
	segmentBytesMax = 16 << 20
	segmentBytesMin = 1 << 20
	// spanBytesMax bounds the entries that a start must verify and replay.
	spanBytesMax = 64 << 20
	// spanBytesMin keeps the log of the smallest disk below 8 MiB.
	spanBytesMin    = 3 << 19
	segmentsPerSpan = spanBytesMax / segmentBytesMax
	// spansPerDisk keeps the log, which has two spans and up to three more segments, within 1 % of the
	// disk.
	spansPerDisk = 300
	// busySegmentTime is the time within which a busy log fills a segment.
	busySegmentTime = time.Minute
)

// logSizes scales the log with the store. Its unit is the span: a snapshot is taken after a span of
// entries, and another span stays in the log behind it. The disk limits the span, and two things
// make it grow:
//
//   - The size of the metadata, because a follower that has fallen out of the log must copy it all.
//   - A burst of writes, because each new segment and each snapshot costs several syncs.
type logSizes struct {
	fixedSegment  uint64 // Options.SegmentBytes
	fixedSnapshot uint64 // Options.SnapshotEveryBytes

	mu        sync.Mutex // guards the fields below
	disk      uint64     // the size of the file system, or 0 if it is unknown
	metadata  uint64     // the size of the database's files
	burst     uint64     // the total size of the latest segments that were all filled quickly
	tail      uint64     // the size of the tail segment
	tailBegan time.Time
}

// setStore records the sizes of the file system and of the metadata.
func (s *logSizes) setStore(disk, metadata uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.disk, s.metadata = disk, metadata
}

// beginSegment records that the log continues in a segment of the given size. full says whether the
// previous one was filled, and not ended early.
func (s *logSizes) beginSegment(size uint64, full bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if full && time.Since(s.tailBegan) < busySegmentTime {
		s.burst += s.tail
	} else {
		s.burst = 0
	}
	s.tail, s.tailBegan = size, time.Now()
}

func (s *logSizes) span() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	span := max(s.metadata, 2*s.burst)
	if s.disk > 0 {
		span = min(span, s.disk/spansPerDisk)
	}
	return min(max(span, spanBytesMin), spanBytesMax)
}

// snapshotBytes returns the size of the entries after which a snapshot is due.
func (s *logSizes) snapshotBytes() uint64 {
	if s.fixedSnapshot > 0 {
		return s.fixedSnapshot
	}
	return s.span()
}

// segmentRange returns the smallest and the largest size of a segment.
func (s *logSizes) segmentRange() (smallest, largest uint64) {
	if s.fixedSegment > 0 {
		return s.fixedSegment, s.fixedSegment
	}
	return segmentBytesMin, segmentBytesMax
}

// segmentBytes returns the size for a new segment.
func (s *logSizes) segmentBytes() uint64 {
	smallest, largest := s.segmentRange()
	size := s.span() / segmentsPerSpan
	size -= size % segmentBytesMin
	return min(max(size, smallest), largest)
}

// withHeadroom returns the size of a segment's file. It has additional space for the last append,
// which exceeds the segment's size, and for the index.
func withHeadroom(size uint64) uint64 {
	return size + max(size/16, min(size/4, groupBytesMax))
}

// withoutHeadroom is the inverse of withHeadroom.
func withoutHeadroom(file uint64) uint64 {
	return file - max(file/17, min(file/5, groupBytesMax))
}

// measureStore updates the sizes with which the log scales.
func (n *Node) measureStore() {
	disk, _ := n.opts.FS.GetDiskUsage(n.opts.Dir) // an unknown size is 0, and sets no limit
	n.log.sizes.setStore(disk.TotalBytes, n.StateBytes())
}
