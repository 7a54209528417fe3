package consensus

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"path"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// discardDamage acts on the inspection of the directory, before anything in it is changed. It
// refuses a directory that may lack an acknowledged entry. Otherwise it discards the damaged parts,
// which can be rebuilt.
func (n *Node) discardDamage(in *inspection) error {
	fs, dir := n.opts.FS, n.opts.Dir
	if !in.Usable {
		return integrity.Refuse(dir, in.Findings(fs, dir))
	}
	if in.Damaged() {
		n.opts.Log.Warn("the metadata is damaged, and is rebuilt from its intact files without a loss",
			zap.String("damage", integrity.Describe(in.Findings(fs, dir))))
	}
	snaps := &snapshotStore{fs: fs, dir: in.path(snapshotDir)}
	for _, s := range in.snapshots {
		if !in.usable(s) {
			if err := snaps.quarantine(path.Base(s.name)); err != nil {
				return err
			}
		}
	}
	if kept := in.keptSegments(); len(kept) < len(in.segments) { // raft-wal deletes segment files that META does not list
		next := *in.meta
		next.Segments = next.Segments[len(in.segments)-len(kept):]
		if err := (&walMeta{fs: fs, name: in.path(logMetaFile), fatal: func(error) {}}).replaceLocked(next); err != nil {
			return err
		}
	}
	if !in.state.intact { // without CURRENT, openState creates an empty database
		if err := errors.Join(fs.RemoveAll(in.path(currentFile)), vfs.SyncDir(fs, in.path(stateDir))); err != nil {
			return err
		}
	}
	if in.Damaged() {
		n.suspectDamage() // a damaged snapshot may remain that only Repair can replace
	}
	if in.has(deepCheckName) {
		return fs.Remove(in.path(deepCheckName))
	}
	return nil
}

// requestDeepCheck makes the next start verify all tables. It is called when the process is about
// to end because of damage.
func (n *Node) requestDeepCheck() {
	_ = vfs.AtomicWriteFile(n.opts.FS, n.opts.FS.PathJoin(n.opts.Dir, deepCheckName), nil, 0o600) // if this fails, the scrub finds the damage
}

// Suspect returns a channel that receives a value when the node has found signs of damage that is
// not fatal. The caller should then inspect and repair the directory.
func (n *Node) Suspect() <-chan struct{} { return n.suspect }

func (n *Node) suspectDamage() {
	select {
	case n.suspect <- struct{}{}:
	default:
	}
}

// Fetch requests a backup from the leader (Node.Backup), and calls read with its tar stream.
type Fetch func(ctx context.Context, read func(tar io.Reader) error) error

// Repair replaces the damaged files of a running coordinator. It rewrites the small files from
// memory. It rebuilds the database from an intact snapshot and the log, or else from the leader's
// database, if fetch is not nil. A new snapshot then replaces damaged snapshots and segments. Only
// another inspection shows whether all damage is gone.
func (n *Node) Repair(ctx context.Context, fetch Fetch) error {
	const op = "consensus.Repair"
	n.repairMu.Lock()
	defer n.repairMu.Unlock()
	in, err := inspect(n.opts.FS, n.opts.Dir, integrity.Running)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if err := n.rewriteSmallFiles(in); err != nil {
		return errs.Wrap(op, err)
	}
	if in.damaged(currentFile) { // the first inspection could not find the database without CURRENT
		in, err = inspect(n.opts.FS, n.opts.Dir, integrity.Running)
		if err != nil {
			return errs.Wrap(op, err)
		}
	}
	if in.state.name != "" && in.damaged(in.state.name) {
		if err := n.replaceState(ctx, in, fetch); err != nil {
			return errs.Wrap(op, err)
		}
	}
	for range snapshotTries {
		needsSnapshot := in.damaged(snapshotDir) || len(in.keptSegments()) < len(in.segments)
		if !needsSnapshot {
			break
		}
		if err := n.supersedeDamage(ctx); err != nil {
			return errs.Wrap(op, err)
		}
		in, err = inspect(n.opts.FS, n.opts.Dir, integrity.Running)
		if err != nil {
			return errs.Wrap(op, err)
		}
	}
	return nil
}

// snapshotTries bounds the snapshots of one repair. The last segment of the log can be dropped only
// if no entry is appended while the snapshot is taken.
const snapshotTries = 3

