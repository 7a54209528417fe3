package disks

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// replica is one disk's copy of the metadata in a Mirror.
type replica struct {
	disk    *Disk
	dropped atomic.Bool
}

func (r *replica) name(name string) string { return r.disk.FS.PathJoin(r.disk.Path, name) }

// Mirror is a file system that applies each change to all current copies of the metadata (K1). File
// names are relative to the data directories, and lie below MetadataDir.
type Mirror struct {
	lag time.Duration // how much longer than the fastest copy another copy may take
	// spinUp, if not zero, replaces lag while the disks may be asleep. That depends on syncedAt, the
	// end of the last sync.
	spinUp   time.Duration
	syncedAt atomic.Pointer[time.Time]
	// record makes a new list of current copies durable.
	record func(current []*replica) error
	logf   func(format string, args ...any)
	// soleDisk, if not nil, chooses the only disk to use for each call; see Set.AnyDisk.
	soleDisk func() *Disk

	gate     sync.RWMutex   // held shared by changes, and exclusively to pause them
	naming   throttle.Mutex // makes changes of names happen in the same order on all copies
	changing throttle.Mutex // held while the list of copies changes

	mu     sync.Mutex
	copies []*replica // the slice is replaced, never modified
	files  map[*mirrorFile]struct{}
	// touched holds the names that have changed since the last pass of a running renewal. It is nil if
	// no renewal is running.
	touched  map[string]bool
	diverged bool  // a failed change may have left different bytes on the copies
	broken   error // set if the record could not be written or the Mirror is closed
}

var _ interface {
	vfs.FS
	vfs.Opener
} = (*Mirror)(nil)

func (m *Mirror) current() []*replica {
	if m.soleDisk != nil {
		return []*replica{{disk: m.soleDisk()}}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.copies
}

func (m *Mirror) err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.broken
}

// setCopies makes a new list of current copies durable, and then uses it. The caller must hold
// m.changing.
func (m *Mirror) setCopies(copies []*replica) error {
	err := m.recordUnlessBroken(copies)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.broken = err
	if err == nil {
		m.copies = copies
	}
	return err
}

func (m *Mirror) recordUnlessBroken(copies []*replica) error {
	if err := m.err(); err != nil {
		return err
	}
	return m.record(copies)
}

// drop stops using a copy of the metadata. If it is the last copy, drop keeps it and returns cause.
func (m *Mirror) drop(r *replica, cause error) error {
	m.changing.Lock()
	defer m.changing.Unlock()
	if r.dropped.Load() {
		return nil
	}
	rest := slices.DeleteFunc(slices.Clone(m.current()), func(x *replica) bool { return x == r })
	if len(rest) == 0 || m.soleDisk != nil {
		return cause
	}
	if err := m.setCopies(rest); err != nil {
		return err
	}
	r.dropped.Store(true)
	m.detach(r)
	m.logf("the copy of the metadata on %s is no longer used: %v", r.disk.Path, cause)
	return nil
}

// detach closes the files of a copy in the background.
func (m *Mirror) detach(r *replica) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for f := range m.files {
		if i := slices.IndexFunc(f.handles, func(h handle) bool { return h.replica == r }); i >= 0 {
			go f.handles[i].file.Close()
			f.handles = slices.Delete(slices.Clone(f.handles), i, i+1)
		}
	}
}

// lagSteps is the number of ticks in which Mirror.lag is counted, so that a suspension of the
// process uses up only one tick.
const lagSteps = 10

// sleepAfter is the time without a sync after which a disk may have spun down.
const sleepAfter = time.Minute

// patience returns how long an operation waits for a slow copy.
func (m *Mirror) patience() time.Duration {
	if last := m.syncedAt.Load(); last != nil && time.Since(*last) > sleepAfter {
		return max(m.lag, m.spinUp)
	}
	return m.lag
}

func (m *Mirror) errLagging() error {
	return fmt.Errorf("it is more than %v slower than another copy", m.patience().Round(100*time.Millisecond))
}

