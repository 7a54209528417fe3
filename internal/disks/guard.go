package disks

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"minikv/internal/vfs"
)

const (
	// timeoutTicks is the timeout in ticks of the watchdog. Ticks are counted instead of time, so
	// that a process that was suspended does not find all of its disks hung.
	timeoutTicks = 30
	// stalledTicks is the age of an operation from which requests should prefer other disks.
	stalledTicks = 2
	// callsMax bounds the threads that one hung disk can block.
	callsMax = 128
)

var (
	errUnmounted = errors.New("it was unmounted, emptied or swapped")
	errClosed    = errors.New("it is closed")
)

// FailedError is the error of every operation on a disk that is out of use.
type FailedError struct {
	Path  string
	Cause error
}

func (e *FailedError) Error() string {
	return fmt.Sprintf("the disk %s is out of use: %v", e.Path, e.Cause)
}

// Guard is the file system of one disk. Operations run on their own goroutines, so that callers
// get an error as soon as the disk has failed, even if the kernel never returns. Files cannot be
// mapped, because a page fault that hangs would stop Go's garbage collector.
type Guard struct {
	vfs.FS
	path   string
	marker atomic.Pointer[string] // a file that only this disk has; nil: not known yet
	slots  chan struct{}
	failed chan struct{}

	stalled    atomic.Bool
	limitTicks atomic.Int64 // in ticks

	mu      sync.Mutex
	err     *FailedError
	tick    int64
	running map[int64]int // operations by the tick in which they began
	files   map[*guardFile]struct{}
}

var _ vfs.Opener = (*Guard)(nil)

func newGuard(fs vfs.FS, path string, timeout time.Duration) *Guard {
	g := &Guard{
		FS: fs, path: path, slots: make(chan struct{}, callsMax), failed: make(chan struct{}),
		running: map[int64]int{}, files: map[*guardFile]struct{}{},
	}
	g.limitTicks.Store(timeoutTicks)
	go g.watch(timeout / timeoutTicks)
	return g
}

// watch fails the disk when an operation has taken too long.
func (g *Guard) watch(every time.Duration) {
	t := time.NewTicker(every)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-g.failed:
			return
		}
		g.mu.Lock()
		g.tick++
		age := int64(0)
		for began := range g.running {
			age = max(age, g.tick-began)
		}
		g.mu.Unlock()
		g.stalled.Store(age >= stalledTicks)
		if limit := g.limitTicks.Load(); age > limit {
			g.Fail(fmt.Errorf("an operation did not complete within %v", (time.Duration(limit) * every).Round(100*time.Millisecond)))
		}
	}
}

// Fail takes the disk out of use and closes its files, so that it can be unmounted.
func (g *Guard) Fail(cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err != nil {
		return
	}
	g.err = &FailedError{g.path, cause}
	close(g.failed)
	for f := range g.files {
		g.discard(f.raw)
	}
	clear(g.files)
}

// discard closes a file without waiting. mu is held.
func (g *Guard) discard(f io.Closer) {
	began := g.tick
	g.running[began]++
	go func() {
		defer g.leave(began)
		_ = f.Close() // nothing on a failed disk counts
	}()
}

// Err is nil while the disk is in use.
func (g *Guard) Err() error {
	select {
	case <-g.failed:
		return g.err
	default:
		return nil
	}
}

// Stalled reports whether an operation has been running for a noticeable part of the timeout.
func (g *Guard) Stalled() bool { return g.stalled.Load() }

// idle reports whether all operations have returned, also the abandoned ones.
func (g *Guard) idle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.running) == 0
}

func (g *Guard) enter() (began int64, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.running[g.tick]++
	}
	return g.tick, g.err == nil
}

func (g *Guard) leave(began int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running[began]--; g.running[began] == 0 {
		delete(g.running, began)
	}
}

type outcome[T any] struct {
	value T
	err   error
}

// guarded runs op, and returns when op does or the disk fails.
func guarded[T any](g *Guard, op func() (T, error)) (zero T, err error) {
	select {
	case g.slots <- struct{}{}:
	case <-g.failed:
		return zero, g.err
	}
	began, ok := g.enter()
	if !ok {
		<-g.slots
		return zero, g.err
	}
	done := make(chan outcome[T], 1)
	go func() {
		value, err := op()
		g.leave(began)
		<-g.slots
		done <- outcome[T]{value, err}
	}()
	select {
	case o := <-done:
		return o.value, o.err
	case <-g.failed:
		return zero, g.err
	}
}