// supersedeDamage takes a snapshot, and removes the damaged snapshots and segments that it covers.
func (n *Node) supersedeDamage(ctx context.Context) error {
	if err := n.replaceSnapshot(ctx); err != nil {
		return err
	}
	in, err := inspect(n.opts.FS, n.opts.Dir, integrity.Running)
	if err != nil {
		return err
	}
	if len(in.snapshots) == 0 || in.damaged(in.snapshots[0].name) || in.damaged(stateDir) {
		return errs.E("", errs.Corrupt, "no intact snapshot could be taken")
	}
	for _, s := range in.snapshots[1:] {
		if in.damaged(s.name) {
			n.snaps.discard(path.Base(s.name))
		}
	}
	if len(in.keptSegments()) < len(in.segments) {
		return n.log.dropCovered(in.snapshots[0].index)
	}
	return nil
}

// replaceSnapshot takes a snapshot, even if Raft refuses to because it has applied nothing since
// the start. A leader in that state may need a snapshot to catch up the follower that it needs for
// a majority. The new snapshot then has the same index as the newest existing one. As with any
// snapshot, its database may be ahead of that index.
func (n *Node) replaceSnapshot(ctx context.Context) error {
	if err := n.takeSnapshot(ctx); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return err
	}
	state := n.state.snapshot()
	ids, err := n.snaps.ids()
	if err != nil || len(ids) == 0 {
		return err
	}
	m, err := n.snaps.readMeta(ids[0])
	if err != nil {
		return err
	}
	if at, err := n.state.covered(); err != nil || at < m.Index { // the newest snapshot is about to be restored
		return err
	}
	sink, err := n.snaps.Create(m.Version, m.Index, m.Term, m.Configuration, m.ConfigurationIndex, nil)
	if err != nil {
		return err
	}
	if err := state.Persist(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

func (n *Node) rewriteSmallFiles(in *inspection) error {
	if !in.has(".") {
		return errs.E("", errs.Corrupt, "the coordinator's directory is missing")
	}
	var all []error
	if in.damaged(nodeName) {
		id, err := hex.DecodeString(string(n.id))
		all = append(all, err, writeSealed(in.fs, in.path(nodeName), nodeMagic, id))
	}
	if in.damaged(logMetaFile) {
		all = append(all, n.log.meta.rewrite())
	}
	if in.damaged(currentFile) {
		all = append(all, vfs.MkdirAll(in.fs, in.path(stateDir), 0o700))
		n.state.mu.RLock()
		all = append(all, n.state.writeCurrent(n.state.number))
		n.state.mu.RUnlock()
	}
	return errors.Join(all...)
}

// replaceState builds a new database from the first source that works.
func (n *Node) replaceState(ctx context.Context, in *inspection, fetch Fetch) error {
	var sources []func(dir string) error
	for _, s := range in.snapshots {
		if s.intact {
			sources = append(sources, func(dir string) error { return cloneStore(in.fs, in.path(path.Join(s.name, snapshotDB)), dir) })
		}
	}
	if !slices.ContainsFunc(in.Damage, func(d integrity.Damage) bool { return isTable(d.File) }) {
		sources = append(sources, func(dir string) error { return n.state.rewrite(ctx, dir) })
	}
	if first, _ := n.log.FirstIndex(); first == 1 {
		sources = append(sources, func(string) error { return space.CheckCopy(in.fs, in.dir, int64(n.StateBytes())) })
	}
	if fetch != nil && !n.alone() {
		sources = append(sources, func(dir string) error {
			if err := space.CheckCopy(in.fs, in.dir, int64(n.StateBytes())); err != nil {
				return err
			}
			if err := n.StepDown(); err != nil {
				return err
			}
			return fetch(ctx, func(tar io.Reader) error { return readTar(in.fs, dir, tar) })
		})
	}
	err := errs.E("", errs.Corrupt, "there is no intact snapshot or other coordinator to rebuild the database from")
	for _, fill := range sources {
		if err = n.rebuildState(ctx, fill); err == nil || ctx.Err() != nil {
			break
		}
	}
	return err
}

// catchUpMax bounds how long a follower waits to apply the entries that a database fetched from the
// leader already contains.
const catchUpMax = 30 * time.Second

// catchUpRounds is how many times a rebuilt database replays newly applied entries before
// rebuildState blocks writes for the final replay.
const catchUpRounds = 3

// rebuildState calls fill to create a database, applies the rest of the log to it, and makes it the
// live database. Reads and Apply are blocked only while the last entries are replayed.
func (n *Node) rebuildState(ctx context.Context, fill func(dir string) error) (err error) {
	live := n.state
	next := &state{fs: live.fs, dir: live.fs.PathJoin(live.dir, "rebuilt"+tmpSuffix), opts: temporary(live.opts)}
	defer live.fs.RemoveAll(next.dir) // on failure, the next start removes the directory
	live.mu.RLock()
	restores := live.restores
	live.mu.RUnlock()
	if err := live.fs.RemoveAll(next.dir); err != nil {
		return err
	}
	if err := live.fs.MkdirAll(next.dir, 0o700); err != nil {
		return err
	}
	if err := fill(next.path(1)); err != nil {
		return err
	}
	if _, err := live.fs.Stat(next.path(1)); err == nil {
		if err := verifyStore(live.fs, next.path(1)); err != nil {
			return err
		}
	}
	if next.db, next.machine, err = next.openNumber(1); err != nil {
		return err
	}
	defer next.close()
	// A database from the leader may be ahead of this node, which must reach it first.
	ahead, _, err := next.db.Applied()
	for late := time.Now().Add(catchUpMax); err == nil && n.Applied() < ahead; err = throttle.Sleep(ctx, watchEvery) {
		if time.Now().After(late) {
			return errs.E("", errs.Timeout, "this coordinator has not caught up with the leader")
		}
	}
	if err != nil {
		return err
	}
	catchUp := func() error {
		if err := next.replay(n.Applied(), n.log.readEntry, nil); err != nil {
			return err
		}
		return next.db.Flush()
	}
	for range catchUpRounds {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := catchUp(); err != nil {
			return err
		}
	}
	live.mu.Lock()
	defer live.mu.Unlock()
	noted := n.newestSnapshot()
	if live.db == nil || live.restores != restores || !n.log.hasNoCommands(n.Applied()+1, noted) {
		return errs.E("", errs.Conflict, "the database was replaced or closed meanwhile")
	}
	if err := catchUp(); err != nil {
		return err
	}
	// Without noteSnapshot, the next start would treat the database as older than the newest snapshot
	// (C4).
	if err := noteSnapshot(next.db, noted); err != nil {
		return err
	}
	if err := errors.Join(next.db.Flush(), next.close()); err != nil {
		return err
	}
	return live.replace(func(dir string) error { return live.fs.Rename(next.path(1), dir) })
}

// rewrite copies all rows to a new database in dir. Unlike a checkpoint, it reads neither the
// MANIFEST nor the options.
func (s *state) rewrite(ctx context.Context, dir string) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.db == nil {
		return errs.E("", errs.Unavailable, "closed")
	}
	if err := space.CheckCopy(s.fs, s.dir, int64(s.db.Metrics().TableBytes)); err != nil {
		return err
	}
	to, err := kv.Open(markerFS{s.fs}, dir, temporary(s.opts))
	if err != nil {
		return err
	}
	return errors.Join(s.db.CopyTo(ctx, to), to.Flush(), to.Close())
}

