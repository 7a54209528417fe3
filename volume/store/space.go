package store

import (
	"context"
	"math"
	"os"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/segment"
)

// ballastName is the name of the file that reserves disk space for deletes. It is removed when a
// write fails because the disk is full, and must be recreated before prepares are accepted again.
const ballastName = "ballast"

// reserve returns the free space in bytes below which prepares are refused, on a file system of
// total bytes.
func (o *Options) reserve(total uint64) uint64 {
	switch {
	case o.Reserve < 0:
		return 0
	case o.Reserve > 0:
		return uint64(o.Reserve)
	}
	return max(uint64(gib), total/100*3)
}

type intoReserve struct{}

// IntoReserve returns a context whose prepares are accepted until half of the reserve is used.
func IntoReserve(ctx context.Context) context.Context {
	return context.WithValue(ctx, intoReserve{}, true)
}

// checkSpace recreates the ballast if possible, and decides whether prepares are accepted. They are
// accepted if at least the reserve is free and the ballast, if configured, exists.
func (j *janitor) checkSpace() error {
	j.ballastMu.Lock()
	defer j.ballastMu.Unlock()
	st := j.st
	u, err := st.o.FS.GetDiskUsage(st.dir)
	if err != nil {
		return errs.WrapKind("store.Tidy", errs.Unavailable, err)
	}
	reserve := st.o.reserve(u.TotalBytes)
	if st.o.Ballast > 0 && !j.hasBallast {
		if err := j.createBallast(u.AvailBytes, reserve); err != nil {
			return err
		}
		if u, err = st.o.FS.GetDiskUsage(st.dir); err != nil {
			return errs.WrapKind("store.Tidy", errs.Unavailable, err)
		}
	}
	full := u.AvailBytes < reserve || (st.o.Ballast > 0 && !j.hasBallast)
	lacking := int64(0)
	if full {
		lacking = int64(reserve) - int64(u.AvailBytes)
		if !j.hasBallast {
			lacking += max(st.o.Ballast, 0)
		}
		lacking = max(lacking, 1)
	}
	st.counters.lacking.Store(lacking)
	st.exhausted.Store(u.AvailBytes < reserve/2 || st.o.Ballast > 0 && !j.hasBallast)
	st.lowSpace.Store(full || u.AvailBytes < reserve+reserve/8+uint64(max(st.o.Ballast, 0)))
	if st.full.Swap(full) != full {
		state := "disk full: writes are refused"
		if !full {
			state = "the disk has free space again"
		}
		st.o.Logf("%s (%d of %d bytes free, reserve %d)", state, u.AvailBytes, u.TotalBytes, reserve)
	}
	st.counters.free.Store(int64(u.AvailBytes))
	return nil
}

// createBallast creates the ballast file, unless it already exists or would leave less than the
// reserve free.
func (j *janitor) createBallast(avail, reserve uint64) error {
	fs, size := j.st.o.FS, j.st.o.Ballast
	name := fs.PathJoin(j.st.dir, ballastName)
	if fi, err := fs.Stat(name); err == nil && fi.Size() == size {
		j.hasBallast = true
		return nil
	}
	if avail < reserve+uint64(size) {
		return nil
	}
	f, err := vfs.OpenFile(fs, name+".tmp", os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return errs.WrapKind("store.Tidy", errs.Unavailable, err)
	}
	err = vfs.Preallocate(f, size)
	if fi, serr := f.Stat(); err == nil && (serr != nil || fi.Size() < size) { // the file system does not support preallocation
		err = vfs.WriteZeros(f, 0, size)
	}
	if err == nil {
		err = f.Sync()
	}
	f.Close()
	if err == nil {
		err = fs.Rename(name+".tmp", name)
	}
	if err == nil {
		err = vfs.SyncDir(fs, j.st.dir)
	}
	if err != nil {
		fs.Remove(name + ".tmp")
		if vfs.IsNoSpace(err) {
			return nil
		}
		return errs.WrapKind("store.Tidy", errs.Unavailable, err)
	}
	j.hasBallast = true
	return nil
}

// dropBallast removes the ballast file to free its space, and reports whether it did. Prepares are
// refused until the ballast is recreated.
func (j *janitor) dropBallast() bool {
	j.ballastMu.Lock()
	defer j.ballastMu.Unlock()
	j.st.exhausted.Store(true)
	j.st.full.Store(true)
	if !j.hasBallast {
		return false
	}
	j.hasBallast = false
	fs := j.st.o.FS
	if err := fs.Remove(fs.PathJoin(j.st.dir, ballastName)); err != nil {
		j.st.o.Logf("disk full: cannot release the ballast: %v", err)
		return false
	}
	j.st.o.Logf("disk full: released the ballast of %d bytes", j.st.o.Ballast)
	return true
}

