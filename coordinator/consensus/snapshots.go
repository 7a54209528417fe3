package consensus

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// A snapshot is a directory:
//
//	<index, 20 digits>-<term, 20 digits>-<creation time, ms>/
//	    META   sealed JSON, see snapshotDoc
//	    db/    a complete database, whose tables are hard links to those of the live database
//
// It is created as "<id>.tmp" and renamed when all its files are durable. META.Size is the length
// of the tar stream of db/.
const (
	snapshotMagic   = "mkvsnap\x01"
	snapshotMeta    = "META"
	snapshotDB      = "db"
	tmpSuffix       = ".tmp"
	badSuffix       = ".bad"
	snapshotsRetain = 2
)

// snapshotStore implements raft.SnapshotStore with one directory for each snapshot.
type snapshotStore struct {
	fs  vfs.FS
	dir string
	now func() time.Time
	// mayCreate, if not nil, is called by Create, and can refuse the new snapshot by returning an
	// error.
	mayCreate func() error
	// onDamage, if not nil, is called when a snapshot has failed its verification.
	onDamage func()

	mu sync.Mutex // guards open and the removal of snapshots
	// the number of readers of each snapshot, by ID
	open map[string]int
}

var _ raft.SnapshotStore = (*snapshotStore)(nil)

// openSnapshots opens the snapshot directory, and removes incomplete snapshots that a crash left
// behind.
func openSnapshots(fs vfs.FS, dir string) (*snapshotStore, error) {
	const op = "consensus.openSnapshots"
	if err := vfs.MkdirAll(fs, dir, 0o700); err != nil {
		return nil, errs.Wrap(op, err)
	}
	names, err := fs.List(dir)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, tmpSuffix) {
			if err := fs.RemoveAll(fs.PathJoin(dir, name)); err != nil {
				return nil, errs.Wrap(op, err)
			}
		}
	}
	return &snapshotStore{fs: fs, dir: dir, now: time.Now, open: map[string]int{}}, nil
}

// Create begins a snapshot. Either the FSM fills the sink with a checkpoint, or Raft writes a
// leader's tar stream to it.
func (s *snapshotStore) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64,
	_ raft.Transport) (raft.SnapshotSink, error) {
	const op = "consensus.snapshotStore.Create"
	if version != 1 {
		return nil, errs.E(op, errs.Unsupported, "snapshot version %d", version)
	}
	if s.mayCreate != nil {
		if err := s.mayCreate(); err != nil {
			return nil, errs.Wrap(op, err)
		}
	}
	id, err := s.newID(index, term)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	k := &sink{s: s, tmp: s.fs.PathJoin(s.dir, id+tmpSuffix), meta: raft.SnapshotMeta{
		Version: version, ID: id, Index: index, Term: term, Configuration: c, ConfigurationIndex: cIndex,
	}}
	if err := s.fs.RemoveAll(k.tmp); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if err := s.fs.MkdirAll(k.tmp, 0o700); err != nil {
		return nil, errs.Wrap(op, err)
	}
	return k, nil
}

// newID returns the ID for a new snapshot. It sorts after the IDs of earlier snapshots with the
// same index and term, even if the clock has gone back.
func (s *snapshotStore) newID(index, term uint64) (string, error) {
	ids, err := s.ids()
	prefix, made := fmt.Sprintf("%020d-%020d-", index, term), s.now().UnixMilli()
	for _, id := range ids {
		if text, same := strings.CutPrefix(id, prefix); same {
			earlier, _ := strconv.ParseInt(text, 10, 64) // 0 if the name is malformed
			made = max(made, earlier+1)
		}
	}
	return fmt.Sprint(prefix, made), err
}

// List returns the snapshots, newest first. Their IDs sort by index, term and creation time.
func (s *snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	ids, err := s.ids()
	if err != nil {
		return nil, err
	}
	metas := make([]*raft.SnapshotMeta, 0, len(ids))
	for _, id := range ids {
		m, err := s.readMeta(id)
		if err != nil {
			return nil, errs.Wrap("consensus.snapshotStore.List", err)
		}
		metas = append(metas, m)
	}
	return metas, nil
}

