// Package tempdir provides private directories for temporary copies of the metadata. A process
// locks its [Dir], so that the next one can recognize and remove those of killed processes.
package tempdir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"minikv/internal/vfs"
)

// Purpose is the beginning of a directory's name, which digits follow.
type Purpose string

// These are the commands that use a Dir.
const (
	Repo     Purpose = "minikv-repo-"
	Metadata Purpose = "minikv-metadata-"
	Backup   Purpose = ".minikv-backup-"
)

// contentName is the only entry of a Dir besides its lock.
const contentName = "metadata"

// Dir is a temporary directory.
type Dir struct {
	path string
	lock io.Closer // nil if the file system has no locks
}

// New creates a directory in parent, after it has removed the abandoned ones there.
func New(parent string, p Purpose) (*Dir, error) {
	Sweep(parent)
	path, err := os.MkdirTemp(parent, string(p))
	if err != nil {
		return nil, err
	}
	lock, _ := vfs.LockDir(vfs.OS(), path) // without a lock, the directory is never swept
	return &Dir{path, lock}, nil
}

// Content returns the path at which the caller may create a file or a directory.
func (d *Dir) Content() string { return filepath.Join(d.path, contentName) }

// Remove removes the directory. The lock goes last, so that Sweep finishes an interrupted call.
func (d *Dir) Remove() error {
	err := os.RemoveAll(d.Content())
	if d.lock != nil {
		err = errors.Join(err, d.lock.Close())
	}
	if err != nil {
		return err
	}
	return os.RemoveAll(d.path)
}

// Sweep removes this user's directories in parent whose processes have ended. It skips what it
// cannot read or remove.
func Sweep(parent string) {
	entries, _ := os.ReadDir(parent)
	for _, entry := range entries {
		path := filepath.Join(parent, entry.Name())
		if !isOwn(entry) || !wasLocked(path) {
			continue
		}
		if lock, err := vfs.LockDir(vfs.OS(), path); err == nil {
			_ = (&Dir{path, lock}).Remove()
		}
	}
}

// isOwn reports whether a directory belongs to this user, and has a name that New could give it.
func isOwn(entry os.DirEntry) bool {
	purpose := Purpose(strings.TrimRight(entry.Name(), "0123456789"))
	if !entry.IsDir() || !slices.Contains([]Purpose{Repo, Metadata, Backup}, purpose) {
		return false
	}
	info, err := entry.Info()
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && int(stat.Uid) == os.Geteuid()
}

// wasLocked reports whether a directory has the entries of a Dir and no others, and whether its
// creator has got as far as writing its name to the lock.
func wasLocked(path string) bool {
	entries, err := os.ReadDir(path)
	isForeign := func(e os.DirEntry) bool { return e.Name() != contentName && !strings.HasPrefix(e.Name(), vfs.LockName) }
	if err != nil || slices.ContainsFunc(entries, isForeign) {
		return false
	}
	info, err := os.Lstat(filepath.Join(path, vfs.LockName))
	return err == nil && info.Size() > 0
}

// Explain adds the remedy to an error that a full TMPDIR has caused.
func Explain(err error) error {
	if vfs.IsNoSpace(err) {
		return fmt.Errorf("%w; free space in %s, or set TMPDIR to a directory with more", err, os.TempDir())
	}
	return err
}
