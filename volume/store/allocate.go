package store

import (
	"minikv/internal/errs"
	"minikv/volume/segment"
)

// A segment's capacity only limits its length. Its disk space is reserved in steps while it fills,
// so an almost empty volume takes almost no space.

const (
	// segmentsWanted is the number of segments above which they grow with the data, up to
	// segmentBytesMax. Each is an open file.
	segmentsWanted  = 1024
	segmentBytesMax = 4 * gib
	// segmentBytesMin keeps a tiny disk from getting a file for each blob.
	segmentBytesMin = 2 * mib
	// smallDiskSegment is the size that segments may have however small the reserve is.
	smallDiskSegment = 16 * mib
)

// The limits of one step of reserved space. Between them, a step doubles the segment, and takes at
// most 1/stepShare of the room, so that unused space does not make the disk look full.
const (
	stepMin   = 256 << 10
	stepMax   = 32 * mib
	stepShare = 16
)

// segmentLimit returns the largest capacity of a new segment. Compaction on a full disk needs a
// segment's live data to fit in half of the reserve.
func (st *Store) segmentLimit(d *diskState) int64 {
	limit := max(st.o.FirstSegment, st.o.SmallSegment, st.o.LargeSegment)
	if d.Reserve > 0 {
		least := max(min(smallDiskSegment, d.total/128), segmentBytesMin)
		limit = min(limit, max(min(d.Reserve/2, d.total/128), least))
	}
	if st.o.Fsync == Never { // a start after a crash copies the whole active segment
		return max(limit, min(d.grownSegment(), st.o.LargeSegment))
	}
	return max(limit, d.grownSegment())
}

func (d *diskState) grownSegment() int64 { return min(d.data/segmentsWanted/mib*mib, segmentBytesMax) }

// nextCapacity returns the capacity of the log's next segment.
func (l *log) nextCapacity() int64 {
	o, d := &l.st.o, l.st.lastDisk()
	usual := o.LargeSegment
	if l.kind == segment.Small { // it may be filled with zeros, and then takes its whole capacity
		usual = min(max(d.data/mib*mib, o.FirstSegment), o.SmallSegment)
	}
	return min(max(usual, d.grownSegment()), d.segment)
}

// create creates a segment with the next number. The last three arguments are those of
// segment.CreateReserved.
func (l *log) create(capacity, reserve, fill int64, stop func() error) (*segment.File, error) {
	st := l.st
	n := st.lastNumber.Add(1)
	if n > segment.NumberMax {
		return nil, errs.E("store", errs.LimitExceeded, "segment numbers are used up")
	}
	h := segment.Header{Volume: st.id.Volume, Incarnation: st.id.Incarnation, Number: n, Seed: st.o.Rand(), Capacity: capacity, Kind: l.kind}
	f, err := segment.CreateReserved(st.o.FS, st.dir, h, reserve, fill, stop)
	if err != nil {
		return nil, err
	}
	st.counters.allocated.Add(f.Reserved())
	return f, nil
}

// makeSegment creates a segment for a group that is waiting. To save time it does not fill the
// segment with zeros, which the log writes as it goes. It releases the ballast if necessary.
func (l *log) makeSegment(group int64) (*segment.File, error) {
	capacity := l.nextCapacity()
	if l.kind == segment.Small && l.active == nil {
		capacity = min(l.st.lastDisk().segment, l.st.o.FirstSegment)
	}
	least := segment.HeaderLen + group + sealSpace
	capacity = max(capacity, least)
	f, err := l.create(capacity, least, 0, nil)
	if !errs.Is(err, errs.StorageFull) {
		return f, err
	}
	l.st.dropBallast(err)
	return l.create(capacity, least, 0, nil)
}

// makeSpare creates a segment in advance, unless the disk is full.
func (l *log) makeSpare() (*segment.File, error) {
	if l.st.full.Load() {
		return nil, errs.E("store", errs.StorageFull, "no space to preallocate a segment")
	}
	capacity, d := l.nextCapacity(), l.st.lastDisk()
	fill := min(capacity, l.st.o.SmallSegment)
	if !l.writesZeros() || d.crowded() || fill > d.room/stepShare {
		fill = 0
	}
	return l.create(capacity, max(fill, segment.HeaderLen+sealSpace), fill, l.stopFilling)
}

// writesZeros reports whether the log fills its segments with zeros to make its syncs faster.
func (l *log) writesZeros() bool {
	return l.kind == segment.Small && l.st.o.Fsync == Always && !l.st.o.noFill
}

// makeRoom makes sure that the active segment has reserved space for a group and the mark after it.
// allocated reports whether that took new disk space.
func (l *log) makeRoom(group int64) (allocated bool, err error) {
	if l.active == nil || l.active.Room() < group+markSpace {
		if err := l.rotate(group); err != nil {
			return false, err
		}
		allocated = true
	}
	a, d := l.active, l.st.lastDisk()
	needed := a.Pos() + group + markSpace
	if needed <= a.Reserved() {
		return allocated, nil
	}
	step := min(max(a.Pos(), d.data/stepShare), d.room/stepShare, stepMax)
	if l.st.noHoles.Load() { // btrfs does not free the unused end of an extent either
		step = 0
	}
	ample := (needed + step + stepMin) / stepMin * stepMin
	if l.extendActive(min(max(ample, needed), a.Capacity)) == nil {
		return true, nil
	}
	if err := l.extendActive(needed); err != nil {
		l.st.dropBallast(err)
		return true, l.extendActive(needed)
	}
	return true, nil
}

// extendActive reserves the space of the active segment up to the offset end.
func (l *log) extendActive(end int64) error {
	before := l.active.Reserved()
	err := l.active.Reserve(end)
	l.st.counters.allocated.Add(l.active.Reserved() - before)
	return err
}

// oversized reports whether an active or spare segment with the given live bytes takes much more
// space than the data of the volume calls for, as after most of that was deleted.
func (st *Store) oversized(f *segment.File, live int64) bool {
	slack := max(st.o.FirstSegment, 8*mib) / 2 // less than the smallest segment that is full of zeros
	return f.Reserved()-live > slack+2*st.lastDisk().data
}

// dropOversizedSpare removes the log's spare segment if it is oversized.
func (l *log) dropOversizedSpare() error {
	l.mu.Lock()
	f := l.spare
	if f == nil || !l.st.oversized(f, 0) {
		l.mu.Unlock()
		return nil
	}
	l.spare = nil
	l.mu.Unlock()
	return l.st.discard(f)
}

// packedShare sets the size below which a crowded volume stores blobs in small segments, as a
// multiple of Options.LargeBlob. A large segment adds up to 8 KiB to each blob.
const packedShare = 8

// logForNew returns the log for a new record of a blob.
func (st *Store) logForNew(length int) *log {
	if length < packedShare*st.o.LargeBlob && st.lastDisk().crowded() {
		return st.small
	}
	return st.logFor(length)
}
