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

	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

const (
	// timeoutTicks is the timeout of a disk operation in ticks of the watchdog. The watchdog counts
	// ticks instead of measuring time, so that a process that was suspended does not consider all its
	// disks hung.
	timeoutTicks = 30
	// stalledTicks is how long an operation must have been running for its disk to count as stalled,
	// so that requests prefer other disks.
	stalledTicks = 2
	// callsMax is the most concurrent operations on a disk. It limits the threads that a hung disk can
	// block.
	callsMax = 128
)

var (
	errUnmounted = errors.New("it was unmounted, emptied or swapped")
	errClosed    = errors.New("it is closed")
)

// FailedError is returned by every operation on a disk that is out of use.
type FailedError struct {
	Path  string
	Cause error
}

func (e *FailedError) Error() string {
	return fmt.Sprintf("the disk %s is out of use: %v", e.Path, e.Cause)
}

// Guard wraps the file system of one disk with a watchdog, and takes the disk out of use when it
// fails or hangs. Each operation runs on its own goroutine, so that the caller gets an error as
// soon as the disk has failed, even if the system call never returns. Files cannot be
// memory-mapped, because a page fault that hangs would stop Go's garbage collector.
type Guard struct {
	vfs.FS
	path   string
	marker atomic.Pointer[string] // the path of a file that only this disk has; nil until it is known
	slots  chan struct{}
	failed chan struct{}

	stalled    atomic.Bool
	limitTicks atomic.Int64 // the current timeout, in ticks

	mu      sync.Mutex
	err     *FailedError
	tick    int64
	running map[int64]int // the number of operations in flight, by the tick in which they began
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

// watch is the watchdog. It fails the disk when an operation exceeds the timeout.
func (g *Guard) watch(every time.Duration) {
	t := throttle.NewTicker(every)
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

// discard closes a file in the background. The caller must hold g.mu.
func (g *Guard) discard(f io.Closer) {
	began := g.tick
	g.running[began]++
	go func() {
		defer g.leave(began)
		_ = f.Close() // Errors of a failed disk do not matter.
	}()
}

// Err returns nil while the disk is in use, and a *FailedError afterward.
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

// idle reports whether all operations have returned, including those that their callers have
// abandoned.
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

// guarded runs op on a new goroutine, and returns when op returns or the disk fails.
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

// deviceErrors are the errors that indicate a broken device or file system.
var deviceErrors = []error{syscall.EIO, syscall.EROFS, syscall.ENODEV, syscall.ENXIO, syscall.ESTALE, syscall.ENOTCONN}

// check fails the disk if err is a device error, and returns err. It is not applied to reads of
// file data, because one bad sector calls for a repair, not for giving up the disk.
func (g *Guard) check(err error) error {
	if err != nil && slices.ContainsFunc(deviceErrors, func(e error) bool { return errors.Is(err, e) }) {
		g.Fail(err)
	}
	return err
}

// checkMounted fails the disk if its path no longer leads to it, for example because only the empty
// mount point is left.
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

// byName is like guarded, for an operation that takes a path. It first checks that the disk is
// still mounted, so that nothing is written to an empty mount point (K4).
func byName[T any](g *Guard, op func() (T, error)) (T, error) {
	return guarded(g, func() (value T, err error) {
		if err := g.checkMounted(); err != nil {
			return value, g.check(err)
		}
		value, err = op()
		if vfs.IsNotExist(err) { // The disk may have been unmounted since the check.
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

// The following methods implement vfs.FS and vfs.Opener.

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

// lockFile wraps a lock as a vfs.File, so that Guard.Fail releases it with the open files. Only its
// Close method may be called.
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

// SettleUsage implements the optional interface of vfs.SettleUsage.
func (g *Guard) SettleUsage(dir string) {
	_, _ = guarded(g, func() (struct{}, error) { // If the disk has failed, the next call reports that.
		vfs.SettleUsage(g.FS, dir)
		return struct{}{}, nil
	})
}
