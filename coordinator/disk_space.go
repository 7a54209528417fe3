package coordinator

import (
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/space"
	"minikv/internal/vfs"
	"minikv/proto/coordpb"
)

const (
	ballastName = "BALLAST"
	// spaceEvery is the maximum age of the cached free space.
	spaceEvery = time.Second
	// Below littleRoom bytes above the reserve, a second of writes could use up the reserve.
	littleRoom            = 256 << 20
	spaceEveryNearReserve = 10 * time.Millisecond
	// reclaimEvery is the time between two Raft snapshots while space is short.
	reclaimEvery = 30 * time.Second
)

// spaceMonitor watches the free space of the coordinator's file system, so that writes can be
// refused before they are proposed (I11). It also maintains the ballast file, and deletes it when
// space is short, so that deletes and Raft keep working.
type spaceMonitor struct {
	cfg            *Config
	metadata       atomic.Int64 // the size of the metadata in bytes, or 0 if it is unknown
	missingBallast atomic.Int64
	lastRoom       atomic.Int64
	deletesAdded   atomic.Int64 // see admitDelete

	mu            sync.Mutex // guards the following fields
	checked       time.Time
	short         bool
	lacking       uint64 // bytes that must be freed before writes are accepted again, or 0
	last          space.Shortfall
	ballast       *vfs.Ballast
	allowanceUsed int // bytes that metered commands have added since space became short
}

func newSpaceMonitor(cfg *Config) *spaceMonitor {
	s := &spaceMonitor{cfg: cfg, ballast: vfs.OpenBallast(cfg.FS, cfg.FS.PathJoin(cfg.Dir, ballastName))}
	s.check()
	return s
}

// state reports whether space is short, and how many bytes must be freed. The result is at most
// spaceEvery old.
func (s *spaceMonitor) state() (short bool, lacking uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ageMax := spaceEvery
	if s.lastRoom.Load() < littleRoom {
		ageMax = spaceEveryNearReserve
	}
	if s.cfg.Clock.Now().Sub(s.checked).Abs() >= ageMax {
		s.checkLocked()
	}
	return s.short, s.lacking
}

// chargeAllowance records a change in the size of the metadata while space is short. It returns
// false, and records nothing, if the total growth would exceed allowanceBytes.
func (s *spaceMonitor) chargeAllowance(bytes int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if bytes > 0 && s.allowanceUsed+bytes > allowanceBytes {
		return false
	}
	s.allowanceUsed = max(0, s.allowanceUsed+bytes)
	return true
}

func (s *spaceMonitor) check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkLocked()
}

// metadataShare is the part of a large database, as a divisor, that one compaction may rewrite.
const metadataShare = 4

// workspace returns what the default reserve has for the new tables of compactions. One of them can
// rewrite all of a small database, which deletes enlarge first, while snapshots keep old tables.
func workspace(metadata int64) int64 {
	return max(2*min(metadata, smallMetadataMax), metadata/metadataShare)
}

// measureMetadata updates the size of the metadata, on which the reserve and the ballast depend.
func (c *Coordinator) measureMetadata() { c.space.metadata.Store(max(int64(c.db.StateBytes()), 1)) }

// minFree returns the free space below which writes are refused, on a disk of total bytes.
func (s *spaceMonitor) minFree(total uint64) uint64 {
	if s.cfg.MinFree != nil {
		return s.cfg.MinFree(total)
	}
	return uint64(space.Reserve(int64(total), workspace(s.metadata.Load())))
}

// ballastSize returns the size that the ballast should have on a disk of total bytes. Another
// program can take the reserve, so the ballast has the whole workspace if the disk can spare that.
// The caller must hold s.mu.
func (s *spaceMonitor) ballastSize(total uint64) int64 {
	metadata := s.metadata.Load()
	affordable := min(workspace(metadata), int64(total/200))
	size := space.Ballast(s.cfg.BallastBytes, s.ballast.Size(), max(affordable, metadata/metadataShare))
	if metadata == 0 && s.cfg.BallastBytes == 0 { // the metadata is not open yet
		return max(size, s.ballast.Size())
	}
	return size
}

// room returns the free bytes above the reserve.
func (s *spaceMonitor) room() int64 {
	s.state() // checks the disk if that is due
	return s.lastRoom.Load()
}