// deviceErrors mean that the device or its file system is broken.
var deviceErrors = []error{syscall.EIO, syscall.EROFS, syscall.ENODEV, syscall.ENXIO, syscall.ESTALE, syscall.ENOTCONN}

// check fails the disk if err is a device error. Reads of data are not checked: one bad sector is
// a case for repair.
func (g *Guard) check(err error) error {
	if err != nil && slices.ContainsFunc(deviceErrors, func(e error) bool { return errors.Is(err, e) }) {
		g.Fail(err)
	}
	return err
}

// checkMounted fails the disk if its path leads elsewhere, such as to the empty mount point.
func (g *Guard) checkMounted() error {
	if marker := g.marker.Load(); marker != nil {
		if _, err := g.FS.Stat(*marker); vfs.IsNotExist(err) {
			g.Fail(errUnmounted)
		} else if err != nil {
			return err
		}
	}
	return g.Err()
}

// byName is guarded for an operation that takes a path (K4).
func byName[T any](g *Guard, op func() (T, error)) (T, error) {
	return guarded(g, func() (value T, err error) {
		if err = g.checkMounted(); err == nil {
			value, err = op()
		}
		if vfs.IsNotExist(err) {
			if gone := g.checkMounted(); gone != nil {
				err = gone
			}
		}
		return value, g.check(err)
	})
}

func (g *Guard) change(op func() error) error {
	_, err := byName(g, func() (struct{}, error) { return struct{}{}, op() })
	return err
}

func (g *Guard) open(op func() (vfs.File, error)) (vfs.File, error) {
	return byName(g, func() (vfs.File, error) {
		raw, err := op()
		if err != nil {
			return nil, err
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.err != nil {
			g.discard(raw)
			return nil, g.err
		}
		f := &guardFile{g: g, raw: raw}
		g.files[f] = struct{}{}
		return f, nil
	})
}

// The methods of vfs.FS and vfs.Opener.

func (g *Guard) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	return g.open(func() (vfs.File, error) { return vfs.OpenFile(g.FS, name, flag, perm) })
}

func (g *Guard) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	return g.OpenFile(name, os.O_RDONLY, 0)
}

func (g *Guard) OpenReadWrite(name string, _ vfs.Category, _ ...vfs.OpenOption) (vfs.File, error) {
	return g.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o666)
}

func (g *Guard) Create(name string, c vfs.Category) (vfs.File, error) {
	return g.open(func() (vfs.File, error) { return g.FS.Create(name, c) })
}

func (g *Guard) OpenDir(name string) (vfs.File, error) {
	return g.open(func() (vfs.File, error) { return g.FS.OpenDir(name) })
}

func (g *Guard) ReuseForWrite(from, to string, c vfs.Category) (vfs.File, error) {
	return g.open(func() (vfs.File, error) { return g.FS.ReuseForWrite(from, to, c) })
}

func (g *Guard) Link(from, to string) error {
	return g.change(func() error { return g.FS.Link(from, to) })
}

func (g *Guard) Rename(from, to string) error {
	return g.change(func() error { return g.FS.Rename(from, to) })
}

func (g *Guard) Remove(name string) error {
	return g.change(func() error { return g.FS.Remove(name) })
}

func (g *Guard) RemoveAll(name string) error {
	return g.change(func() error { return g.FS.RemoveAll(name) })
}

func (g *Guard) MkdirAll(dir string, perm os.FileMode) error {
	return g.change(func() error { return g.FS.MkdirAll(dir, perm) })
}

func (g *Guard) Lock(name string) (io.Closer, error) {
	return g.open(func() (vfs.File, error) {
		lock, err := g.FS.Lock(name)
		return lockFile{lock: lock}, err
	})
}

// lockFile lets a lock be released with the open files. It can only be closed.
type lockFile struct {
	vfs.File
	lock io.Closer
}

func (l lockFile) Close() error { return l.lock.Close() }

func (g *Guard) List(dir string) ([]string, error) {
	return byName(g, func() ([]string, error) { return g.FS.List(dir) })
}

func (g *Guard) Stat(name string) (vfs.FileInfo, error) {
	return byName(g, func() (vfs.FileInfo, error) { return g.FS.Stat(name) })
}

func (g *Guard) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	return byName(g, func() (vfs.DiskUsage, error) { return g.FS.GetDiskUsage(name) })
}

func (g *Guard) Unwrap() vfs.FS { return g.FS }
