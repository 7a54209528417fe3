package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// eraseWaitMax bounds each wait of Erase and AwaitApplied for the leader or for other goroutines.
const eraseWaitMax = 30 * time.Second

// AwaitApplied waits until this node has applied the entry at index. It returns errs.Timeout if the
// node has not caught up after eraseWaitMax.
func (n *Node) AwaitApplied(ctx context.Context, index uint64) error {
	return await(ctx, "it has not caught up with the leader", func() (bool, error) { return n.Applied() >= index, nil })
}

// Search calls f with the leader's state machine for reading. The state includes every write that
// was acknowledged before the call.
func (n *Node) Search(ctx context.Context, f func(*meta.Machine) error) error {
	if err := n.reads.confirm(ctx); err != nil {
		return err
	}
	n.state.mu.RLock()
	defer n.state.mu.RUnlock()
	if n.state.machine == nil {
		return errs.E("consensus.Search", errs.Unavailable, "closed")
	}
	return f(n.state.machine)
}

// StateBytes returns the size of the database's tables.
func (n *Node) StateBytes() uint64 {
	n.state.mu.RLock()
	defer n.state.mu.RUnlock()
	if n.state.db == nil {
		return 0
	}
	return n.state.db.Metrics().TableBytes
}

// Erase replaces every file that may hold a row that was deleted before the call. It copies the
// rows to a new database, because a compaction would leave keys in the MANIFEST and skip tables. A
// snapshot of that database then replaces the older snapshots and the log's segments. Each step
// leaves a directory that Open accepts.
//
// The leader must keep appending entries during the call, because only an append ends a segment.
func (n *Node) Erase(ctx context.Context) error {
	const op = "consensus.Erase"
	n.repairMu.Lock()
	defer n.repairMu.Unlock()
	if err := n.failure(); err != nil {
		return errs.Wrap(op, err)
	}
	segment, last, err := n.endSegment(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if err := n.renewState(ctx); err != nil {
		return errs.Wrap(op, err)
	}
	if err := n.renewSnapshots(ctx, last); err != nil {
		return errs.Wrap(op, err)
	}
	if err := n.dropSegments(ctx, segment, last); err != nil {
		return errs.Wrap(op, err)
	}
	if err := n.awaitBackup(ctx); err != nil {
		return errs.Wrap(op, err)
	}
	// Sync the directories, so that a power failure cannot bring the removed files back.
	for _, dir := range []string{stateDir, snapshotDir, logDir, "."} {
		if err := vfs.SyncDir(n.opts.FS, n.opts.FS.PathJoin(n.opts.Dir, dir)); err != nil {
			return errs.Wrap(op, err)
		}
	}
	return nil
}

// await polls until done reports true. After eraseWaitMax, it returns errs.Timeout with the message
// otherwise.
func await(ctx context.Context, otherwise string, done func() (bool, error)) error {
	for late := time.Now().Add(eraseWaitMax); ; {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if time.Now().After(late) {
			return errs.E("", errs.Timeout, "%s", otherwise)
		}
		if err := throttle.Sleep(ctx, watchEvery/4); err != nil {
			return err
		}
	}
}

// endSegment makes the log continue in a new segment, and waits until an entry of the new segment
// is applied. It returns the ID and the last index of the segment that has ended.
func (n *Node) endSegment(ctx context.Context) (segment, last uint64, err error) {
	tail := n.log.filer.sealSoon()
	err = await(ctx, "it gets no entries from the leader", func() (bool, error) {
		if sealed := n.log.filer.sealed.Load(); last == 0 && sealed != nil && sealed.segment >= tail {
			segment, last = sealed.segment, sealed.index
		}
		if last == 0 && n.log.filer.tail.Load() > tail { // the tail was truncated or the log emptied instead
			tail = n.log.filer.sealSoon()
		}
		return last > 0 && n.Applied() > last, nil
	})
	return segment, last, err
}

// renewState replaces the database by a copy of its rows.
func (n *Node) renewState(ctx context.Context) error {
	n.log.pinned.Store(true)
	err := n.rebuildState(ctx, func(dir string) error { return n.state.rewrite(ctx, dir) })
	n.log.pinned.Store(false)
	if err != nil {
		return err
	}
	n.state.mu.RLock()
	defer n.state.mu.RUnlock()
	return n.state.removeOthers() // rebuildState ignores a failure to remove the old database
}

// renewSnapshots takes a snapshot whose index is above beyond, and removes all earlier snapshots,
// including quarantined ones.
func (n *Node) renewSnapshots(ctx context.Context, beyond uint64) error {
	s := n.snaps
	old, err := vfs.ListOwn(s.fs, s.dir)
	if err != nil {
		return err
	}
	idOf := func(name string) string { return strings.TrimSuffix(strings.TrimSuffix(name, tmpSuffix), badSuffix) }
	isOld := func(name string) bool {
		return slices.ContainsFunc(old, func(o string) bool { return idOf(o) == idOf(name) })
	}
	if err := n.replaceSnapshot(ctx); err != nil {
		return err
	}
	ids, err := s.ids()
	if err != nil {
		return err
	}
	if len(ids) == 0 || isOld(ids[0]) {
		return errs.E("", errs.Conflict, "no new snapshot could be taken")
	}
	m, r, err := s.Open(ids[0]) // Open verifies the snapshot
	if err != nil {
		return err
	}
	if err := r.Close(); err != nil || m.Index <= beyond {
		return errors.Join(err, errs.E("", errs.Conflict, "the new snapshot ends at entry %d, before entry %d", m.Index, beyond+1))
	}
	return await(ctx, "an older snapshot is still in use, or cannot be removed", func() (bool, error) {
		names, err := vfs.ListOwn(s.fs, s.dir)
		names = slices.DeleteFunc(names, func(name string) bool { return !isOld(name) })
		for _, name := range names {
			switch {
			case name == idOf(name):
				s.discard(name)
			// A quarantined snapshot that is newer than the new snapshot may have entries that the store
			// lacks.
			case strings.HasSuffix(name, badSuffix) && idOf(name) > m.ID:
				return false, errs.E("", errs.Conflict, "%s is newer than the metadata: remove it if the store lacks nothing", s.fs.PathJoin(s.dir, name))
			default:
				err = errors.Join(err, s.fs.RemoveAll(s.fs.PathJoin(s.dir, name)))
			}
		}
		return len(names) == 0, err
	})
}

// dropSegments removes the log entries up to last, which a snapshot covers, and waits until the
// files of all segments up to the given ID are gone. A follower that still needs those entries
// receives the snapshot.
func (n *Node) dropSegments(ctx context.Context, segment, last uint64) error {
	if err := n.log.dropCovered(last); err != nil {
		return err
	}
	// raft-wal removes a file when its last reader is done, and only logs a failure.
	return await(ctx, "an old segment of the Raft log cannot be removed", func() (bool, error) {
		names, err := n.opts.FS.List(n.log.filer.dir)
		return !slices.ContainsFunc(names, func(name string) bool {
			var base, id uint64
			_, err := fmt.Sscanf(name, "%d-%x.wal", &base, &id)
			return err == nil && id <= segment
		}), err
	})
}

// awaitBackup waits until no backup is running, because a backup's checkpoint may have hard links
// to the old tables. A backup to a repository can take hours, so it loses its checkpoint instead.
func (n *Node) awaitBackup(ctx context.Context) error {
	return await(ctx, "a backup is in progress", func() (bool, error) {
		if !n.backupMu.TryLock() {
			return false, nil
		}
		defer n.backupMu.Unlock()
		if p := n.pinned.Load(); p != nil {
			p.Release()
		}
		return true, n.removeBackup()
	})
}
