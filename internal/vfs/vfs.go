// Package vfs is the virtual file system through which minikv accesses all files. Volumes, the Raft
// log, snapshots and Pebble share one FS, so that one simulated crash or one injected fault covers
// them all.
//
// FS and File are Pebble's interfaces (github.com/cockroachdb/pebble/v2/vfs). There are three
// implementations:
//
//   - OS returns the operating system's file system.
//   - Mem is an in-memory file system. It can simulate a crash (Mem.CrashClone), a full disk, a
//     quota, snapshots, and a neighbor that takes space.
//   - Inject is a wrapper that calls hooks before and after every operation. They can make the
//     operation fail, write only a part, or wait.
//
// The optional interface Opener adds what Pebble's interface lacks: exclusive creation, file modes
// and O_DIRECT. The function OpenFile uses it, through any wrapper of this package. Begin with
// OpenFile, SyncDir and AtomicWriteFile in vfs.go.
//
// Invariants:
//
//  1. A file is durable once its data (SyncData or Sync) and then its name (SyncDir on its
//     directory) have been synced.
//  2. After AtomicWriteFile returns nil, a crash leaves the new content. An earlier crash leaves
//     the old or the new content, never a mixture.
//  3. A crash clone never contains bytes that were not written, except for zeros where a file has
//     grown since its last sync.
package vfs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path"
	"syscall"

	pvfs "github.com/cockroachdb/pebble/v2/vfs"

	"minikv/internal/errs"
)

// FS is a file system. It is Pebble's vfs.FS.
type FS = pvfs.FS

// File is an open file. It is Pebble's vfs.File. Unlike the files of Pebble's own implementations,
// files from OpenFile support WriteAt whenever the flags allow writing.
type File = pvfs.File

// FileInfo describes a file.
type FileInfo = pvfs.FileInfo

// DiskUsage is the total, used and available space of a file system, in bytes.
type DiskUsage = pvfs.DiskUsage

// OpenOption is a hint for opening a file.
type OpenOption = pvfs.OpenOption

// InvalidFd is what File.Fd returns for a file that has no descriptor.
const InvalidFd = pvfs.InvalidFd

// Category labels writes in statistics.
type Category = pvfs.DiskWriteCategory

// CategoryUnspecified is the Category of writes that have no specific one.
const CategoryUnspecified Category = pvfs.WriteCategoryUnspecified

// Opener is an optional interface of an FS, which all implementations in this package have. It
// provides os.OpenFile with its flags (os.O_RDWR, os.O_CREATE, os.O_EXCL, os.O_TRUNC and ODirect)
// and permission bits.
type Opener interface {
	OpenFile(name string, flag int, perm os.FileMode) (File, error)
}

// OpenFile opens name as os.OpenFile does. If fs does not implement Opener, perm and ODirect are
// ignored, and O_EXCL is emulated with a Stat before the file is created.
func OpenFile(fs FS, name string, flag int, perm os.FileMode) (File, error) {
	if o, ok := fs.(Opener); ok {
		return o.OpenFile(name, flag, perm)
	}
	if flag&(os.O_RDWR|os.O_WRONLY) == 0 {
		return fs.Open(name)
	}
	_, err := fs.Stat(name)
	switch {
	case err == nil && flag&os.O_EXCL != 0:
		return nil, &os.PathError{Op: "open", Path: name, Err: os.ErrExist}
	case err == nil && flag&os.O_TRUNC != 0:
		return fs.Create(name, CategoryUnspecified)
	case err != nil && (!IsNotExist(err) || flag&os.O_CREATE == 0):
		return nil, err
	}
	return fs.OpenReadWrite(name, CategoryUnspecified)
}

// OpenDirect opens name for direct I/O (O_DIRECT), which bypasses the page cache. Offsets, lengths
// and buffer addresses must be multiples of DirectAlign; see AlignedBuffer. If the file system does
// not support direct I/O, the file is opened normally and direct is false. If it refuses only the
// writes, they fall back to the page cache.
func OpenDirect(fs FS, name string, flag int, perm os.FileMode) (f File, direct bool, err error) {
	if ODirect != 0 {
		f, err = OpenFile(fs, name, flag|ODirect, perm)
		if err == nil {
			return f, true, nil
		}
		if !refusesDirect(err) {
			return nil, false, err
		}
		flag &^= os.O_EXCL // the kernel may have created the file before it refused the flag
	}
	f, err = OpenFile(fs, name, flag, perm)
	return f, false, err
}

// SyncDir makes the creations, renames and removals in dir durable.
func SyncDir(fs FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	err = d.Sync()
	err = cmp.Or(err, d.Close())
	return err
}

// MkdirAll creates dir and its missing parents durably, by syncing every directory that gained an
// entry. It syncs the parent of dir even if dir already exists, because an earlier attempt may have
// ended before its sync. It skips a parent that it has no permission to open.
func MkdirAll(fs FS, dir string, perm os.FileMode) error {
	made := []string{dir}
	for d := dir; ; d = fs.PathDir(d) {
		if _, err := fs.Stat(d); err == nil {
			break
		} else if !IsNotExist(err) {
			return err
		}
		if d != dir {
			made = append(made, d)
		}
		if parent := fs.PathDir(d); parent == d {
			break
		}
	}
	if err := fs.MkdirAll(dir, perm); err != nil {
		return err
	}
	for _, d := range made {
		if err := SyncDir(fs, fs.PathDir(d)); err != nil && !errors.Is(err, os.ErrPermission) {
			return err
		}
	}
	return nil
}

