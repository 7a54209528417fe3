package coordinator

import (
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/spaceplan"
	"minikv/internal/errs"
	"minikv/internal/storage/space"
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

	// quotaTrialBytes is the most of the reserve that must fit under a quota.
	quotaTrialBytes = 8 << 20
	quotaTrialName  = "QUOTA.tmp"
)

// spaceMonitor watches the free space of the coordinator's file system, so that writes can be
// refused before they are proposed (I11). It also maintains the ballast file, and deletes it when
// space is short, so that deletes and Raft keep working.
type spaceMonitor struct {
	cfg           *Config
	ballast       *vfs.Ballast // changed only under mu
	metadata      atomic.Int64 // the size of the metadata in bytes, or 0 if it is unknown
	wantedBallast atomic.Int64 // the size that the ballast should have while space is short, or 0
	lastRoom      atomic.Int64

	mu            sync.Mutex // guards the following fields
	checked       time.Time
	short         bool
	lacking       uint64 // bytes that must be freed before writes are accepted again, or 0
	last          space.Shortfall
	allowanceUsed int   // bytes that metered commands have added since space became short
	deletesAdded  int64 // the same for deletes

	// A quota does not show in the free space, so a trial allocation looks for one: at the start,
	// after a write has found no space, and until the quota has room again.
	suspectsQuota bool
	quotaTried    time.Time
}

func newSpaceMonitor(cfg *Config) *spaceMonitor {
	s := &spaceMonitor{cfg: cfg, ballast: vfs.OpenBallast(cfg.FS, cfg.FS.PathJoin(cfg.Dir, ballastName))}
	_ = cfg.FS.Remove(s.quotaTrialPath())  // only a crash leaves it
	s.suspectsQuota = s.ballast.Size() > 0 // otherwise the creation of the ballast is the trial
	s.check()
	return s
}

// state reports whether space is short, and how many bytes must be freed. The result is at most
// spaceEvery old.
func (s *spaceMonitor) state() (short bool, lacking uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkIfDueLocked()
	return s.short, s.lacking
}

// disk is like state, but describes the disk for the rules of spaceplan.
func (s *spaceMonitor) disk() spaceplan.Disk {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkIfDueLocked()
	return spaceplan.Disk{Short: s.short, Free: s.freeLocked(), Room: s.lastRoom.Load()}
}

func (s *spaceMonitor) freeLocked() int64 {
	if s.last.Quota {
		return 0
	}
	return s.last.Free
}

// noteNoSpace is called when a write has found no space. It releases the ballast if necessary.
func (s *spaceMonitor) noteNoSpace() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.suspectsQuota = true
	s.checkLocked()
}