// ids returns the IDs of the complete snapshots that are not quarantined, newest first.
func (s *snapshotStore) ids() ([]string, error) {
	names, err := vfs.ListOwn(s.fs, s.dir)
	if err != nil {
		return nil, errs.Wrap("consensus.snapshotStore", err)
	}
	names = slices.DeleteFunc(names, func(n string) bool {
		return strings.HasSuffix(n, tmpSuffix) || strings.HasSuffix(n, badSuffix)
	})
	slices.Sort(names)
	slices.Reverse(names)
	return names, nil
}

// newest returns the last entry that the newest snapshot covers. It returns zeros if there is no
// snapshot or the directory cannot be read.
func (s *snapshotStore) newest() (index, term uint64) {
	index, term, err := s.covered()
	if err != nil {
		return 0, 0
	}
	return index, term
}

// covered is like newest, but returns an error if the directory cannot be listed or the snapshot's
// name cannot be parsed.
func (s *snapshotStore) covered() (index, term uint64, err error) {
	ids, err := s.ids()
	if err != nil || len(ids) == 0 {
		return 0, 0, err
	}
	_, err = fmt.Sscanf(ids[0], "%d-%d-", &index, &term)
	return index, term, err
}

func (s *snapshotStore) readMeta(id string) (*raft.SnapshotMeta, error) { return s.readMetaIn(id, id) }

func (s *snapshotStore) readMetaIn(folder, id string) (*raft.SnapshotMeta, error) {
	name := s.fs.PathJoin(s.dir, folder, snapshotMeta)
	b, err := readSealed(s.fs, name, snapshotMagic)
	if err != nil {
		return nil, err
	}
	m, err := decodeSnapshotMeta(name, b)
	if err != nil {
		return nil, err
	}
	if m.ID != id {
		return nil, errs.E("consensus.readMeta", errs.Corrupt, "snapshot %s says that it is %s", id, m.ID)
	}
	return m, nil
}

// setMembers replaces the Raft configuration in a snapshot's META file.
func (s *snapshotStore) setMembers(id string, servers ...raft.Server) error {
	m, err := s.readMeta(id)
	if err != nil {
		return err
	}
	m.Configuration = raft.Configuration{Servers: servers}
	b, err := encodeSnapshotMeta(m)
	if err != nil {
		return err
	}
	return writeSealed(s.fs, s.fs.PathJoin(s.dir, id, snapshotMeta), snapshotMagic, b)
}

// Open verifies a snapshot, so that damage does not spread, and returns it as a tar stream. The
// snapshot is not removed until the reader is closed.
func (s *snapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	const op = "consensus.snapshotStore.Open"
	s.mu.Lock()
	s.open[id]++
	s.mu.Unlock()
	m, err := s.verifiedMeta(id)
	if errs.Is(err, errs.Corrupt) && s.onDamage != nil {
		s.onDamage()
	}
	if err != nil {
		s.release(id)
		return nil, nil, errs.Wrap(op, err)
	}
	r, err := tarDir(s.fs, s.database(id), false)
	if err != nil {
		s.release(id)
		return nil, nil, errs.Wrap(op, err)
	}
	return m, &snapshotReader{ReadCloser: r, id: id, release: sync.OnceFunc(func() { s.release(id) })}, nil
}

// database returns the directory with the database of a snapshot.
func (s *snapshotStore) database(id string) string { return s.fs.PathJoin(s.dir, id, snapshotDB) }

// verifiedMeta reads the META of a snapshot, and verifies its database.
func (s *snapshotStore) verifiedMeta(id string) (*raft.SnapshotMeta, error) {
	m, err := s.readMeta(id)
	if err != nil {
		return nil, err
	}
	return m, verifyStore(s.fs, s.database(id))
}

