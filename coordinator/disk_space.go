package coordinator

import (
	"cmp"
	"context"
	"os"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

const (
	ballastName = "BALLAST"
	// spaceEvery is the maximum age of the cached free space.
	spaceEvery = time.Second
	// reclaimEvery is the time between two Raft snapshots while space is short.
	reclaimEvery = 30 * time.Second
)

// spaceMonitor watches the free space of the coordinator's file system, so that writes can be
// refused before they are proposed (I11). It also maintains the ballast file, and deletes it when
// space is short, so that deletes and Raft keep working.
type spaceMonitor struct {
	cfg *Config

	mu            sync.Mutex // guards the following fields
	checked       time.Time
	short         bool
	lacking       uint64 // bytes that must be freed before writes are accepted again, or 0
	hasBallast    bool   // the ballast file exists with its full size
	allowanceUsed int    // bytes that metered commands have added since space became short
}

func newSpaceMonitor(cfg *Config) *spaceMonitor {
	s := &spaceMonitor{cfg: cfg}
	s.check()
	return s
}

func (s *spaceMonitor) ballastPath() string { return s.cfg.FS.PathJoin(s.cfg.Dir, ballastName) }

// state reports whether space is short, and how many bytes must be freed. The result is at most
// spaceEvery old.
func (s *spaceMonitor) state() (short bool, lacking uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.Clock.Now().Sub(s.checked).Abs() >= spaceEvery {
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

// checkLocked compares the free space with Config.MinFree, and creates or deletes the ballast. The
// ballast is recreated before writes resume, so they need room for it on top of that minimum.
func (s *spaceMonitor) checkLocked() {
	s.checked = s.cfg.Clock.Now()
	free, total, err := s.cfg.Space()
	if err != nil {
		s.cfg.Log.Warn("cannot determine the free disk space", zap.Error(err))
		return
	}
	need := s.cfg.MinFree(total)
	if s.cfg.BallastBytes > 0 && !s.hasBallast && !s.findBallast() {
		need += uint64(s.cfg.BallastBytes)
	}
	if free >= need && (s.hasBallast || s.cfg.BallastBytes <= 0 || s.createBallast() == nil) {
		if s.short {
			s.cfg.Log.Info("the coordinator's disk has free space again", zap.Uint64("free", free))
		}
		s.short, s.lacking, s.allowanceUsed = false, 0, 0
		return
	}
	s.lacking = max(need, free+1) - free
	if !s.short {
		s.cfg.Log.Error("the coordinator's disk is almost full; writes are refused", zap.Uint64("free", free), zap.Uint64("needed", need))
	}
	s.short = true
	s.releaseBallast()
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
	if !c.space.isShort() {
		return nil
	}
	return errs.Wrap("coordinator.Reclaim", c.node.Snapshot(c.ctx))
}

// reclaim calls ReclaimOnce periodically until ctx ends.
func (c *Coordinator) reclaim(ctx context.Context) {
	for {
		select {
		case <-c.cfg.Clock.After(reclaimEvery):
		case <-ctx.Done():
			return
		}
		if err := c.ReclaimOnce(); err != nil && ctx.Err() == nil {
			c.cfg.Log.Warn("a snapshot to reclaim disk space failed", zap.Error(err))
		}
	}
}

// findBallast reports whether a complete ballast file exists, for example from an earlier run.
func (s *spaceMonitor) findBallast() bool {
	st, err := s.cfg.FS.Stat(s.ballastPath())
	s.hasBallast = err == nil && st.Size() == s.cfg.BallastBytes
	return s.hasBallast
}

// createBallast preallocates the ballast file.
func (s *spaceMonitor) createBallast() error {
	fs, name := s.cfg.FS, s.ballastPath()
	f, err := vfs.OpenFile(fs, name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = vfs.Preallocate(f, s.cfg.BallastBytes)
	err = cmp.Or(err, f.Close())
	if err != nil {
		fs.Remove(name)
		s.cfg.Log.Warn("cannot create the ballast file", zap.Error(err))
		return err
	}
	s.hasBallast = true
	return nil
}

func (s *spaceMonitor) releaseBallast() {
	if err := s.cfg.FS.Remove(s.ballastPath()); err == nil || vfs.IsNotExist(err) {
		s.hasBallast = false
	}
}
