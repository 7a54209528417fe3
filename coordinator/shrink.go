package coordinator

import (
	"context"
	"time"

	"go.uber.org/zap"

	"minikv/internal/metacmd"
	"minikv/internal/pace"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// Deletes enlarge the metadata before a compaction shrinks it, by tombstones and by rows of the
// history, and snapshots keep the tables that the compaction replaces. If the metadata itself has
// filled a small disk, that could leave no space for the compaction that frees it (I11). Near the
// reserve, the coordinator therefore compacts a small database early, drops history that would
// crowd out the compaction, and makes deletes wait for both.
const (
	smallMetadataMax = 128 << 20
	shrinkRoom       = 4 << 20 // the room in bytes below which the database is compacted early
	shrinkBytesMin   = 1 << 20 // less is not worth a compaction or a trim
	// The database is compacted once 1/shrinkShare of it has changed. A small tombstone can free a
	// large row, so once in reclaimEvery, 1/shrinkShareLate is enough.
	shrinkShare, shrinkShareLate = 8, 512
	shrinkRetryPause             = 10 * time.Second
	deleteWaitMax                = 3 * time.Second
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

// sharesTightDisk reports whether smaller metadata would probably help a volume that lacks room.
func (c *Coordinator) sharesTightDisk() bool {
	rooms := c.reclaiming.rooms.Load()
	return rooms != nil && rooms.tightest.room < 0 && c.space.room() < garbageRoom(rooms.tightest.size)
}

// worthShrinking reports whether a small database near the reserve has changed by 1/share of its
// size since it was compacted.
func (c *Coordinator) worthShrinking(share int64) bool {
	metadata := c.space.metadata.Load()
	if metadata < shrinkBytesMin || metadata > smallMetadataMax {
		return false
	}
	if c.space.room() >= shrinkRoom && !c.sharesTightDisk() {
		return false
	}
	if c.db.AwaitsSnapshot() { // a compaction would take its room, for tables that it replaces
		return false
	}
	return c.db.UncompactedBytes()+c.trimmedMetadata.Load() >= metadata/share
}

func (c *Coordinator) shrinkIsDue() bool { return c.worthShrinking(shrinkShare) }

// shrinkingBytes returns the most room that a compaction which is due or running can make.
func (c *Coordinator) shrinkingBytes() uint64 {
	if c.shrinkStalled.Load() || (!c.shrinking.Load() && !c.shrinkIsDue()) {
		return 0
	}
	metadata := c.space.metadata.Load()
	return uint64(metadata + workspace(metadata))
}

// crowdingHistory returns the bytes of the history's metadata that must go, so that a small
// database can be compacted with space to spare.
func (c *Coordinator) crowdingHistory() uint64 {
	metadata := c.space.metadata.Load()
	if short, _ := c.space.state(); !short || metadata > smallMetadataMax {
		return 0
	}
	lacking := min(workspace(metadata)-c.space.free(), int64(c.Counts().GetKeptMetadataBytes()))
	if lacking < shrinkBytesMin {
		return 0
	}
	return uint64(lacking)
}

// awaitShrink delays a client's delete on a full disk while earlier ones are being digested. It
// never refuses one, and stops delaying them when that has not helped. A compaction that is merely
// slow does not count as that, because a flood of deletes would take the space that it needs.
func (c *Coordinator) awaitShrink(ctx context.Context, cmd *metapb.Command) {
	if !metacmd.Of(cmd).ClientDelete {
		return
	}
	if short, _ := c.space.state(); !short || c.shrinkStalled.Load() {
		return
	}
	deadline := time.Now().Add(deleteWaitMax)
	sawCompaction := false
	for c.shrinking.Load() || c.shrinkIsDue() || c.crowdingHistory() > 0 {
		sawCompaction = sawCompaction || c.shrinking.Load()
		if time.Now().After(deadline) {
			if !sawCompaction {
				c.shrinkStalled.Store(true)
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

func (s *shrinker) step(ctx context.Context) (err error) {
	c, now := s.c, s.c.cfg.Clock.Elapsed()
	late := now >= s.next && c.worthShrinking(shrinkShareLate)
	if now >= s.retryAt && (late || c.shrinkIsDue()) {
		s.next = now + reclaimEvery
		if err = c.shrink(ctx); err != nil {
			s.retryAt = now + shrinkRetryPause
		}
	} else if now >= s.next {
		s.next = now + reclaimEvery
		err = c.ReclaimOnce()
		if size := c.space.metadata.Load(); err == nil && size != s.compared {
			s.compared = size
			err = c.db.ShrinkSnapshots(ctx)
		}
	}
	return err
}

func (c *Coordinator) shrink(ctx context.Context) error {
	c.shrinking.Store(true)
	defer c.shrinking.Store(false)
	ctx, cancel := context.WithTimeout(ctx, reclaimEvery)
	defer cancel()
	c.trimmedMetadata.Store(0)
	err := c.db.Shrink(ctx)
	if vfs.IsNoSpace(err) { // the failed attempt has freed the tables that only snapshots kept
		err = c.db.Shrink(ctx)
	}
	c.shrinkStalled.Store(err != nil)
	c.measureMetadata()
	c.space.check()
	return err
}
