package consensus

import (
	"context"
	"errors"
	"time"

	"minikv/internal/errs"
	"minikv/internal/storage/space"
)

// shrinkBytesMin is the least space that is worth new snapshots.
const shrinkBytesMin = 4 << 20

// OversizedSnapshotBytes returns the total size of the snapshots that are more than twice as large
// as the database. Their hard links keep the tables of deleted rows.
func (n *Node) OversizedSnapshotBytes() (int64, error) {
	all, err := n.snaps.List()
	if err != nil {
		return 0, errs.Wrap("consensus.OversizedSnapshotBytes", err)
	}
	limit := 2*int64(n.StateBytes()) + shrinkBytesMin
	var total int64
	for _, m := range all {
		if m.Size > limit {
			total += m.Size
		}
	}
	return total, nil
}

// ShrinkSnapshots replaces the snapshots if one of them is oversized. A store that is idle after
// many deletes takes no snapshot by itself.
func (n *Node) ShrinkSnapshots(ctx context.Context) error {
	oversized, err := n.OversizedSnapshotBytes()
	if oversized > 0 {
		err = n.replaceAllSnapshots(ctx)
	}
	return errs.Wrap("consensus.ShrinkSnapshots", err)
}

// Shrink compacts the whole database, and replaces the snapshots that keep its old tables. It does
// the latter even if the compaction fails, because that may free the space for the next attempt.
// If the disk has no room for a compaction, the older snapshot goes first, which needs no write.
func (n *Node) Shrink(ctx context.Context) error {
	if space.CheckCopy(n.opts.FS, n.opts.Dir, int64(n.StateBytes())) != nil {
		n.dropFallback()
	}
	compactCtx := ctx
	if end, ok := ctx.Deadline(); ok { // leave time for the snapshots
		var cancel context.CancelFunc
		compactCtx, cancel = context.WithTimeout(ctx, time.Until(end)*2/3)
		defer cancel()
	}
	compactErr := n.state.compact(compactCtx)
	if compactErr != nil {
		n.dropFallback()
	}
	return errs.Wrap("consensus.Shrink", errors.Join(compactErr, n.replaceAllSnapshots(ctx)))
}

func (n *Node) dropFallback() {
	n.repairMu.Lock()
	defer n.repairMu.Unlock()
	if !n.AwaitsSnapshot() { // otherwise the newest snapshot may be one that is never restored
		n.snaps.dropFallback()
	}
}

func (s *state) compact(ctx context.Context) error {
	s.mu.RLock()
	db := s.db
	s.mu.RUnlock()
	if db == nil {
		return nil
	}
	return db.CompactAll(ctx)
}

// UncompactedBytes returns kv.DB.UncompactedBytes, or 0 while a snapshot is being restored.
func (n *Node) UncompactedBytes() int64 {
	if !n.state.mu.TryRLock() {
		return 0
	}
	defer n.state.mu.RUnlock()
	if n.state.db == nil {
		return 0
	}
	return n.state.db.UncompactedBytes()
}

func (n *Node) replaceAllSnapshots(ctx context.Context) error {
	n.repairMu.Lock()
	defer n.repairMu.Unlock()
	for range snapshotsRetain {
		ids, err := n.snaps.ids()
		if err != nil || len(ids) == 0 {
			return err
		}
		// The new snapshot displaces the oldest, so the one that stays must be intact.
		_, verified, err := n.snaps.Open(ids[0])
		if err != nil {
			return err
		}
		if err := verified.Close(); err != nil {
			return err
		}
		if err := n.replaceSnapshot(ctx); err != nil {
			return err
		}
	}
	return nil
}
