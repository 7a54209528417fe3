// Package walfs adapts a vfs.FS for the write-ahead log github.com/hashicorp/raft-wal, so that
// simulated crashes and injected faults also cover the Raft log. Its only entry point is RaftWAL.
//
// It behaves like raft-wal's own fs package. Create refuses an existing name and preallocates the
// file. The first Sync of a new file also makes its name durable. Delete is durable when it
// returns.
package walfs

import (
	"fmt"
	"math"
	"os"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/types"

	"minikv/internal/vfs"
)

// RaftWAL adapts fs to raft-wal's VFS interface. Files are created with permission bits 0600.
func RaftWAL(fs vfs.FS) types.VFS { return walFS{fs} }

type walFS struct{ fs vfs.FS }

// ListDir returns the sorted names of the files in dir, without subdirectories.
func (w walFS) ListDir(dir string) ([]string, error) {
	names, err := w.fs.List(dir)
	if err != nil {
		return nil, err
	}
	files := make([]string, 0, len(names))
	for _, name := range names {
		st, err := w.fs.Stat(w.fs.PathJoin(dir, name))
		if vfs.IsNotExist(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if !st.IsDir() {
			files = append(files, name)
		}
	}
	slices.Sort(files)
	return files, nil
}

// Create creates a new file and preallocates size bytes.
func (w walFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	if size > math.MaxInt32 {
		return nil, fmt.Errorf("a segment has at most %d bytes, not %d", math.MaxInt32, size)
	}
	full := w.fs.PathJoin(dir, name)
	f, err := vfs.OpenFile(w.fs, full, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	if size > 0 {
		if err := vfs.Preallocate(f, int64(size)); err != nil {
			f.Close()
			w.fs.Remove(full)
			return nil, err
		}
	}
	return &file{File: f, fs: w.fs, dir: dir}, nil
}

// Delete removes a file and syncs its directory.
func (w walFS) Delete(dir, name string) error {
	if err := w.fs.Remove(w.fs.PathJoin(dir, name)); err != nil {
		return err
	}
	return vfs.SyncDir(w.fs, dir)
}

// OpenReader opens a file for reading.
func (w walFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	return w.fs.Open(w.fs.PathJoin(dir, name))
}

// OpenWriter opens an existing file for reading and writing. If the process crashed between Create
// and Sync, the file's name may not be durable yet, so the first Sync also syncs the directory.
func (w walFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := vfs.OpenFile(w.fs, w.fs.PathJoin(dir, name), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &file{File: f, fs: w.fs, dir: dir}, nil
}

// file is a writable file whose first successful Sync also syncs its directory.
type file struct {
	vfs.File
	fs    vfs.FS
	dir   string
	named atomic.Bool // the file's directory entry is durable
}

func (f *file) Sync() error {
	if err := f.File.SyncData(); err != nil {
		return err
	}
	if f.named.Load() {
		return nil
	}
	if err := vfs.SyncDir(f.fs, f.dir); err != nil {
		return err
	}
	f.named.Store(true)
	return nil
}
