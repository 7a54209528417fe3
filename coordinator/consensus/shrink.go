package consensus

import (
	"context"
	"slices"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
)

// shrinkBytesMin is the least space that is worth new snapshots.
const shrinkBytesMin = 4 << 20

// ShrinkSnapshots replaces the snapshots if one of them is more than twice as large as the
// database. Their hard links keep the tables of deleted rows, and a store that is idle after many
// deletes takes no snapshot by itself.
func (n *Node) ShrinkSnapshots(ctx context.Context) error {
	const op = "consensus.ShrinkSnapshots"
	n.repairMu.Lock()
	defer n.repairMu.Unlock()
	oversized := func(m *raft.SnapshotMeta) bool { return uint64(m.Size) > 2*n.StateBytes()+shrinkBytesMin }
	for range snapshotsRetain {
		all, err := n.snaps.List()
		if err != nil || !slices.ContainsFunc(all, oversized) {
			return errs.Wrap(op, err)
		}
		// The new snapshot displaces the oldest, so the one that stays must be intact.
		_, verified, err := n.snaps.Open(all[0].ID)
		if err != nil {
			return errs.Wrap(op, err)
		}
		if err := verified.Close(); err != nil {
			return errs.Wrap(op, err)
		}
		if err := n.replaceSnapshot(ctx); err != nil {
			return errs.Wrap(op, err)
		}
	}
	return nil
}
