package consensus

import (
	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/storage/space"
)

// temporary returns the options for a copy of a database, which a full disk must neither block nor
// make fatal.
func temporary(o kv.Options) kv.Options {
	o.Temporary = true
	return o
}

// offeredSnapshot is a snapshot that a leader has begun to send.
type offeredSnapshot struct {
	index   uint64
	size    int64
	refused bool // the disk had no room for it
}

// admitSnapshot returns errs.StorageFull if the disk has no room for a leader's snapshot (C11).
// Raft must not be installing another one.
func (n *Node) admitSnapshot(m *raft.InstallSnapshotRequest) error {
	n.discardUnrestored()
	check := func() error { return space.CheckCopy(n.opts.FS, n.opts.Dir, m.Size) }
	if check() != nil {
		n.snaps.dropFallback()
	}
	err := check()
	n.offered.Store(&offeredSnapshot{m.LastLogIndex, m.Size, err != nil})
	if err == nil {
		return nil
	}
	const msg = "this coordinator cannot catch up until its disk has more free space; minikv status names the remedies"
	if ok, _ := n.logFilter.allow(msg, nil); ok {
		n.opts.Log.Error(msg, zap.String("cause", errs.Plain(err)))
	}
	return err
}

// discardUnrestored removes a leader's snapshot that was stored, but could not be restored. It was
// never acknowledged, and the leader sends another one.
func (n *Node) discardUnrestored() {
	s := n.state
	s.mu.RLock()
	defer s.mu.RUnlock()
	ids, err := n.snaps.ids()
	if err != nil || len(ids) == 0 || !s.isCurrent() {
		return
	}
	newest, err := n.snaps.readMeta(ids[0])
	if err != nil {
		return
	}
	if at, err := covered(s.db); err == nil && at < newest.Index {
		n.snaps.discard(newest.ID)
	}
}

// dropFallback removes the snapshots before the newest one, if that is intact.
func (s *snapshotStore) dropFallback() {
	ids, err := s.ids()
	if err != nil || len(ids) < 2 {
		return
	}
	if _, err := s.verifiedMeta(ids[0]); err != nil {
		return
	}
	for _, id := range ids[1:] {
		s.discard(id)
	}
}

// SnapshotSizes returns the size of the snapshot that this node would send as the leader, and that
// of a snapshot which it needs but has no room for. Each is 0 if there is none.
func (n *Node) SnapshotSizes() (own, refused int64) {
	if r := n.offered.Load(); r != nil && r.refused && n.Applied() < r.index {
		refused = r.size
	}
	if all, _ := n.snaps.List(); len(all) > 0 { // the scrub reports unreadable snapshots
		own = all[0].Size
	}
	return own, refused
}

// AwaitsSnapshot reports whether a leader's snapshot, which is arriving or was refused, has yet to
// replace this node's database.
func (n *Node) AwaitsSnapshot() bool {
	offered := n.offered.Load()
	return offered != nil && n.Applied() < offered.index
}