// ReadFile reads a whole file. It returns errs.LimitExceeded if the file is longer than limit
// bytes.
func ReadFile(fs FS, name string, limit int64) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if st.Size() > limit {
		return nil, errs.E("vfs.ReadFile", errs.LimitExceeded, "%s has %d bytes; at most %d are expected", name, st.Size(), limit)
	}
	b := make([]byte, st.Size())
	if len(b) == 0 {
		return b, nil
	}
	n, err := f.ReadAt(b, 0)
	if n == len(b) {
		err = nil
	}
	return b[:n], err
}

// AtomicWriteFile replaces the content of name atomically and durably. It writes and syncs a
// temporary file next to name, renames it, and syncs the directory. The file has the permission
// bits of mode from its creation on. A leftover temporary file is replaced.
func AtomicWriteFile(fs FS, name string, data []byte, mode os.FileMode) error {
	tmp := name + ".tmp"
	if err := writeSynced(fs, tmp, data, mode); err != nil {
		return removeTemporary(fs, tmp, fmt.Errorf("writing %s: %w", name, err))
	}
	if err := fs.Rename(tmp, name); err != nil {
		return removeTemporary(fs, tmp, err)
	}
	return SyncDir(fs, fs.PathDir(name))
}

// removeTemporary removes the temporary file of a write that has failed with cause. It returns
// cause, and names the file if it remains, because it may hold a secret.
func removeTemporary(fs FS, tmp string, cause error) error {
	if fs.Remove(tmp) == nil {
		return cause
	}
	if _, err := fs.Stat(tmp); err != nil {
		return cause
	}
	return fmt.Errorf("%w (and %s could not be removed)", cause, tmp)
}

func writeSynced(fs FS, name string, data []byte, mode os.FileMode) error {
	if err := fs.Remove(name); err != nil && !IsNotExist(err) {
		return err
	}
	f, err := OpenFile(fs, name, os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	// Copy data, because Pebble's contract allows a write to modify the slice.
	if _, err := f.WriteAt(append([]byte(nil), data...), 0); err != nil {
		return cmp.Or(err, f.Close())
	}
	return cmp.Or(f.Sync(), f.Close())
}

// IsNotExist reports whether err means that a file or directory does not exist.
func IsNotExist(err error) bool { return errors.Is(err, os.ErrNotExist) }

// IsNoSpace reports whether err means that the file system is full or a disk quota is exceeded.
func IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// IsQuota reports whether err means that a disk quota is exceeded. The file system may then still
// report free space.
func IsQuota(err error) bool { return errors.Is(err, syscall.EDQUOT) }

// Preallocate reserves the first length bytes of f and extends the file to that size, as far as the
// file system supports this. The new bytes read as zeros. It returns an error only if there is not
// enough space.
func Preallocate(f File, length int64) error {
	var err error
	if a, ok := f.(allocator); ok {
		err = a.Fallocate(length)
	} else {
		err = f.Preallocate(0, length)
	}
	if err != nil && !IsNoSpace(err) {
		return nil
	}
	return err
}

// TryAllocation allocates a temporary file of the given name and size, and removes it. It shows
// whether a quota allows that much, which GetDiskUsage may not.
func TryAllocation(fs FS, name string, size int64) error {
	f, err := OpenFile(fs, name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	err = cmp.Or(Preallocate(f, size), f.Close())
	removeErr := fs.Remove(name) // also after a failure, which may have allocated a part
	return cmp.Or(err, removeErr)
}

// allocator is a File that can reserve space and grow to that size, as with fallocate(2).
type allocator interface{ Fallocate(length int64) error }

// zeros is aligned, so that it can be written with direct I/O.
var zeros = AlignedBuffer(256 << 10)

// ZeroFill writes zeros from off up to end and syncs them, so that later writes to that range
// allocate nothing. On ext4, fdatasync is much faster for blocks that were written before than for
// blocks that are only reserved. If stop is not nil, ZeroFill calls it before each MiB, and returns
// its error if there is one.
func ZeroFill(f File, off, end int64, stop func() error) error {
	for off < end {
		if stop != nil {
			if err := stop(); err != nil {
				return err
			}
		}
		step := min(off+1<<20, end)
		if err := WriteZeros(f, off, step); err != nil {
			return err
		}
		off = step
		if err := f.SyncData(); err != nil {
			return err
		}
	}
	return nil
}

// WriteZeros writes zeros from off up to end.
func WriteZeros(f File, off, end int64) error {
	for off < end {
		n, err := f.WriteAt(zeros[:min(int64(len(zeros)), end-off)], off)
		if err != nil {
			return err
		}
		off += int64(n)
	}
	return nil
}

// pathJoin joins the elements of a slash-separated path, for Mem.
func pathJoin(elem ...string) string { return path.Join(elem...) }

// DifferentFiles reports whether a and b are known to describe different files of one file system.
func DifferentFiles(a, b FileInfo) bool {
	if x, ok := a.(memInfo); ok {
		y, ok := b.(memInfo)
		return ok && x.node != y.node
	}
	x, xOK := a.Sys().(*syscall.Stat_t)
	y, yOK := b.Sys().(*syscall.Stat_t)
	return xOK && yOK && x.Ino != y.Ino
}