// newHeader allocates the next segment number and returns the header for that segment.
func (st *Store) newHeader(kind segment.Kind, capacity int64) (segment.Header, error) {
	n := st.lastNumber.Add(1)
	if n > segment.NumberMax {
		return segment.Header{}, errs.E("store", errs.LimitExceeded, "segment numbers are used up")
	}
	return segment.Header{
		Volume: st.id.Volume, Incarnation: st.id.Incarnation, Number: n, Seed: st.o.Rand(), Capacity: capacity, Kind: kind,
	}, nil
}

// create creates a segment with the next number. fill and stop are passed to segment.Create.
func (st *Store) create(kind segment.Kind, capacity, fill int64, stop func() error) (*segment.File, error) {
	h, err := st.newHeader(kind, capacity)
	if err != nil {
		return nil, err
	}
	if st.o.noFill {
		fill = 0
	}
	return segment.Create(st.o.FS, st.dir, h, fill, stop)
}

// spaceShare limits a new segment to 1/spaceShare of the free space above the reserve. Segments
// thus get shorter as the disk fills, so that their unused space does not make the disk look full.
const spaceShare = 4

// shortSegment is the size in bytes of the segments that are created on a full disk. With shorter
// segments, every few deletes would create a new file.
const shortSegment = mib

// smallDiskSegment and smallDiskShare set the lowest values of the limit on a segment's size. That
// limit is normally a quarter of the reserve, because compaction on a full disk needs a segment's
// live data to fit in half of the remaining space. It is at least smallDiskSegment bytes, and at
// least 1/smallDiskShare of the disk so that a large disk does not get too many files.
const (
	smallDiskSegment = 16 * mib
	smallDiskShare   = 1024
)

// spaceForSegments returns the free space above the reserve and the maximum size of a new segment,
// both in bytes.
func (st *Store) spaceForSegments() (free, most int64, err error) {
	u, err := st.o.FS.GetDiskUsage(st.dir)
	if err != nil {
		return 0, 0, errs.WrapKind("store", errs.Unavailable, err)
	}
	reserve := int64(st.o.reserve(u.TotalBytes))
	most = math.MaxInt64
	if reserve > 0 {
		most = max(reserve/4, int64(u.TotalBytes/smallDiskShare), smallDiskSegment)
	}
	return max(0, int64(u.AvailBytes)-reserve), most, nil
}

// makeSegment creates a segment that a write is waiting for. To save time it does not fill the
// segment with zeros, which the log writes as it goes. On a full disk it creates a short segment,
// and releases the ballast if necessary.
func (st *Store) makeSegment(_ context.Context, kind segment.Kind, group int64) (*segment.File, error) {
	capacity := st.o.LargeSegment
	if kind == segment.Small {
		capacity = st.o.SmallSegment
		if st.small.active == nil {
			capacity = max(st.o.FirstSegment, segment.HeaderLen+group+sealSpace)
		}
	}
	least := segment.HeaderLen + group + sealSpace
	if room, most, err := st.spaceForSegments(); err == nil {
		// Make the segment large enough for the copies of a running compaction, which has checked that
		// they fit. In several short segments, whose ends stay unused, the copies could take more space
		// than the compaction frees.
		copies := int64(0)
		if c := &st.compaction; c.segment.Load() != 0 {
			copies = c.total.Load() - c.done.Load() + least - group
		}
		capacity = max(least, min(capacity, most, max(room/spaceShare, shortSegment, copies)))
	}
	f, err := st.create(kind, capacity, 0, nil)
	if !errs.Is(err, errs.StorageFull) {
		return f, err
	}
	st.janitor.dropBallast()
	defer st.janitor.wakeUp()
	return st.create(kind, max(min(capacity, shortSegment), least), 0, nil)
}

// makeSpare creates a segment in advance, if that leaves enough space above the reserve. Only small
// segments are filled with zeros, and only with the policy Always. stop is passed to
// segment.Create.
func (st *Store) makeSpare(kind segment.Kind, stop func() error) (*segment.File, error) {
	room, most, err := st.spaceForSegments()
	if err != nil {
		return nil, err
	}
	capacity, fill := min(st.o.LargeSegment, most), int64(0)
	if kind == segment.Small {
		capacity = min(st.o.SmallSegment, most)
		if st.o.Fsync == Always {
			fill = capacity
		}
	}
	if st.full.Load() || room/spaceShare < capacity {
		return nil, errs.E("store", errs.StorageFull, "no space to preallocate a segment")
	}
	return st.create(kind, capacity, fill, stop)
}
