package miniofolder

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"minikv/internal/errs"
)

// Drive is the top-level directory of one drive. Its regular files must implement io.ReaderAt, and
// if it can have symbolic links, it must implement fs.ReadLinkFS.
type Drive struct {
	Name string
	FS   fs.FS
}

// drive is a position in an erasure set. FS is nil if its drive is missing.
type drive struct {
	Drive
	ignoresCase bool // as on macOS and in Docker Desktop's bind mounts
}

// rootFS is a directory of the operating system. Unlike Root.FS, it accepts names that are not
// UTF-8, and does not wait for the writer of a named pipe.
type rootFS struct{ *os.Root }

// failedFS is a directory that could not be opened.
type failedFS struct{ err error }

func (f failedFS) Open(string) (fs.File, error) { return nil, f.err }

func openRoot(path string) fs.FS {
	root, err := os.OpenRoot(path)
	if err != nil {
		return failedFS{err}
	}
	return rootFS{root}
}

func (r rootFS) Open(name string) (fs.File, error) {
	return r.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
}

func (r rootFS) ReadLink(name string) (string, error) { return r.Readlink(name) }

// isAbsent reports whether err proves that a file does not exist.
func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ENAMETOOLONG)
}

// isTransient reports whether err is a fault of this process and not of a drive. Such an error must
// not become a Loss, because an accepted loss is final.
func isTransient(err error) bool {
	exhausted := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
	return exhausted || errors.Is(err, fs.ErrClosed) || errors.Is(err, errChanged)
}

var errChanged = errors.New("a file has changed while it was read: stop MinIO")

func unavailable(err error) error { return errs.WrapKind(op, errs.Unavailable, err) }

// file is an open regular file.
type file interface {
	io.ReaderAt
	io.Closer
}

func openFile(fsys fs.FS, path string) (file, fs.FileInfo, error) {
	f, err := fsys.Open(path)
	if err != nil {
		return nil, nil, err
	}
	info, err := f.Stat()
	if err == nil {
		if regular, ok := f.(file); ok && info.Mode().IsRegular() {
			return regular, info, nil
		}
		err = fmt.Errorf("%s is not a regular file", path)
	}
	_ = f.Close()
	return nil, nil, err
}

// reopenFile opens a file that must still have the size and time that it had before.
func reopenFile(fsys fs.FS, path string, before fs.FileInfo) (file, error) {
	f, info, err := openFile(fsys, path)
	if err == nil && (info.Size() != before.Size() || !info.ModTime().Equal(before.ModTime())) {
		_ = f.Close()
		return nil, errChanged
	}
	return f, err
}

func readFile(fsys fs.FS, path string, limit int64) ([]byte, fs.FileInfo, error) {
	f, info, err := openFile(fsys, path)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	if info.Size() > limit {
		return nil, nil, fmt.Errorf("%s is larger than %d bytes", path, limit)
	}
	text := make([]byte, info.Size())
	return text, info, readAt(f, text, 0)
}

var errTruncated = errors.New("the file is truncated")

// readAt fills p.
func readAt(f io.ReaderAt, p []byte, offset int64) error {
	n, err := f.ReadAt(p, offset)
	if n == len(p) {
		return nil
	} else if errors.Is(err, io.EOF) {
		return errTruncated
	}
	return err
}

// readEntries visits the entries of a directory in any order. It may stop once it has visited limit
// entries, and then returns true.
func readEntries(fsys fs.FS, path string, limit int, visit func(fs.DirEntry)) (partial bool, err error) {
	f, err := fsys.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	dir, ok := f.(fs.ReadDirFile)
	if !ok {
		return false, syscall.ENOTDIR
	}
	// A file from an os.Root calls lstat for every entry, which takes minutes for a large directory
	// on a hard disk. A duplicate of its descriptor uses the types in the directory itself.
	if inRoot, ok := f.(*os.File); ok && limit == everyEntry {
		fd, err := unix.FcntlInt(inRoot.Fd(), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return false, err
		}
		dir = os.NewFile(uintptr(fd), inRoot.Name())
		defer dir.Close()
	}
	for limit > 0 {
		entries, err := dir.ReadDir(min(limit, 1024))
		for _, e := range entries {
			visit(e)
		}
		if errors.Is(err, io.EOF) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		limit -= len(entries)
	}
	return true, nil
}
