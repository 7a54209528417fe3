package consensus

import (
	"cmp"
	"context"
	"io"
	"strings"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// backupDir holds the checkpoint of the state while a backup or an export streams it. The directory
// is removed afterwards.
const backupDir = "backup" + tmpSuffix

// A directory that Restore created contains the sealed file RESTORED until Node.rehome has recorded
// the transport's address for the group's only member.
const (
	restoredMagic = "mkvrest\x01"
	restoredName  = "RESTORED"
)

// Checkpointed describes the contents of a checkpoint of the metadata.
type Checkpointed struct {
	Index, Term uint64
	Layout      *metapb.Layout
	Stats       *metapb.StatsAnswer
	Outer       meta.Outer
	Loss        *Loss // set only by Export
	// Size is the length of the tar stream, or 0 if reading it frees the space that its copy needs.
	Size int64
}

// Backup calls f with a tar stream of a checkpoint that contains every write acknowledged before
// the call. Writes continue during the backup. It returns errs.NotLeader or errs.Unavailable unless
// a majority confirms that this node is the leader, and errs.Conflict if another backup is in
// progress.
func (n *Node) Backup(ctx context.Context, f func(at Checkpointed, tar io.Reader) error) error {
	const op = "consensus.Backup"
	if !n.backupMu.TryLock() {
		return errs.E(op, errs.Conflict, "another backup is in progress; wait for it to finish")
	}
	defer n.backupMu.Unlock()
	if err := n.reads.confirm(ctx); err != nil {
		return errs.Wrap(op, err)
	}
	fs := n.opts.FS
	dir := fs.PathJoin(n.opts.Dir, backupDir)
	if err := fs.RemoveAll(dir); err != nil {
		return errs.Wrap(op, err)
	}
	defer fs.RemoveAll(dir) // on failure, the next backup or start removes the directory
	if err := n.state.checkpoint(dir); err != nil {
		return errs.Wrap(op, err)
	}
	if err := verifyStore(fs, dir); err != nil {
		n.suspectDamage()
		return errs.Wrap(op, err)
	}
	return StreamDatabase(fs, dir, n.opts.KV, f)
}

// StreamDatabase calls f with a tar stream of the database in dir, which must not be in use.
func StreamDatabase(fs vfs.FS, dir string, o kv.Options, f func(at Checkpointed, tar io.Reader) error) error {
	return streamDatabase(fs, dir, o, false, f)
}

// MoveDatabase is like StreamDatabase, but removes each file once it is in the stream.
func MoveDatabase(fs vfs.FS, dir string, o kv.Options, f func(at Checkpointed, tar io.Reader) error) error {
	return streamDatabase(fs, dir, o, true, f)
}

func streamDatabase(fs vfs.FS, dir string, o kv.Options, consume bool, f func(at Checkpointed, tar io.Reader) error) error {
	const op = "consensus.Backup"
	at, err := describe(fs, dir, o, nil)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if !consume {
		if at.Size, err = tarSize(fs, dir); err != nil {
			return errs.Wrap(op, err)
		}
	}
	tar, err := tarDir(fs, dir, consume)
	if err != nil {
		return errs.Wrap(op, err)
	}
	defer tar.Close()
	return f(at, tar)
}

// checkpoint writes a copy of the current state to dir.
func (s *state) checkpoint(dir string) error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.db == nil {
		return errs.E("consensus.checkpoint", errs.Unavailable, "closed")
	}
	return s.reportDamage(s.db.Checkpoint(dir))
}

// describe opens the database in dir, which must not be in use, and returns a summary of its
// contents. If change is not nil, it is first called to modify the database.
func describe(fs vfs.FS, dir string, o kv.Options, change func(*kv.DB) error) (at Checkpointed, err error) {
	db, err := kv.Open(markerFS{fs}, dir, temporary(o))
	if err != nil {
		return at, err
	}
	defer func() {
		err = cmp.Or(err, db.Close())
	}()
	if change != nil {
		if err := change(db); err != nil {
			return at, err
		}
		if err := db.Flush(); err != nil {
			return at, err
		}
	}
	if at.Index, at.Term, err = db.Applied(); err != nil {
		return at, err
	}
	if at.Outer, err = meta.OuterOf(db); err != nil {
		return at, err
	}
	m, err := meta.New(db)
	if err != nil {
		return at, err
	}
	a, err := m.Read(&metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	if err != nil {
		return at, err
	}
	at.Layout = a.GetLayout()
	a, err = m.Read(&metapb.Query{Q: &metapb.Query_Stats{Stats: &metapb.StatsQuery{}}})
	at.Stats = a.GetStats()
	return at, err
}

// Restore creates a coordinator's directory from the tar stream of a backup. dir must not exist.
// The coordinator is the only member of a new Raft group, and starts at the backup's index. change,
// if not nil, may modify the restored rows. The directory appears completely or not at all.
func Restore(fs vfs.FS, dir string, tar io.Reader, o kv.Options, change func(*kv.DB) error) (at Checkpointed, err error) {
	const op = "consensus.Restore"
	if _, err := fs.Stat(dir); !vfs.IsNotExist(err) {
		return at, errs.E(op, errs.Conflict, "%s already exists: move it away before you restore a backup", dir)
	}
	tmp := dir + tmpSuffix
	if err := fs.RemoveAll(tmp); err != nil {
		return at, errs.Wrap(op, err)
	}
	if at, err = restoreInto(fs, tmp, tar, o, change); err != nil {
		fs.RemoveAll(tmp)
		return at, errs.Wrap(op, err)
	}
	if err := fs.Rename(tmp, dir); err != nil {
		_ = fs.RemoveAll(tmp) // on failure, the next attempt removes it
		return at, errs.Wrap(op, err)
	}
	return at, errs.Wrap(op, vfs.SyncDir(fs, fs.PathDir(dir)))
}

func restoreInto(fs vfs.FS, dir string, tar io.Reader, o kv.Options, change func(*kv.DB) error) (at Checkpointed, err error) {
	id, err := openIncarnation(fs, dir)
	if err != nil {
		return at, err
	}
	in := fs.PathJoin(dir, backupDir)
	if err := readTar(fs, in, tar); err != nil {
		return at, err
	}
	at, err = describe(fs, in, o, func(db *kv.DB) error {
		if change != nil {
			if err := change(db); err != nil {
				return err
			}
		}
		return forgetSnapshot(db)
	})
	if err != nil {
		return at, err
	}
	if at.Index == 0 {
		return at, errs.E("consensus.Restore", errs.Corrupt, "the backup is empty")
	}
	snaps, err := openSnapshots(fs, fs.PathJoin(dir, snapshotDir))
	if err != nil {
		return at, err
	}
	if err := restoredSnapshot(snaps, in, o, at, raft.Server{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)}); err != nil {
		return at, err
	}
	if err := fs.RemoveAll(in); err != nil {
		return at, err
	}
	if err := restoredTerm(fs, fs.PathJoin(dir, logDir), at.Term); err != nil {
		return at, err
	}
	return at, writeSealed(fs, fs.PathJoin(dir, restoredName), restoredMagic, nil)
}

