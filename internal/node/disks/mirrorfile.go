package disks

import (
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"time"

	"minikv/internal/vfs"
)

// handle is a mirrored file's open file on one copy of the metadata.
type handle struct {
	*replica
	file vfs.File
}

// mirrorFile is an open file of a Mirror.
type mirrorFile struct {
	m      *Mirror
	reopen func(fs vfs.FS, name string) (vfs.File, error) // opens the file on a newly added copy
	pos    int64                                          // the offset for Read and Write

	// The following fields are guarded by m.mu.
	name    string   // empty if the file was removed
	handles []handle // the slice is replaced, never modified
}

var errNoCopy = errors.New("no current copy of the metadata has this file")

type opener = func(fs vfs.FS, name string) (vfs.File, error)

func withFlags(flag int, perm os.FileMode) opener {
	return func(fs vfs.FS, name string) (vfs.File, error) { return vfs.OpenFile(fs, name, flag, perm) }
}

// open opens a file on all copies. The caller must have called lockNames.
func (m *Mirror) open(name string, open, reopen opener) (vfs.File, error) {
	if err := m.err(); err != nil {
		return nil, err
	}
	copies := m.current()
	out := runOnCopies(m, copies, func(i int) (vfs.File, error) { return open(copies[i].disk.FS, copies[i].name(name)) },
		func(f vfs.File) { f.Close() })
	err := reconcile(m, copies, out, true)
	f := &mirrorFile{m: m, reopen: reopen, name: path.Clean(name)}
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, o := range out {
		if o.err == nil && err == nil && !copies[i].dropped.Load() {
			f.handles = append(f.handles, handle{copies[i], o.value})
		} else if o.err == nil {
			go o.value.Close()
		}
	}
	if err != nil {
		return nil, err
	}
	m.files[f] = struct{}{}
	return f, nil
}

// create is like open, for a call that may create or truncate the file. replaces is true if the
// call always creates a new file.
func (m *Mirror) create(name string, replaces bool, open opener) (vfs.File, error) {
	defer m.lockNames()()
	defer m.touch(name)
	if replaces {
		m.rename(name, "")
	} else if _, err := m.Stat(name); vfs.IsNotExist(err) {
		replaces = true
	}
	f, err := m.open(name, open, withFlags(os.O_RDWR, 0))
	if isExhausted(err) && replaces {
		m.undoCreation(name)
	}
	return f, err
}

func (m *Mirror) OpenFile(name string, flag int, perm os.FileMode) (vfs.File, error) {
	if flag&(os.O_CREATE|os.O_TRUNC) != 0 {
		return m.create(name, false, withFlags(flag, perm))
	}
	defer m.lockNames()()
	return m.open(name, withFlags(flag, perm), withFlags(flag, perm))
}

func (m *Mirror) Create(name string, c vfs.Category) (vfs.File, error) {
	return m.create(name, true, func(fs vfs.FS, name string) (vfs.File, error) { return fs.Create(name, c) })
}

func (m *Mirror) Open(name string, _ ...vfs.OpenOption) (vfs.File, error) {
	return m.OpenFile(name, os.O_RDONLY, 0)
}

func (m *Mirror) OpenReadWrite(name string, _ vfs.Category, _ ...vfs.OpenOption) (vfs.File, error) {
	return m.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o666)
}

func (m *Mirror) OpenDir(name string) (vfs.File, error) {
	defer m.lockNames()()
	return m.open(name, vfs.FS.OpenDir, vfs.FS.OpenDir)
}

func (m *Mirror) ReuseForWrite(from, to string, c vfs.Category) (vfs.File, error) {
	if err := m.Rename(from, to); err != nil {
		return nil, err
	}
	return m.OpenReadWrite(to, c)
}

// current returns the file's handles, and the copies that they belong to.
func (f *mirrorFile) current() (handles []handle, copies []*replica, err error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	for _, h := range f.handles {
		if !h.dropped.Load() {
			handles, copies = append(handles, h), append(copies, h.replica)
		}
	}
	if _, open := f.m.files[f]; !open {
		err = os.ErrClosed
	} else if len(handles) == 0 {
		err = errNoCopy
	}
	return handles, copies, err
}