// runOnCopies runs op for all copies concurrently, and returns the outcomes. Once one copy has
// succeeded or returned a benign error, the others have m.lag to finish, or their outcome is an
// error. late, if not nil, is called with the results that arrive after that.
func runOnCopies[T any](m *Mirror, copies []*replica, op func(i int) (T, error), late func(T)) []outcome[T] {
	type answer struct {
		i int
		outcome[T]
	}
	answers := make(chan answer, len(copies))
	for i, r := range copies {
		r.disk.mirrorCalls.Add(1)
		go func() {
			value, err := op(i)
			r.disk.mirrorCalls.Add(-1)
			answers <- answer{i, outcome[T]{value, err}}
		}()
	}
	out, got := make([]outcome[T], len(copies)), make([]bool, len(copies))
	var ticks <-chan time.Time // nil until a healthy copy has answered
	left := len(copies)
	for steps := 0; left > 0 && steps < lagSteps; {
		select {
		case a := <-answers:
			out[a.i], got[a.i] = a.outcome, true
			left--
			// A quick failure sets no deadline, because the slower copies may be the only good ones.
			if ticks == nil && left > 0 && (a.err == nil || isBenign(a.err)) {
				t := time.NewTicker(m.patience() / lagSteps)
				defer t.Stop()
				ticks = t.C
			}
		case <-ticks:
			steps++
		}
	}
	for i := range out {
		if !got[i] {
			out[i].err = m.errLagging()
		}
	}
	if left > 0 && late != nil {
		go func() {
			for range left {
				if a := <-answers; a.err == nil {
					late(a.value)
				}
			}
		}()
	}
	return out
}

// isExhausted reports whether an operation failed for lack of disk space or file descriptors.
func isExhausted(err error) bool {
	return vfs.IsNoSpace(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// isBenign reports whether err is an error that a healthy disk can return.
func isBenign(err error) bool {
	wrongType := errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.EISDIR)
	return vfs.IsNotExist(err) || errors.Is(err, os.ErrExist) || isExhausted(err) || wrongType
}

// reconcile returns the overall result of a change, after dropping the copies whose outcome
// differed from it.
//
// Copies that ran out of space are dropped if two other copies have made the change, or if one has
// and the caller cannot undo it. Otherwise the change fails, and those copies stay.
func reconcile[T any](m *Mirror, copies []*replica, out []outcome[T], undoable bool) error {
	var exists, short, usual error
	done := 0
	for _, o := range out {
		switch {
		case o.err == nil:
			done++
		// The name exists on this copy, so any copy on which it was free has lost a file.
		case errors.Is(o.err, os.ErrExist):
			exists = o.err
		case isExhausted(o.err):
			short = o.err
		case isBenign(o.err):
			usual = o.err
		}
	}
	var result error
	keep := func(err error) bool { return err == nil }
	tooFewDone := done == 0 || (done == 1 && undoable)
	switch {
	case exists != nil:
		result, keep = exists, func(err error) bool { return errors.Is(err, os.ErrExist) }
	case short != nil && tooFewDone:
		m.noteDiverged()
		result, keep = short, func(err error) bool { return err == nil || isExhausted(err) }
	case done > 0:
	case usual != nil:
		result, keep = usual, isBenign
	default:
		m.noteDiverged()
		return out[0].err
	}
	for i, o := range out {
		if !keep(o.err) {
			cause := o.err
			if cause == nil {
				cause = errors.New("it lacks a file that another copy has")
			}
			if err := m.drop(copies[i], cause); err != nil {
				return err
			}
		}
	}
	return result
}

func (m *Mirror) noteDiverged() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.diverged = true
}

// queryCopies runs a read-only operation on all copies, and returns the results of those that
// succeeded. It drops the copies that are broken or slow, unless all of them are.
func queryCopies[T any](m *Mirror, copies []*replica, op func(i int) (T, error)) (values []T, err error) {
	out := runOnCopies(m, copies, op, nil)
	if !slices.ContainsFunc(out, func(o outcome[T]) bool { return o.err == nil || isBenign(o.err) }) {
		return nil, out[0].err
	}
	for i, o := range out {
		switch {
		case o.err == nil:
			values = append(values, o.value)
		case isBenign(o.err):
			err = o.err
		default:
			_ = m.drop(copies[i], o.err) // If the record cannot be written, the next change reports that.
		}
	}
	if len(values) > 0 {
		err = nil
	}
	return values, err
}

func queryByName[T any](m *Mirror, name string, op func(fs vfs.FS, name string) (T, error)) ([]T, error) {
	copies := m.current()
	return queryCopies(m, copies, func(i int) (T, error) { return op(copies[i].disk.FS, copies[i].name(name)) })
}

func first[T any](values []T, err error) (value T, _ error) {
	if err == nil {
		value = values[0]
	}
	return value, err
}

// lockNames takes the locks for an operation that changes or resolves file names.
func (m *Mirror) lockNames() (unlock func()) {
	m.gate.RLock()
	m.naming.Lock()
	return func() { m.naming.Unlock(); m.gate.RUnlock() }
}

// touch marks names, and everything below them, as changed, so that a running renewal copies them
// again.
func (m *Mirror) touch(names ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.touched != nil {
		for _, name := range names {
			m.touched[path.Clean(name)] = true
		}
	}
}

