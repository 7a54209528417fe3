package target

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// directory is a Target in a file system.
type directory struct {
	fs   vfs.FS
	root string
	// landmark is a folder of the repository that List has seen. If it is gone, the file system was
	// unmounted, and root is an empty mount point.
	landmark atomic.Pointer[string]
	folders  sync.Map // the folders that are known to exist durably
	listed   sync.Map // the top-level folders that were listed since their last sync
}

// depthMax is the number of folder levels that a repository has. List does not go deeper, because a
// mistyped location may be a huge tree.
const depthMax = 2

func (d *directory) String() string { return d.root }

func (d *directory) Close() {}

// interruptibly runs f, but returns as soon as ctx ends. A network file system can hang in a system
// call, which would otherwise block a shutdown.
func interruptibly(ctx context.Context, f func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		if vfs.IsNoSpace(err) {
			return errs.E("", errs.StorageFull, "the disk of the repository is full: %v", err)
		}
		if errors.Is(err, os.ErrPermission) || errors.Is(err, syscall.EROFS) {
			return errs.E("", errs.InvalidRequest, "%v: the user %d needs access to the repository, and a systemd service needs it in ReadWritePaths", err, os.Geteuid())
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d *directory) checkMounted() error {
	if name := d.landmark.Load(); name != nil {
		if _, err := d.fs.Stat(*name); err != nil {
			return errs.E("", errs.Unavailable, "%s has disappeared: check that its disk is mounted (%v)", d.root, err)
		}
	}
	return nil
}

func (d *directory) Create(ctx context.Context, name string, data []byte) error {
	return interruptibly(ctx, func() error { return d.create(name, data, d.fs.Rename) })
}

func (d *directory) CreateExclusive(ctx context.Context, name string, data []byte) error {
	link := func(from, to string) error {
		err := d.fs.Link(from, to)
		switch {
		case errors.Is(err, os.ErrExist):
			return ErrExists
		case errors.Is(err, errors.ErrUnsupported), errors.Is(err, syscall.EPERM):
			return errs.E("", errs.Unsupported, "the file system of %s has no hard links", d.root)
		}
		return err
	}
	return interruptibly(ctx, func() error { return d.create(name, data, link) })
}

// syncListed makes the files durable that List has shown in the top-level folders. Their writer may
// have crashed before it synced their names, and a new file may refer to them.
func (d *directory) syncListed() error {
	for folder := range d.listed.Range {
		err := vfs.SyncDir(d.fs, d.fs.PathJoin(d.root, folder.(string)))
		if err != nil && !vfs.IsNotExist(err) {
			return err
		}
		d.listed.Delete(folder)
	}
	return nil
}

// create writes and syncs a temporary file, and calls publish to give it its name.
func (d *directory) create(name string, data []byte, publish func(from, to string) error) error {
	if err := d.checkMounted(); err != nil {
		return err
	}
	if err := d.syncListed(); err != nil {
		return err
	}
	final := d.fs.PathJoin(d.root, name)
	folder := d.fs.PathDir(final)
	temporary := final + "." + rand.Text()[:8] + ".tmp"
	if _, exists := d.folders.Load(folder); !exists {
		if err := vfs.MkdirAll(d.fs, folder, 0o700); err != nil {
			return err
		}
		// A writer that crashed may have created the folder's parent without syncing its name.
		if err := vfs.SyncDir(d.fs, d.root); err != nil {
			return err
		}
		d.folders.Store(folder, true)
	}
	f, err := vfs.OpenFile(d.fs, temporary, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer d.fs.Remove(temporary) // if this fails, a later backup removes the file
	if _, err := f.WriteAt(data, 0); err != nil {
		return cmp.Or(err, f.Close())
	}
	if err := cmp.Or(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := publish(temporary, final); err != nil {
		return err
	}
	return vfs.SyncDir(d.fs, folder)
}

func (d *directory) ReadAt(ctx context.Context, name string, dst []byte, offset int64) error {
	return interruptibly(ctx, func() error {
		err := d.readAt(name, dst, offset)
		switch {
		case vfs.IsNotExist(err):
			return cmp.Or(d.checkMounted(), errs.E("", errs.Corrupt, "%s is missing", name))
		case errors.Is(err, io.EOF):
			return errs.E("", errs.Corrupt, "%s is truncated", name)
		case isMediaError(err) && d.readsOtherThan(name):
			return errs.WrapKind("", errs.Corrupt, fmt.Errorf("%s %w: %w", name, ErrUnreadable, err))
		case isMediaError(err):
			return errs.E("", errs.Unavailable, "the files in %s cannot be read: check its disk (%v)", d.root, err)
		}
		return err
	})
}

// isMediaError reports whether err is how a file system reports a bad sector or a wrong checksum.
func isMediaError(err error) bool {
	const needsCleaning = syscall.Errno(117) // EUCLEAN, which only Linux has
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EBADMSG) || errors.Is(err, needsCleaning)
}

// readsOtherThan reports whether another file can be read. A lost disk or file server fails with
// the same errors as a damaged file.
func (d *directory) readsOtherThan(name string) bool {
	landmark := d.landmark.Load()
	if landmark == nil {
		return false
	}
	names, _ := d.fs.List(*landmark) // empty after an error
	for _, base := range names {
		other := path.Join(d.fs.PathBase(*landmark), base)
		if other != name && d.readAt(other, make([]byte, 1), 0) == nil {
			return true
		}
	}
	return false
}

func (d *directory) readAt(name string, dst []byte, offset int64) error {
	f, err := d.fs.Open(d.fs.PathJoin(d.root, name))
	if err != nil {
		return err
	}
	defer f.Close()
	if n, err := f.ReadAt(dst, offset); n < len(dst) {
		return err
	}
	return nil
}

func (d *directory) List(ctx context.Context, folder string) (map[string]int64, error) {
	files := map[string]int64{}
	err := interruptibly(ctx, func() error {
		if err := d.list(folder, depthMax, files); err != nil {
			return err
		}
		return d.checkMounted() // an unmounted disk looks like an empty folder
	})
	if err != nil {
		return nil, err
	}
	if folder != "" && len(files) > 0 {
		d.landmark.CompareAndSwap(nil, new(d.fs.PathJoin(d.root, folder)))
	}
	return files, nil
}

func (d *directory) list(folder string, depth int, files map[string]int64) error {
	names, err := d.fs.List(d.fs.PathJoin(d.root, folder))
	if err != nil && !vfs.IsNotExist(err) {
		return err
	}
	if len(names) > 0 && folder == path.Base(folder) {
		d.listed.Store(folder, true)
	}
	for _, base := range names {
		if vfs.IsPlatformFile(base) || base[0] == '.' { // no file of a repository is hidden
			continue
		}
		name := path.Join(folder, base)
		info, err := d.fs.Stat(d.fs.PathJoin(d.root, name))
		switch {
		case vfs.IsNotExist(err):
		case err != nil:
			return err
		case info.IsDir() && depth > 0:
			if err := d.list(name, depth-1, files); err != nil {
				return err
			}
		default:
			files[name] = info.Size()
		}
	}
	return nil
}

func (d *directory) Delete(ctx context.Context, name string) error {
	return interruptibly(ctx, func() error {
		if err := d.fs.Remove(d.fs.PathJoin(d.root, name)); !vfs.IsNotExist(err) {
			return err
		}
		return nil
	})
}

func (d *directory) Lock(context.Context, string, time.Time) error {
	return errs.E("", errs.Unsupported, "a directory has no object lock")
}

func (d *directory) LockedUntil(context.Context, string) (time.Time, error) { return time.Time{}, nil }