// forgetSnapshot clears the row that records which snapshot the database covers, because that
// snapshot belongs to the group in which the backup was made. Its index may be above the applied
// index, where the new group's log begins. The new group's first entries would then be skipped as
// already applied.
func forgetSnapshot(db *kv.DB) error {
	b := db.NewBatch()
	if err := b.SetLocal(snapshotRow, nil); err != nil {
		b.Close()
		return err
	}
	return b.Commit()
}

// restoredSnapshot turns the database in dir into the first snapshot of a group whose only member
// is self.
func restoredSnapshot(snaps *snapshotStore, dir string, o kv.Options, at Checkpointed, self raft.Server) error {
	db, err := kv.Open(markerFS{snaps.fs}, dir, temporary(o))
	if err != nil {
		return err
	}
	sk, err := snaps.Create(1, at.Index, at.Term, raft.Configuration{Servers: []raft.Server{self}}, at.Index, nil)
	if err == nil {
		k := sk.(*sink)
		if err = k.checkpoint(db.Checkpoint); err == nil {
			err = k.Close()
		} else {
			k.Cancel()
		}
	}
	err = cmp.Or(err, db.Close())
	return err
}

// restoredTerm creates an empty log with the given current term, so that no later entry has a lower
// term than the backup.
func restoredTerm(fs vfs.FS, dir string, term uint64) error {
	var failed error
	log, err := openLog(logOptions{
		fs: fs, dir: dir, logger: newRaftLogger(zap.NewNop(), true), fatal: func(err error) { failed = err },
		cacheBytes: logCacheBytesMax, hangMax: appendHangMax,
	})
	if err != nil {
		return err
	}
	err = log.SetUint64(keyCurrentTerm, term)
	err = cmp.Or(err, log.Close())
	if err == nil {
		err = failed
	}
	return err
}

// rehome records addr as the address of the only member of a restored group. It does nothing unless
// the file RESTORED exists. That file is removed last, so the next start repeats an interrupted
// call.
func (n *Node) rehome(addr raft.ServerAddress) error {
	const op = "consensus.rehome"
	name := n.opts.FS.PathJoin(n.opts.Dir, restoredName)
	if _, err := n.opts.FS.Stat(name); vfs.IsNotExist(err) { // only the existence of the file matters
		return nil
	} else if err != nil {
		return errs.Wrap(op, err)
	}
	last, err := n.log.LastIndex()
	if err != nil {
		return errs.Wrap(op, err)
	}
	ids, err := n.snaps.ids()
	if err != nil {
		return errs.Wrap(op, err)
	}
	// If the log has entries or there are more snapshots, Raft has already run, and RESTORED is left
	// over from a crash.
	if last == 0 && len(ids) == 1 {
		server := raft.Server{Suffrage: raft.Voter, ID: n.id, Address: addr}
		if err := n.snaps.setMembers(ids[0], server); err != nil {
			return errs.Wrap(op, err)
		}
	}
	if err := n.opts.FS.Remove(name); err != nil {
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, vfs.SyncDir(n.opts.FS, n.opts.Dir))
}

// removeBackup removes the databases that interrupted backups and loads have left behind.
func (n *Node) removeBackup() error {
	names, err := n.opts.FS.List(n.opts.Dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, backupDir) {
			// One failure is no reason to leave the other databases behind.
			removeErr := n.opts.FS.RemoveAll(n.opts.FS.PathJoin(n.opts.Dir, name))
			err = cmp.Or(err, removeErr)
		}
	}
	return err
}
