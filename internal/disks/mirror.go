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

	"minikv/internal/pace"
	"minikv/internal/vfs"
)

// replica is one copy of a Mirror.
type replica struct {
	disk    *Disk
	dropped atomic.Bool
}

func (r *replica) name(name string) string { return r.disk.FS.PathJoin(r.disk.Path, name) }

// Mirror is a file system that applies each change to all current copies (K1). Names are relative
// to the data directories, and below MetadataDir.
type Mirror struct {
	lag time.Duration // how long a copy may take after another one has finished
	// record makes a new list of current copies durable.
	record func(current []*replica) error
	logf   func(format string, args ...any)
	// soleDisk, if not nil, chooses the only copy for each call.
	soleDisk func() *Disk

	gate     sync.RWMutex // shared by changes, and exclusive while a new copy catches up
	naming   pace.Mutex   // gives changes of names the same order on all copies
	changing pace.Mutex   // held while the list of copies changes

	mu       sync.Mutex
	copies   []*replica // replaced, never modified
	files    map[*mirrorFile]struct{}
	touched  map[string]bool // names that changed since a renewal last looked; nil: none is running
	diverged bool            // a failed change may have left different bytes on the copies
	broken   error           // the record could not be written, or the mirror is closed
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

// setCopies records a new list of copies, and then uses it. changing is held.
func (m *Mirror) setCopies(copies []*replica) error {
	err := m.err()
	if err == nil {
		err = m.record(copies)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.broken = err
	if err == nil {
		m.copies = copies
	}
	return err
}

// drop stops using a copy. It returns cause if that is the last one.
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

// lagSteps divides the lag, so that a suspension of the process costs only one step.
const lagSteps = 10

func (m *Mirror) errLagging() error {
	return fmt.Errorf("it is more than %v slower than another copy", m.lag.Round(100*time.Millisecond))
}

// runOnCopies runs op for all copies at once. Once one has answered, the others get m.lag to
// follow. The values of those that are later go to late, if that is not nil.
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
	var ticks <-chan time.Time
	left := len(copies)
	for steps := 0; left > 0 && steps < lagSteps; {
		select {
		case a := <-answers:
			out[a.i], got[a.i] = a.outcome, true
			if left--; ticks == nil && left > 0 && (a.err == nil || isBenign(a.err)) {
				t := time.NewTicker(m.lag / lagSteps)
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

// isExhausted reports whether an operation lacked space or file descriptors.
func isExhausted(err error) bool {
	return vfs.IsNoSpace(err) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// isBenign reports whether a healthy disk can return err.
func isBenign(err error) bool {
	return vfs.IsNotExist(err) || errors.Is(err, os.ErrExist) || isExhausted(err) ||
		errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.EISDIR)
}

// reconcile returns the result of a change, after it has dropped the copies that had another one.
// Copies without space are dropped only if two others have made the change; otherwise, if the
// caller can take the change back (undoable), it fails.
func reconcile[T any](m *Mirror, copies []*replica, out []outcome[T], undoable bool) error {
	var exists, short, usual error
	done := 0
	for _, o := range out {
		switch {
		case o.err == nil:
			done++
		case errors.Is(o.err, os.ErrExist): // a copy on which the name is free has lost a file
			exists = o.err
		case isExhausted(o.err):
			short = o.err
		case isBenign(o.err):
			usual = o.err
		}
	}
	var result error
	keep := func(err error) bool { return err == nil }
	switch {
	case exists != nil:
		result, keep = exists, func(err error) bool { return errors.Is(err, os.ErrExist) }
	case short != nil && (done == 0 || done == 1 && undoable):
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

// queryCopies runs an operation that changes nothing on all copies, and returns the values of those
// that succeeded. It drops the copies that are broken or slow.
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
			_ = m.drop(copies[i], o.err) // the next change reports it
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

// lockNames begins an operation that changes or resolves names.
func (m *Mirror) lockNames() (unlock func()) {
	m.gate.RLock()
	m.naming.Lock()
	return func() { m.naming.Unlock(); m.gate.RUnlock() }
}

// touch tells a running renewal that names have changed, with everything below them.
func (m *Mirror) touch(names ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.touched != nil {
		for _, name := range names {
			m.touched[path.Clean(name)] = true
		}
	}
}

// rename gives the open files at or below from their new names. With to "", they have none.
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

// apply runs a change of names on all copies. Names are locked.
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

// undoCreation removes a new name from the copies that had space for it.
func (m *Mirror) undoCreation(name string) {
	_ = m.remove(name, vfs.FS.Remove) // the caller reports the lack of space
}

func (m *Mirror) remove(name string, op func(vfs.FS, string) error) error {
	defer m.touch(name)
	copies, out := m.apply(func(r *replica) error { return op(r.disk.FS, r.name(name)) })
	if slices.ContainsFunc(out, func(o outcome[struct{}]) bool { return o.err == nil }) {
		for i := range out {
			if vfs.IsNotExist(out[i].err) { // the outcome is the same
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

// The methods of vfs.FS. Those that open files are in mirrorfile.go.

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
	return reconcile(m, copies, out, true) // a spare empty directory is harmless
}

// Lock only creates the file: the Set has locked the data directories.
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