// shortfall returns the cause of the latest shortage.
func (s *spaceMonitor) shortfall() space.Shortfall {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

func (s *spaceMonitor) checkIfDueLocked() {
	ageMax := spaceEvery
	if s.lastRoom.Load() < littleRoom {
		ageMax = spaceEveryNearReserve
	}
	if s.cfg.Clock.Now().Sub(s.checked).Abs() >= ageMax {
		s.checkLocked()
	}
}

// chargeDelete records the bytes that a delete would add, and reports whether earlier deletes have
// left any of their allowance.
func (s *spaceMonitor) chargeDelete(bytes int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	allowed := s.deletesAdded < spaceplan.AllowanceBytes
	s.deletesAdded += bytes
	return allowed
}

// chargeAllowance records a change in the size of the metadata while space is short. It returns
// false, and records nothing, if the total growth would exceed the allowance.
func (s *spaceMonitor) chargeAllowance(bytes int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if bytes > 0 && s.allowanceUsed+bytes > spaceplan.AllowanceBytes {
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

// measureMetadata updates the size of the metadata, on which the reserve and the ballast depend.
func (c *Coordinator) measureMetadata() { c.space.metadata.Store(max(int64(c.db.StateBytes()), 1)) }

// minFree returns the free space below which writes are refused, on a disk of total bytes.
func (s *spaceMonitor) minFree(total uint64) uint64 {
	if s.cfg.MinFree != nil {
		return s.cfg.MinFree(total)
	}
	return uint64(spaceplan.Reserve(int64(total), s.metadata.Load()))
}

// ballastSize returns the size that the ballast should have on a disk of total bytes. The caller
// must hold s.mu.
func (s *spaceMonitor) ballastSize(total uint64) int64 {
	return spaceplan.Ballast(int64(total), s.metadata.Load(), s.cfg.BallastBytes, s.ballast.Size())
}

// Room returns the free bytes above the coordinator's reserve, as of the last second.
func (c *Coordinator) Room() int64 { return c.space.lastRoom.Load() }

// Reserve returns the free space in bytes below which the coordinator refuses writes, on a disk of
// total bytes.
func (c *Coordinator) Reserve(total uint64) uint64 { return c.space.minFree(total) }

// MissingBallast returns the bytes that the coordinator's ballast will take once they are free.
func (c *Coordinator) MissingBallast() int64 {
	return max(0, c.space.wantedBallast.Load()-c.space.ballast.Size())
}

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
	wasQuota := s.last.Quota
	s.last = space.Shortfall{Free: int64(free), Reserve: int64(s.minFree(total)), Ballast: max(0, size-s.ballast.Size())}
	s.last.Quota = s.last.Lacking() <= 0 && s.quotaIsUsedUp(wasQuota)
	if s.last.Lacking() <= 0 && !s.last.Quota && s.resizeBallast(size) {
		s.lastRoom.Store(-s.last.Lacking())
		if s.short {
			s.cfg.Log.Info("the coordinator's disk has free space again", zap.Uint64("free", free))
		}
		s.short = false
		s.lacking = 0
		s.allowanceUsed = 0
		s.deletesAdded = 0
		s.wantedBallast.Store(0)
		return
	}
	s.lacking = uint64(max(s.last.Lacking(), 1))
	s.lastRoom.Store(-s.last.Lacking())
	if s.last.Quota {
		s.lacking = uint64(s.quotaTrialSize())
		s.lastRoom.Store(-s.quotaTrialSize())
	}
	if !s.short {
		s.cfg.Log.Error("the coordinator's disk is almost full; writes are refused", zap.Stringer("cause", s.last))
	}
	s.short = true
	s.wantedBallast.Store(size)
	s.releaseBallast(size, atStart)
	s.wantedBallast.Store(s.ballastSize(total))
}

// quotaIsUsedUp reports whether a quota keeps the ballast and a part of the reserve from being
// allocated. was is the previous answer, which stands for spaceEvery.
func (s *spaceMonitor) quotaIsUsedUp(was bool) bool {
	if was && s.checked.Sub(s.quotaTried).Abs() < spaceEvery {
		return true
	}
	if !s.suspectsQuota {
		return false
	}
	s.quotaTried = s.checked
	err := vfs.TryAllocation(s.cfg.FS, s.quotaTrialPath(), s.quotaTrialSize())
	s.suspectsQuota = vfs.IsQuota(err)
	return s.suspectsQuota
}

func (s *spaceMonitor) quotaTrialPath() string { return s.cfg.FS.PathJoin(s.cfg.Dir, quotaTrialName) }

func (s *spaceMonitor) quotaTrialSize() int64 {
	return s.last.Ballast + max(min(s.last.Reserve, quotaTrialBytes), 1)
}

// releaseBallast frees most of a ballast of the given size. It keeps a part for the next start,
// because the running process may use up all that it gets.
func (s *spaceMonitor) releaseBallast(size int64, atStart bool) {
	kept := size / 3 &^ (vfs.DirectAlign - 1)
	switch {
	case atStart:
		_ = s.ballast.Release() // the start reports a disk that is unusable
	case s.ballast.Size() > kept, s.freeLocked() > size:
		_ = s.ballast.Resize(kept) // what cannot be created again stays free
	}
}

func (s *spaceMonitor) resizeBallast(size int64) (ok bool) {
	err := s.ballast.Resize(size)
	if err != nil {
		s.cfg.Log.Warn("cannot create the ballast file", zap.Error(err))
	}
	if vfs.IsQuota(err) {
		s.last.Quota = true
		s.suspectsQuota = true
		s.quotaTried = s.checked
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