// readEntry is like GetLog, but for a log that may be damaged, so no error is fatal.
func (s *logStore) readEntry(index uint64, l *raft.Log) error {
	if s.cache.get(index, l) {
		return nil
	}
	if first, err := s.wal.FirstIndex(); err != nil || first == 0 || index < first {
		return errors.Join(err, raft.ErrLogNotFound)
	}
	return s.wal.GetLog(index, l)
}

// dropCovered removes all entries up to the index covered, which a snapshot must cover. Unlike
// Raft, it keeps no trailing entries. A segment's file is deleted with its last entry.
func (s *logStore) dropCovered(covered uint64) error {
	first, err := s.wal.FirstIndex()
	if err != nil || first == 0 || first > covered {
		return err
	}
	if err := s.cutHistory(covered); err != nil {
		return err
	}
	return s.removeEntries(first, covered)
}

// hasNoCommands reports whether the entries from first to last are all in the log and none of them
// is a command. For the entries between the applied index and the newest snapshot, it is false
// while a leader's snapshot is stored but not yet restored.
func (s *logStore) hasNoCommands(first, last uint64) bool {
	var l raft.Log
	for i := first; i <= last; i++ {
		if s.readEntry(i, &l) != nil || l.Type == raft.LogCommand {
			return false
		}
	}
	return true
}