// rename updates the names of the open files at or below from. If to is empty, the files were
// removed and have no name.
func (m *Mirror) rename(from, to string) {
	from = path.Clean(from)
	m.mu.Lock()
	defer m.mu.Unlock()
	for f := range m.files {
		if rest, ok := strings.CutPrefix(f.name, from); ok && (rest == "" || rest[0] == '/') {
			f.name = ""
			if to != "" {
				f.name = path.Clean(to) + rest
			}
		}
	}
}

// apply runs a change of names on all copies. The caller must have called lockNames.
func (m *Mirror) apply(op func(r *replica) error) ([]*replica, []outcome[struct{}]) {
	copies := m.current()
	broken := m.err()
	return copies, runOnCopies(m, copies, func(i int) (struct{}, error) {
		if broken != nil {
			return struct{}{}, broken
		}
		return struct{}{}, op(copies[i])
	}, nil)
}

// undoCreation removes a new file from the copies that had space for it, after its creation has
// failed on others.
func (m *Mirror) undoCreation(name string) {
	_ = m.remove(name, vfs.FS.Remove) // The caller reports the original lack of space.
}

func (m *Mirror) remove(name string, op func(vfs.FS, string) error) error {
	defer m.touch(name)
	copies, out := m.apply(func(r *replica) error { return op(r.disk.FS, r.name(name)) })
	if slices.ContainsFunc(out, func(o outcome[struct{}]) bool { return o.err == nil }) {
		for i := range out {
			if vfs.IsNotExist(out[i].err) { // The name is gone on this copy too, which counts as success.
				out[i].err = nil
			}
		}
	}
	err := reconcile(m, copies, out, false)
	if err == nil {
		m.rename(name, "")
	}
	return err
}

// The following methods implement vfs.FS. Those that open files are in mirrorfile.go.

func (m *Mirror) Remove(name string) error {
	defer m.lockNames()()
	return m.remove(name, vfs.FS.Remove)
}

func (m *Mirror) RemoveAll(name string) error {
	defer m.lockNames()()
	return m.remove(name, vfs.FS.RemoveAll)
}

func (m *Mirror) Rename(from, to string) error {
	defer m.lockNames()()
	defer m.touch(from, to)
	copies, out := m.apply(func(r *replica) error { return r.disk.FS.Rename(r.name(from), r.name(to)) })
	err := reconcile(m, copies, out, false)
	if err == nil && path.Clean(from) != path.Clean(to) {
		m.rename(to, "")
		m.rename(from, to)
	}
	return err
}

func (m *Mirror) Link(from, to string) error {
	defer m.lockNames()()
	defer m.touch(to)
	copies, out := m.apply(func(r *replica) error { return r.disk.FS.Link(r.name(from), r.name(to)) })
	err := reconcile(m, copies, out, true)
	if isExhausted(err) {
		m.undoCreation(to)
	}
	return err
}

func (m *Mirror) MkdirAll(dir string, perm os.FileMode) error {
	defer m.lockNames()()
	copies, out := m.apply(func(r *replica) error { return r.disk.FS.MkdirAll(r.name(dir), perm) })
	return reconcile(m, copies, out, true) // There is no undo, because a leftover empty directory is harmless.
}

// Lock only creates the file, because the Set has already locked the data directories.
func (m *Mirror) Lock(name string) (io.Closer, error) {
	return m.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o666)
}

func (m *Mirror) List(dir string) ([]string, error) {
	return first(queryByName(m, dir, vfs.FS.List))
}

func (m *Mirror) Stat(name string) (vfs.FileInfo, error) {
	return first(queryByName(m, name, vfs.FS.Stat))
}

// GetDiskUsage returns the usage of the copy with the second most free space, because a change
// needs space on two copies.
func (m *Mirror) GetDiskUsage(name string) (vfs.DiskUsage, error) {
	all, err := queryByName(m, name, vfs.FS.GetDiskUsage)
	if err != nil {
		return vfs.DiskUsage{}, err
	}
	slices.SortFunc(all, func(a, b vfs.DiskUsage) int { return cmp.Compare(b.AvailBytes, a.AvailBytes) })
	return all[min(1, len(all)-1)], nil
}

func (m *Mirror) PathBase(p string) string       { return path.Base(p) }
func (m *Mirror) PathJoin(elem ...string) string { return path.Join(elem...) }
func (m *Mirror) PathDir(p string) string        { return path.Dir(p) }
func (m *Mirror) Unwrap() vfs.FS                 { return nil }
