package store

import (
	"context"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// ballastName is the name of the file that reserves disk space for deletes. It is removed when a
// write fails because the disk is full, and must be recreated before prepares are accepted again.
const ballastName = "ballast"

// diskState is one measurement of the disk, with the limits that follow from it. Sizes are in
// bytes.
type diskState struct {
	space.Shortfall
	total       int64
	data        int64 // the size of the live records
	extent      int64 // the length of all segments, with their reserved space
	ballastFile int64 // the size of the ballast file
	segment     int64 // the largest size of a new segment
	// room is what prepares may still add. It includes the copies of a running compaction, which
	// gives as much back.
	room int64
}

// crowded reports whether the data takes three quarters of the space that the volume can use. The
// volume then saves space at some cost in speed.
func (d *diskState) crowded() bool { return d.data > 3*d.room }

// margin returns the part of the room that waiting prepares leave to compaction, so that its copies
// do not make the disk full for a coordinator on it.
func (d *diskState) margin() int64 { return min(d.segment, d.total/64) }

// low reports whether garbage is worth more than the time that it takes to reclaim it.
func (d *diskState) low() bool { return d.room < d.margin()+min(d.total/25, 2*gib) }

// diskMonitor measures the disk and maintains the ballast.
type diskMonitor struct {
	state atomic.Pointer[diskState] // not nil after Open

	mu      throttle.Mutex // serializes measurements, and guards the following fields
	ballast *vfs.Ballast
	refused int64 // the size of a refused prepare, until it would fit
	// settled is the number of bytes that were written and freed at the last vfs.SettleUsage.
	settled int64
	// quota is true from a write that a disk quota has refused until testQuota finds room.
	quota         bool
	quotaTestedAt time.Time // when it last found none
}

// lastDisk returns the latest measurement of the disk.
func (st *Store) lastDisk() *diskState { return st.disk.state.Load() }

// Reserve returns the free space below which prepares are refused, on a file system of total bytes.
func (st *Store) Reserve(total uint64) uint64 {
	return uint64(st.reserveFor(boundedSize(total), st.lastDisk().data))
}

func boundedSize(bytes uint64) int64 { return int64(min(bytes, 1<<61)) }

func (st *Store) reserveFor(total, data int64) int64 {
	if st.o.Reserve != 0 {
		return max(st.o.Reserve, 0)
	}
	own := space.Reserve(total, data/100+2*st.indexFileBytes())
	if st.o.Space == nil {
		return own
	}
	return max(own, st.o.Space.Reserve(total))
}

// indexFileBytes estimates the size of the next index file.
func (st *Store) indexFileBytes() int64 { return st.index.Len() * indexBytesPerEntry }

const indexBytesPerEntry = 36 // with its share of the filter

// usualBlob is the size of the largest blob for which the smallest ballast is enough.
const usualBlob = 4 * mib

// ballastFor returns the size that the ballast should have. A start after a crash copies the
// records that may not have been synced, and deletes may free space only once a half dead segment
// is compacted. The caller must hold disk.mu.
func (st *Store) ballastFor(d *diskState) int64 {
	unsynced := min(2*d.segment, d.extent)
	if st.o.Fsync == Always {
		unsynced = min(unsynced/groupShare, int64(st.o.smallGroup()+st.o.largeGroup()))
	}
	unsynced = max(unsynced, st.large.largestGroup.Load()-usualBlob)
	copies := max(unsynced, min(d.segment, d.extent)/2)
	return space.Ballast(st.o.Ballast, st.disk.ballast.Size(), copies+st.indexFileBytes()+d.data/1024)
}

type intoReserve struct{}

// IntoReserve returns a context whose prepares are accepted until half of the reserve is used.
func IntoReserve(ctx context.Context) context.Context {
	return context.WithValue(ctx, intoReserve{}, true)
}

// checkSpace measures the disk, resizes the ballast if there is room, and decides whether prepares
// are accepted. They are accepted if the ballast has its size and the reserve is free.
func (st *Store) checkSpace() error {
	m := &st.disk
	m.mu.Lock()
	defer m.mu.Unlock()
	st.settleUsage()
	d, err := st.measureDisk()
	if err != nil {
		return err
	}
	var ballastErr error
	size := st.ballastFor(d)
	grows := size > m.ballast.Size() && d.Free >= d.Reserve+d.Ballast && !m.quota
	shrinks := size < m.ballast.Size() && st.o.Ballast >= 0
	if grows || shrinks {
		ballastErr = m.ballast.Resize(size)
		if st.isQuota(ballastErr) {
			m.quota = true
			st.releaseBallast()
		}
		if d, err = st.measureDisk(); err != nil {
			return err
		}
	}
	st.publishDisk(d)
	if vfs.IsNoSpace(ballastErr) {
		return nil
	}
	return errs.WrapKind("store.Tidy", errs.Unavailable, ballastErr)
}

// settleUsage has the file system update its usage, if a large part of the room may be unaccounted
// for. The caller must hold disk.mu.
func (st *Store) settleUsage() {
	moved := st.counters.bytes.Load() + st.counters.returned.Load()
	if d := st.lastDisk(); moved-st.disk.settled > max(d.room/2, d.segment/4) {
		st.disk.settled = moved
		vfs.SettleUsage(st.o.FS, st.dir)
	}
}

// measureDisk returns the state of the disk. The caller must hold disk.mu.
func (st *Store) measureDisk() (*diskState, error) {
	copies := st.compaction.copiesInFlight()
	u, err := st.o.FS.GetDiskUsage(st.dir)
	if err != nil {
		return nil, errs.WrapKind("store.Tidy", errs.Unavailable, err)
	}
	d := &diskState{total: boundedSize(u.TotalBytes)}
	for _, s := range *st.segments.Load() {
		d.data += s.bytes.Load()
		d.extent += s.Reserved()
	}
	d.Free = boundedSize(u.AvailBytes)
	d.Reserve = st.reserveFor(d.total, d.data)
	d.segment = st.segmentLimit(d)
	d.ballastFile = st.disk.ballast.Size()
	d.Ballast = max(0, st.ballastFor(d)-st.disk.ballast.Size())
	if st.o.Space != nil {
		d.Ballast += st.o.Space.MissingBallast()
	}
	d.room = d.Free + min(copies, d.Reserve/2) - d.Reserve - d.Ballast
	if st.disk.quota {
		d.setQuota()
	}
	return d, nil
}

// setQuota marks d as the state of a disk whose quota is used up.
func (d *diskState) setQuota() {
	d.Quota = true
	d.room = min(d.room, -quotaHeadroom)
}

// publishDisk makes d the latest measurement. The caller must hold disk.mu.
func (st *Store) publishDisk(d *diskState) {
	m := &st.disk
	if d.room >= m.refused {
		m.refused = 0
	}
	d.Write = m.refused
	noBallast := st.o.Ballast >= 0 && m.ballast.Size() == 0
	full := d.room < m.refused || noBallast
	m.state.Store(d)
	st.exhausted.Store(d.Free < d.Reserve/2 || noBallast || d.Quota)
	if st.full.Swap(full) == full {
		return
	}
	if full {
		st.o.Logf("disk full: writes are refused; %v", d.Shortfall)
		return
	}
	st.o.Logf("the disk has free space again (%d of %d bytes free, reserve %d)", d.Free, d.total, d.Reserve)
}

func (st *Store) fullError() error {
	return errs.E("store.Prepare", errs.StorageFull, "the disk of this volume is full: %v", st.lastDisk().Shortfall)
}

// dropBallast removes the ballast file to free its space, after a write has failed with the error
// cause. Prepares are refused until the ballast is recreated.
func (st *Store) dropBallast(cause error) {
	m := &st.disk
	m.mu.Lock()
	defer m.mu.Unlock()
	defer st.janitor.wakeUp()
	if st.isQuota(cause) {
		m.quota = true
		d := *st.lastDisk()
		d.setQuota()
		st.publishDisk(&d)
	}
	st.exhausted.Store(true)
	st.full.Store(true)
	st.releaseBallast()
}

// releaseBallast removes the ballast file, if there is one. The caller must hold disk.mu.
func (st *Store) releaseBallast() {
	m := &st.disk
	size := m.ballast.Size()
	if size == 0 || st.o.Ballast < 0 {
		return
	}
	if err := m.ballast.Release(); err != nil {
		st.o.Logf("disk full: cannot release the ballast: %v", err)
		return
	}
	if m.quota { // btrfs credits a quota only at its next commit
		vfs.SettleUsage(st.o.FS, st.dir)
	}
	st.o.Logf("disk full: released the ballast of %d bytes", size)
}
