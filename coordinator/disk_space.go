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
	// spaceEvery bounds how old the knowledge of free space may be.
	spaceEvery = time.Second
	// reclaimEvery is the time between two snapshots while space is short.
	reclaimEvery = 30 * time.Second
)

// spaceMonitor watches the coordinator's file system (I11): it refuses writes before they are
// proposed, and holds a ballast that is given up when space is short, so that deletes and Raft go
// on.
type spaceMonitor struct {
	cfg *Config

	mu            sync.Mutex // guards all below
	checked       time.Time
	short         bool
	lacking       uint64 // bytes that must become free before writes are taken; 0: none
	hasBallast    bool   // the file is there in full
	allowanceUsed int    // bytes that metered commands have added since space became short
}

func newSpaceMonitor(cfg *Config) *spaceMonitor {
	s := &spaceMonitor{cfg: cfg}
	s.check()
	return s
}

func (s *spaceMonitor) ballastPath() string { return s.cfg.FS.PathJoin(s.cfg.Dir, ballastName) }

// state says whether space is short, and how many bytes must become free. It is at most spaceEvery
// old.
func (s *spaceMonitor) state() (short bool, lacking uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.Clock.Now().Sub(s.checked).Abs() >= spaceEvery {
		s.checkLocked()
	}
	return s.short, s.lacking
}

// chargeAllowance books a change in the size of the metadata while space is short. It refuses
// growth beyond allowanceBytes.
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

// checkLocked compares the free space with the bound. The ballast is rebuilt before writes resume,
// so there must be room for it above the bound.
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

// isShort looks now.
func (s *spaceMonitor) isShort() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkLocked()
	return s.short
}

// ReclaimOnce takes a snapshot if space is short. Deletes alone give none back: they lie in
// memtables, and snapshots link the tables that held what is gone. Too few bytes of log come while
// writes are refused for snapshots to be taken as usual.
func (c *Coordinator) ReclaimOnce() error {
	if !c.space.isShort() {
		return nil
	}
	return errs.Wrap("coordinator.Reclaim", c.node.Snapshot(c.ctx))
}

// reclaim goes on until ctx ends.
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

// findBallast looks for the ballast of an earlier process.
func (s *spaceMonitor) findBallast() bool {
	st, err := s.cfg.FS.Stat(s.ballastPath())
	s.hasBallast = err == nil && st.Size() == s.cfg.BallastBytes
	return s.hasBallast
}

// createBallast makes the ballast.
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
