// Package inspect reads the metadata of a stopped node or of a metadata backup, for the command
// minikv metadata. It writes only to a temporary directory. Begin reading at Open, which returns a
// Source; Diff compares two of them.
package inspect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"minikv/coordinator/backupfile"
	"minikv/coordinator/consensus"
	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/node/disks"
	"minikv/internal/node/tempdir"
	"minikv/internal/vfs"
)

// Source is the metadata of a stopped node or of a backup.
type Source struct {
	Path        string         // the coordinator's directory, or the backup
	Index, Term uint64         // the last entry that the rows include; set by Load
	Loss        consensus.Loss // what could not be read so far
	Rebuilt     bool           // the rows do not come from the node's database; set by Load

	node    *consensus.Offline // nil for a backup
	lock    io.Closer          // nil outside a data directory
	scratch *tempdir.Dir
	db      *kv.DB
}

// Open opens a data directory, a coordinator's directory or a backup file. It refuses a running
// node, and keeps a stopped one from starting until Close.
func Open(path string) (*Source, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return &Source{Path: path}, nil
	}
	dir, err := coordinatorDir(path)
	if err != nil {
		return nil, err
	}
	s := &Source{Path: dir}
	if err := s.lockDataDirectory(); err != nil {
		return nil, err
	}
	if s.node, s.Loss, err = consensus.OpenOffline(symlinkFS{vfs.OS()}, dir); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// coordinatorDir returns the absolute path of the coordinator's directory that path stands for.
func coordinatorDir(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	inside := filepath.Join(disks.CurrentDisk(vfs.OS(), path), disks.MetadataDir)
	if _, err := os.Stat(inside); !vfs.IsNotExist(err) {
		return inside, err
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(path), vfs.LockName)); err == nil {
		return path, nil
	}
	return filepath.EvalSymlinks(path) // a link may lead into a data directory
}

func (s *Source) lockDataDirectory() (err error) {
	data, name := filepath.Split(s.Path)
	if name != disks.MetadataDir { // no node uses a directory that was moved aside
		return nil
	}
	s.lock, err = lockToRead(filepath.Join(data, vfs.LockName))
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("%s is in use: stop the node, or read a file from minikv backup instead", s.Path)
	}
	if vfs.IsNotExist(err) {
		return nil
	}
	return err
}

// symlinkFS makes symbolic links instead of hard links. The copy of a database can then share its
// tables from another file system, and leaves their inodes unchanged.
type symlinkFS struct{ vfs.FS }

func (symlinkFS) Link(target, name string) error { return os.Symlink(target, name) }

func (fs symlinkFS) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	return vfs.OpenFile(fs.FS, name, flag, perm)
}

// Load builds the rows in a temporary directory. Those of a node include every entry of its log.
// It must be called once before Rows, Align or Diff.
func (s *Source) Load(ctx context.Context) (err error) {
	defer func() { err = tempdir.Explain(err) }()
	if s.scratch, err = tempdir.New(os.TempDir(), tempdir.Metadata); err != nil {
		return err
	}
	if err := os.Mkdir(s.scratch.Content(), 0o700); err != nil {
		return err
	}
	if s.node != nil {
		s.Rebuilt = s.node.Rebuilds()
		s.db, err = s.node.CopyState(s.scratch.Content(), &s.Loss)
	} else {
		s.db, err = s.unpackBackup()
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", s.Path, err)
	}
	if s.Index, s.Term, err = s.db.Applied(); err != nil {
		return err
	}
	return ctx.Err()
}

func (s *Source) unpackBackup() (*kv.DB, error) {
	f, err := os.Open(s.Path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := backupfile.NewReader(f)
	if err != nil {
		return nil, err
	}
	if r.Header.Level > meta.Level || r.Header.Store > kv.Format {
		return nil, fmt.Errorf("the backup was created by minikv %q: use at least that version", r.Header.Version)
	}
	return consensus.UnpackDatabase(vfs.OS(), s.scratch.Content(), r)
}

func (s *Source) hasLoss() bool {
	return s.Loss.Entries > 0 || s.Loss.RowRanges > 0 || s.Loss.EndUnknown
}

// CheckComplete returns an error if damage has kept rows or entries from being read.
func (s *Source) CheckComplete() error {
	if s.hasLoss() {
		return fmt.Errorf("the output is incomplete, and may be wrong, because parts of %s cannot be read", s.Path)
	}
	if s.Rebuilt {
		return fmt.Errorf("the database in %s is missing, damaged or outdated, so its rows were rebuilt from a snapshot or the log", s.Path)
	}
	return nil
}

// Close removes the temporary directory and releases the node.
func (s *Source) Close() error {
	var failures []error
	if s.db != nil {
		failures = append(failures, s.db.Close())
	}
	if s.scratch != nil {
		failures = append(failures, s.scratch.Remove())
	}
	if s.lock != nil {
		failures = append(failures, s.lock.Close())
	}
	return errors.Join(failures...)
}
