package consensus

import (
	"context"
	"math"
	"time"

	"go.uber.org/zap"

	"minikv/internal/storage/space"
)

// Raft reads the entries after the newest snapshot twice at a start, so a clean stop takes a
// snapshot if they are many. That snapshot shares its tables with the live database. The log
// therefore stays back to the previous snapshot, from which damage in them can be repaired.

const (
	stopSnapshotWait = 1500 * time.Millisecond
	// stopSnapshotBytes is the size of the entries that take a start longer than a snapshot takes.
	stopSnapshotBytes = 4 << 20
)

// snapshotAtStop takes a snapshot if that is worthwhile. If it has, it returns the index of the
// previous snapshot, and otherwise 0.
func (n *Node) snapshotAtStop() (previous uint64) {
	bytes := n.log.bytesSinceSnapshot()
	if n.failure() != nil || bytes < stopSnapshotBytes {
		return 0
	}
	if space.CheckCopy(n.opts.FS, n.opts.Dir, int64(bytes)) != nil {
		return 0
	}
	previous = n.newestSnapshot()
	if n.keepTrailing(math.MaxUint64) != nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), stopSnapshotWait)
	defer cancel()
	if err := n.takeSnapshot(ctx); err != nil { // the next start only takes longer
		n.opts.Log.Debug("no snapshot was taken at shutdown", zap.Error(err))
		return 0
	}
	return previous
}

// compactAtStop removes the entries up to the result of snapshotAtStop. Raft must have stopped.
func (n *Node) compactAtStop(previous uint64) {
	if n.log.pinned.Load() || !n.log.hasEntryAfter(previous) {
		return
	}
	if err := n.log.dropCovered(previous); err != nil {
		n.opts.Log.Warn("cannot shorten the Raft log at shutdown", zap.Error(err))
	}
}
