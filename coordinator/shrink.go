package coordinator

import (
	"context"
	"time"

	"go.uber.org/zap"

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
	if c.node.AwaitsSnapshot() { // a compaction would take its room, for tables that it replaces
		return false
	}
	return c.node.UncompactedBytes()+c.trimmedMetadata.Load() >= metadata/share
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
	if cmd.GetDeleteObjects() == nil && cmd.GetBatch() == nil {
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

// reclaim frees the space of deleted metadata until ctx ends.
func (c *Coordinator) reclaim(ctx context.Context) {
	compared := int64(0) // the size of the metadata when the snapshots were last compared with it
	next := c.cfg.Clock.Elapsed() + reclaimEvery
	retryAt := c.cfg.Clock.Elapsed()
	for {
		select {
		case <-c.cfg.Clock.After(spaceEvery):
		case <-ctx.Done():
			return
		}
		var err error
		now := c.cfg.Clock.Elapsed()
		late := now >= next && c.worthShrinking(shrinkShareLate)
		if now >= retryAt && (late || c.shrinkIsDue()) {
			next = now + reclaimEvery
			if err = c.shrink(ctx); err != nil {
				retryAt = now + shrinkRetryPause
			}
		} else if now >= next {
			next = now + reclaimEvery
			err = c.ReclaimOnce()
			if size := c.space.metadata.Load(); err == nil && size != compared {
				compared = size
				err = c.node.ShrinkSnapshots(ctx)
			}
		}
		if err != nil && ctx.Err() == nil {
			c.cfg.Log.Warn("cannot free the space of deleted metadata", zap.Error(err))
		}
	}
}

func (c *Coordinator) shrink(ctx context.Context) error {
	c.shrinking.Store(true)
	defer c.shrinking.Store(false)
	ctx, cancel := context.WithTimeout(ctx, reclaimEvery)
	defer cancel()
	c.trimmedMetadata.Store(0)
	err := c.node.Shrink(ctx)
	if vfs.IsNoSpace(err) { // the failed attempt has freed the tables that only snapshots kept
		err = c.node.Shrink(ctx)
	}
	c.shrinkStalled.Store(err != nil)
	c.measureMetadata()
	c.space.check()
	return err
}