func (s *snapshotStore) release(id string) {
	s.mu.Lock()
	if s.open[id]--; s.open[id] == 0 {
		delete(s.open, id)
	}
	s.mu.Unlock()
	s.keepNewest(snapshotsRetain)
}

type snapshotReader struct {
	io.ReadCloser
	id      string
	release func()
}

func (r *snapshotReader) Close() error {
	err := r.ReadCloser.Close()
	r.release()
	return err
}

// keepNewest removes all but the newest count snapshots, except those that are being read. After a
// failure, the next call tries again.
func (s *snapshotStore) keepNewest(count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids, err := s.ids()
	if err != nil || len(ids) <= count {
		return
	}
	for _, id := range ids[count:] {
		if s.open[id] == 0 {
			s.remove(id)
		}
	}
}

// discard removes a snapshot, unless it is being read.
func (s *snapshotStore) discard(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[id] == 0 {
		s.remove(id)
	}
}

// remove deletes a snapshot. It renames the directory first, so that a crash never leaves a partial
// snapshot under a valid name.
func (s *snapshotStore) remove(id string) {
	from, tmp := s.fs.PathJoin(s.dir, id), s.fs.PathJoin(s.dir, id+tmpSuffix)
	if s.fs.Rename(from, tmp) == nil && vfs.SyncDir(s.fs, s.dir) == nil {
		s.fs.RemoveAll(tmp)
	}
}

// sink is a raft.SnapshotSink: a snapshot that is being created.
type sink struct {
	s    *snapshotStore
	tmp  string
	meta raft.SnapshotMeta
	in   *untar // set if the snapshot arrives as a tar stream
	done bool
}

var _ raft.SnapshotSink = (*sink)(nil)

// ID returns the name that the snapshot has once it is complete.
func (k *sink) ID() string { return k.meta.ID }

// checkpoint calls f to create the snapshot's database in dir, which does not exist yet.
func (k *sink) checkpoint(f func(dir string) error) error {
	return f(k.s.fs.PathJoin(k.tmp, snapshotDB))
}

// Write extracts the next part of the snapshot's tar stream.
func (k *sink) Write(p []byte) (int, error) {
	if k.in == nil {
		k.in = newUntar(k.s.fs, k.s.fs.PathJoin(k.tmp, snapshotDB))
	}
	return k.in.Write(p)
}

// Close makes the snapshot durable and then visible.
func (k *sink) Close() error {
	if k.done {
		return nil
	}
	if err := k.finish(); err != nil {
		k.Cancel()
		return errs.Wrap("consensus.sink.Close", err)
	}
	k.done = true
	k.s.keepNewest(snapshotsRetain)
	return nil
}

func (k *sink) finish() error {
	fs := k.s.fs
	if k.in != nil {
		if err := k.in.Close(); err != nil {
			return err
		}
		k.in = nil
		// Leaders that run an older release send a snapshot without verifying it.
		if err := verifyStore(fs, fs.PathJoin(k.tmp, snapshotDB)); err != nil {
			return err
		}
	}
	size, err := tarSize(fs, fs.PathJoin(k.tmp, snapshotDB))
	if err != nil {
		return err
	}
	k.meta.Size = size
	b, err := encodeSnapshotMeta(&k.meta)
	if err != nil {
		return err
	}
	if err := writeSealed(fs, fs.PathJoin(k.tmp, snapshotMeta), snapshotMagic, b); err != nil {
		return err
	}
	if err := fs.Rename(k.tmp, fs.PathJoin(k.s.dir, k.meta.ID)); err != nil {
		return err
	}
	return vfs.SyncDir(fs, k.s.dir)
}

// Cancel discards the incomplete snapshot.
func (k *sink) Cancel() error {
	if k.done {
		return nil
	}
	k.done = true
	if k.in != nil {
		k.in.Abort()
	}
	return k.s.fs.RemoveAll(k.tmp)
}