// change applies op to the file on all copies. writes must be true if op changes the file's
// content.
func (f *mirrorFile) change(writes bool, op func(vfs.File) error) error {
	m := f.m
	m.gate.RLock()
	defer m.gate.RUnlock()
	if err := m.err(); err != nil {
		return err
	}
	handles, copies, err := f.current()
	if err != nil {
		return err
	}
	out := runOnCopies(m, copies, func(i int) (struct{}, error) { return struct{}{}, op(handles[i].file) }, nil)
	m.mu.Lock()
	if writes && m.touched != nil {
		m.touched[f.name] = true
	}
	m.mu.Unlock()
	return reconcile(m, copies, out, true)
}

func (f *mirrorFile) WriteAt(p []byte, off int64) (int, error) {
	own := slices.Clone(p) // A slow copy may still read the buffer after the call returns.
	err := f.change(true, func(file vfs.File) error {
		_, err := file.WriteAt(own, off)
		return err
	})
	if err != nil {
		return 0, err
	}
	return len(p), nil
}

func (f *mirrorFile) Write(p []byte) (int, error) {
	n, err := f.WriteAt(p, f.pos)
	f.pos += int64(n)
	return n, err
}

func (f *mirrorFile) Sync() error     { return f.sync(vfs.File.Sync) }
func (f *mirrorFile) SyncData() error { return f.sync(vfs.File.SyncData) }

func (f *mirrorFile) sync(op func(vfs.File) error) error {
	err := f.change(false, op)
	f.m.syncedAt.Store(new(time.Now()))
	return err
}

func (f *mirrorFile) SyncTo(int64) (bool, error) { return true, f.SyncData() }

func (f *mirrorFile) Preallocate(off, length int64) error {
	return f.change(false, func(file vfs.File) error { return file.Preallocate(off, length) })
}

func (f *mirrorFile) Fallocate(length int64) error {
	return f.change(true, func(file vfs.File) error { return vfs.Preallocate(file, length) })
}

// ReadAt reads from the first copy that works, and drops copies whose read fails or is too slow.
func (f *mirrorFile) ReadAt(p []byte, off int64) (int, error) {
	for {
		handles, _, err := f.current()
		if err != nil {
			return 0, err
		}
		h := handles[0]
		if len(handles) == 1 {
			return h.file.ReadAt(p, off)
		}
		if vfs.ReadCached(h.file, p, off) == len(p) {
			return len(p), nil
		}
		n, err := readDetached(p, off, func(b []byte, off int64) (int, bool, error) { return f.m.readWithinLag(h.file, b, off) })
		if err == nil || err == io.EOF {
			return n, err
		}
		if _, _, closed := f.current(); closed != nil {
			return 0, closed
		}
		if err := f.m.drop(h.replica, err); err != nil {
			return 0, err
		}
	}
}

func (m *Mirror) readWithinLag(file vfs.File, b []byte, off int64) (n int, finished bool, err error) {
	done := make(chan outcome[int], 1)
	go func() {
		n, err := file.ReadAt(b, off)
		done <- outcome[int]{n, err}
	}()
	t := time.NewTicker(m.patience() / lagSteps)
	defer t.Stop()
	for range lagSteps {
		select {
		case o := <-done:
			return o.value, true, o.err
		case <-t.C:
		}
	}
	return 0, false, m.errLagging()
}

func (f *mirrorFile) Read(p []byte) (int, error) {
	n, err := f.ReadAt(p, f.pos)
	f.pos += int64(n)
	if n > 0 && err == io.EOF {
		err = nil
	}
	return n, err
}

func (f *mirrorFile) Stat() (vfs.FileInfo, error) {
	handles, copies, err := f.current()
	if err != nil {
		return nil, err
	}
	return first(queryCopies(f.m, copies, func(i int) (vfs.FileInfo, error) { return handles[i].file.Stat() }))
}

func (f *mirrorFile) Prefetch(int64, int64) error { return nil }

func (f *mirrorFile) Fd() uintptr { return vfs.InvalidFd }

func (f *mirrorFile) Close() error {
	f.m.mu.Lock()
	handles := f.handles
	f.handles = nil
	delete(f.m.files, f)
	f.m.mu.Unlock()
	if len(handles) == 0 {
		return nil
	}
	copies := make([]*replica, len(handles))
	for i, h := range handles {
		copies[i] = h.replica
	}
	_, err := queryCopies(f.m, copies, func(i int) (struct{}, error) { return struct{}{}, handles[i].file.Close() })
	return err
}