// Room returns the free bytes above the coordinator's reserve, as of the last second.
func (c *Coordinator) Room() int64 { return c.space.lastRoom.Load() }

// free returns the free bytes at the last check.
func (s *spaceMonitor) free() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last.Free
}

// Reserve returns the free space in bytes below which the coordinator refuses writes, on a disk of
// total bytes.
func (c *Coordinator) Reserve(total uint64) uint64 { return c.space.minFree(total) }

// MissingBallast returns the bytes that the coordinator's ballast will take once they are free.
func (c *Coordinator) MissingBallast() int64 { return c.space.missingBallast.Load() }

// SnapshotRoom describes the room for a Raft snapshot from the leader. It returns nil if the size
// of the disk is unknown, and while a snapshot is arriving in that room.
func (c *Coordinator) SnapshotRoom() *coordpb.SnapshotRoom {
	own, refused := c.node.SnapshotSizes()
	if refused == 0 && c.node.AwaitsSnapshot() {
		return nil
	}
	free, total, err := c.cfg.Space()
	if err != nil || total == 0 {
		return nil
	}
	return &coordpb.SnapshotRoom{
		MetadataBytes: max(own, c.space.metadata.Load()), RefusedBytes: refused,
		RoomBytes: int64(free) - space.CopyHeadroom(int64(total)), BallastBytes: c.MissingBallast(),
	}
}

// checkLocked compares the free space with the reserve, and resizes or deletes the ballast. The
// ballast is recreated before writes resume, so they need room for it on top of the reserve.
func (s *spaceMonitor) checkLocked() {
	atStart := s.checked.IsZero()
	s.checked = s.cfg.Clock.Now()
	free, total, err := s.cfg.Space()
	if err != nil {
		s.cfg.Log.Warn("cannot determine the free disk space", zap.Error(err))
		return
	}
	size := s.ballastSize(total)
	s.last = space.Shortfall{Free: int64(free), Reserve: int64(s.minFree(total)), Ballast: max(0, size-s.ballast.Size())}
	s.lastRoom.Store(-s.last.Lacking())
	if s.last.Lacking() <= 0 && s.resizeBallast(size) {
		if s.short {
			s.cfg.Log.Info("the coordinator's disk has free space again", zap.Uint64("free", free))
		}
		s.short = false
		s.lacking, s.allowanceUsed = 0, 0
		s.missingBallast.Store(0)
		s.deletesAdded.Store(0)
		return
	}
	s.lacking = uint64(max(s.last.Lacking(), 1))
	if !s.short {
		s.cfg.Log.Error("the coordinator's disk is almost full; writes are refused", zap.Stringer("cause", s.last))
	}
	s.short = true
	s.releaseBallast(size, atStart)
	s.missingBallast.Store(max(0, s.ballastSize(total)-s.ballast.Size()))
}

// releaseBallast frees most of a ballast of the given size. It keeps a part for the next start,
// because the running process may use up all that it gets.
func (s *spaceMonitor) releaseBallast(size int64, atStart bool) {
	kept := size / 3 &^ (vfs.DirectAlign - 1)
	switch {
	case atStart:
		_ = s.ballast.Release() // the start reports a disk that is unusable
	case s.ballast.Size() > kept, s.last.Free > size:
		_ = s.ballast.Resize(kept) // what cannot be created again stays free
	}
}

func (s *spaceMonitor) resizeBallast(size int64) (ok bool) {
	err := s.ballast.Resize(size)
	if err != nil {
		s.cfg.Log.Warn("cannot create the ballast file", zap.Error(err))
	}
	return err == nil
}

// isShort reports whether space is short. Unlike state, it always queries the file system.
func (s *spaceMonitor) isShort() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkLocked()
	return s.short
}

// ReclaimOnce takes a Raft snapshot if space is short. Deletes alone free no space, because they
// stay in Pebble's memtables, and older snapshots have hard links to the tables with the deleted
// rows. While writes are refused, the log grows too slowly to trigger a snapshot.
func (c *Coordinator) ReclaimOnce() error {
	c.measureMetadata()
	if !c.space.isShort() {
		return nil
	}
	return errs.Wrap("coordinator.Reclaim", c.db.Snapshot(c.ctx))
}
