package coordinator

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/internal/spaceplan"
	"minikv/internal/metacmd"
	"minikv/internal/pace"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

const (
	shrinkRetryPause = 10 * time.Second
	deleteWaitMax    = 3 * time.Second
)

// database is the part of consensus.Node that measures the metadata and frees its space.
type database interface {
	StateBytes() uint64
	UncompactedBytes() int64
	AwaitsSnapshot() bool
	Shrink(context.Context) error
	ShrinkSnapshots(context.Context) error
	Snapshot(context.Context) error
}

// compactionState describes the early compactions of the database; see spaceplan.Database.
type compactionState struct {
	mu      sync.Mutex
	running bool
	stalled bool  // deletes do not wait for a compaction until one has succeeded
	trimmed int64 // bytes of history rows that were dropped since the last one began
}

func (s *compactionState) update(change func(*compactionState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(s)
}

func (s *compactionState) addTrimmed(bytes int64) {
	s.update(func(s *compactionState) { s.trimmed += bytes })
}

func (s *compactionState) setStalled(stalled bool) {
	s.update(func(s *compactionState) { s.stalled = stalled })
}

func (c *Coordinator) observeDatabase() spaceplan.Database {
	db := spaceplan.Database{Bytes: c.space.metadata.Load(), AwaitsSnapshot: c.db.AwaitsSnapshot()}
	c.compaction.mu.Lock()
	defer c.compaction.mu.Unlock()
	trimmed := c.compaction.trimmed
	db.Compacting, db.Stalled = c.compaction.running, c.compaction.stalled
	db.Changed = func() int64 { return c.db.UncompactedBytes() + trimmed }
	return db
}

// awaitShrink delays a client's delete on a full disk while earlier ones are being digested. It
// never refuses one, and stops delaying them when that has not helped. A compaction that is merely
// slow does not count as that, because a flood of deletes would take the space that it needs.
func (c *Coordinator) awaitShrink(ctx context.Context, cmd *metapb.Command) {
	if !metacmd.Of(cmd).ClientDelete {
		return
	}
	if !c.space.disk().Short || c.observeDatabase().Stalled {
		return
	}
	deadline := time.Now().Add(deleteWaitMax)
	sawCompaction := false
	for o := c.observe(); o.IsDigestingDeletes(); o = c.observe() {
		sawCompaction = sawCompaction || o.Database().Compacting
		if time.Now().After(deadline) {
			if !sawCompaction {
				c.compaction.setStalled(true)
			}
			return
		}
		if pace.Sleep(ctx, reclaimAheadEvery) != nil {
			return
		}
	}
}

// shrinker frees the space of deleted metadata, on every coordinator. Its times are monotonic.
type shrinker struct {
	c        *Coordinator
	compared int64 // the size of the metadata when the snapshots were last compared with it
	next     time.Duration
	retryAt  time.Duration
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
	if o.Now >= s.retryAt && (o.ShrinkIsDue() || (late && o.LateShrinkIsDue())) {
		s.next = o.Now + reclaimEvery
		err := c.shrink(ctx)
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
	size := c.space.metadata.Load()
	if size == s.compared {
		return nil
	}
	s.compared = size
	return c.db.ShrinkSnapshots(ctx)
}

func (c *Coordinator) shrink(ctx context.Context) error {
	c.compaction.update(func(s *compactionState) { s.running, s.trimmed = true, 0 })
	defer c.compaction.update(func(s *compactionState) { s.running = false })
	ctx, cancel := context.WithTimeout(ctx, reclaimEvery)
	defer cancel()
	err := c.db.Shrink(ctx)
	if vfs.IsNoSpace(err) { // the failed attempt has freed the tables that only snapshots kept
		err = c.db.Shrink(ctx)
	}
	c.compaction.setStalled(err != nil)
	c.measureMetadata()
	c.space.check()
	return err
}
