package coordinator

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/spaceplan"
	"minikv/internal/vfs"
)

const shrinkRetryPause = 10 * time.Second

// database is the part of consensus.Node that measures the metadata and frees its space.
type database interface {
	StateBytes() uint64
	UncompactedBytes() int64
	OversizedSnapshotBytes() (int64, error)
	AwaitsSnapshot() bool
	Shrink(context.Context) error
	ShrinkSnapshots(context.Context) error
	Snapshot(context.Context) error
}

// compactionState describes the early compactions of the database; see spaceplan.Database.
type compactionState struct {
	mu      sync.Mutex
	running bool
	stalled bool
	deletes int64
	trimmed int64 // bytes of history rows that were dropped since the last one began

	// compared is the size of the metadata when oversized snapshots were last replaced. One that is
	// still oversized at that size has a large MANIFEST, which a new snapshot would have too.
	compared atomic.Int64
}

func (s *compactionState) update(change func(*compactionState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s)
}

func (s *compactionState) addTrimmed(bytes int64) {
	s.update(func(s *compactionState) { s.trimmed += bytes })
}

// addDelete counts the bytes of a delete, unless earlier ones have used up the allowance.
func (s *compactionState) addDelete(bytes, allowance int64) (added bool) {
	s.update(func(s *compactionState) {
		if added = s.deletes < allowance; added {
			s.deletes += bytes
		}
	})
	return added
}

func (c *Coordinator) observeDatabase() spaceplan.Database {
	db := spaceplan.Database{Bytes: c.space.metadata.Load(), AwaitsSnapshot: c.db.AwaitsSnapshot()}
	c.compaction.mu.Lock()
	defer c.compaction.mu.Unlock()
	trimmed := c.compaction.trimmed
	db.Compacting = c.compaction.running
	db.Stalled = c.compaction.stalled
	db.Deletes = c.compaction.deletes
	db.Changed = func() int64 { return c.db.UncompactedBytes() + trimmed }
	db.OversizedSnapshots = c.oversizedSnapshots
	return db
}

// snapshotsAreCompared reports whether the metadata has kept its size since shrinkSnapshots.
func (c *Coordinator) snapshotsAreCompared() bool {
	return c.compaction.compared.Load() == c.space.metadata.Load()
}

// oversizedSnapshots returns the most bytes that shrinkSnapshots can free.
func (c *Coordinator) oversizedSnapshots() int64 {
	if c.snapshotsAreCompared() {
		return 0
	}
	bytes, _ := c.db.OversizedSnapshotBytes() // the shrinker logs snapshots that cannot be read
	return bytes
}

func (c *Coordinator) shrinkSnapshots(ctx context.Context) error {
	size := c.space.metadata.Load()
	if err := c.db.ShrinkSnapshots(ctx); err != nil {
		return err
	}
	c.compaction.compared.Store(size)
	return nil
}

// shrinker frees the space of deleted metadata, on every coordinator. Its times are monotonic.
type shrinker struct {
	c       *Coordinator
	next    time.Duration
	retryAt time.Duration
}

func (c *Coordinator) newShrinker() *shrinker {
	now := c.cfg.Clock.Elapsed()
	return &shrinker{c: c, next: now + reclaimEvery, retryAt: now}
}

// run repeats step until ctx ends.
func (s *shrinker) run(ctx context.Context) {
	for {
		select {
		case <-s.c.cfg.Clock.After(spaceEvery):
		case <-ctx.Done():
			return
		}
		if err := s.step(ctx); err != nil && ctx.Err() == nil {
			s.c.cfg.Log.Warn("cannot free the space of deleted metadata", zap.Error(err))
		}
	}
}

func (s *shrinker) step(ctx context.Context) error {
	c, o := s.c, s.c.observe()
	late := o.Now >= s.next
	if work := s.due(o, late); work != nil && o.Now >= s.retryAt {
		s.next = o.Now + reclaimEvery
		err := c.digest(ctx, work)
		if err != nil {
			s.retryAt = o.Now + shrinkRetryPause
		}
		return err
	}
	if !late {
		return nil
	}
	s.next = o.Now + reclaimEvery
	if err := c.ReclaimOnce(); err != nil {
		return err
	}
	if c.snapshotsAreCompared() {
		return nil
	}
	return c.shrinkSnapshots(ctx)
}

// due returns the work that the database needs at once, or nil.
func (s *shrinker) due(o spaceplan.Observation, late bool) func(context.Context) error {
	switch {
	case o.ShrinkIsDue(), late && o.LateShrinkIsDue():
		return s.c.shrink
	case o.DeletesWait(): // a large database compacts itself in parts
		return s.c.db.Snapshot
	case o.SnapshotsAreDue():
		return s.c.shrinkSnapshots
	}
	return nil
}

// digest calls work, which writes the rows of the deletes so far to the disk, and then gives their
// bytes back to the allowance of deletes.
func (c *Coordinator) digest(ctx context.Context, work func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, reclaimEvery)
	defer cancel()
	deletes := c.observeDatabase().Deletes
	err := work(ctx)
	c.measureMetadata()
	c.space.check()
	digested := spaceplan.HasDigested(err != nil, c.space.disk())
	c.compaction.update(func(s *compactionState) {
		s.running, s.stalled = false, err != nil
		if digested {
			s.deletes -= deletes
		}
	})
	return err
}

// shrink compacts the whole database. Only digest may call it.
func (c *Coordinator) shrink(ctx context.Context) error {
	c.compaction.update(func(s *compactionState) { s.running, s.trimmed = true, 0 })
	err := c.db.Shrink(ctx)
	if vfs.IsNoSpace(err) { // the failed attempt has freed the tables that only snapshots kept
		err = c.db.Shrink(ctx)
	}
	return err
}
