package disks

import (
	"slices"
	"sync"

	"minikv/internal/vfs"
)

// guardFile is an open file of a Guard.
//
// A write that was abandoned after a timeout may still read its caller's buffer. That is harmless,
// because the write was not acknowledged, and its bytes are verified like those of a write that a
// crash has torn.
type guardFile struct {
	g   *Guard
	raw vfs.File
}

// The sizes of the pooled buffers for reads that may have to wait for the disk.
const (
	readSmall = 128 << 10
	readLarge = 1<<20 + readSmall
)

var readBuffers = [2]sync.Pool{
	{New: func() any { return new(vfs.AlignedBuffer(readSmall)) }},
	{New: func() any { return new(vfs.AlignedBuffer(readLarge)) }},
}

// readDetached fills p through a pooled buffer, so that an abandoned read cannot write to p later
// (K5). read reports whether it has finished with the buffer. If it has not, the buffer is not
// returned to the pool.
func readDetached(p []byte, off int64, read func(b []byte, off int64) (n int, finished bool, err error)) (total int, err error) {
	pool := &readBuffers[0]
	if len(p) > readSmall {
		pool = &readBuffers[1]
	}
	buf := pool.Get().(*[]byte)
	for total < len(p) && err == nil {
		var n int
		var finished bool
		if n, finished, err = read((*buf)[:min(len(*buf), len(p)-total)], off+int64(total)); !finished {
			return total, err
		}
		total += copy(p[total:], (*buf)[:n])
	}
	pool.Put(buf)
	return total, err
}

// ReadCached implements the optional interface of vfs.ReadCached.
func (f *guardFile) ReadCached(p []byte, off int64) int {
	if f.g.Err() != nil {
		return 0
	}
	return vfs.ReadCached(f.raw, p, off)
}

// DropCache implements the optional interface of vfs.DropCache.
func (f *guardFile) DropCache() {
	_ = f.change(func() error { vfs.DropCache(f.raw); return nil }) // If the disk has failed, the next read reports that.
}

func (f *guardFile) ReadAt(p []byte, off int64) (int, error) {
	cached := f.ReadCached(p, off)
	if cached == len(p) {
		return cached, nil
	}
	n, err := readDetached(p[cached:], off+int64(cached), func(b []byte, off int64) (int, bool, error) {
		n, err := guarded(f.g, func() (int, error) { return f.raw.ReadAt(b, off) })
		if failed := f.g.Err(); failed != nil {
			return 0, false, failed
		}
		return n, true, err
	})
	return cached + n, err
}

func (f *guardFile) Read(p []byte) (int, error) {
	b := make([]byte, len(p))
	n, err := guarded(f.g, func() (int, error) { return f.raw.Read(b) })
	return copy(p, b[:n]), err
}

func (f *guardFile) write(op func() (int, error)) (int, error) {
	return guarded(f.g, func() (int, error) {
		n, err := op()
		return n, f.g.check(err)
	})
}

func (f *guardFile) change(op func() error) error {
	_, err := f.write(func() (int, error) { return 0, op() })
	return err
}

func (f *guardFile) Write(p []byte) (int, error) {
	return f.write(func() (int, error) { return f.raw.Write(p) })
}

func (f *guardFile) WriteAt(p []byte, off int64) (int, error) {
	return f.write(func() (int, error) { return f.raw.WriteAt(p, off) })
}

func (f *guardFile) WriteVAt(bufs [][]byte, off int64) (int, error) {
	bufs = slices.Clone(bufs)
	return f.write(func() (int, error) { return vfs.WriteVAt(f.raw, bufs, off) })
}

func (f *guardFile) Sync() error     { return f.change(f.raw.Sync) }
func (f *guardFile) SyncData() error { return f.change(f.raw.SyncData) }

func (f *guardFile) SyncTo(int64) (bool, error) { return true, f.SyncData() }

func (f *guardFile) StartSync(off, length int64) error {
	return f.change(func() error { return vfs.StartSync(f.raw, off, length) })
}

func (f *guardFile) Preallocate(off, length int64) error {
	return f.change(func() error { return f.raw.Preallocate(off, length) })
}

func (f *guardFile) Fallocate(length int64) error {
	return f.change(func() error { return vfs.Preallocate(f.raw, length) })
}

func (f *guardFile) Punch(off, length int64) error {
	return f.change(func() error { return vfs.Punch(f.raw, off, length) })
}

func (f *guardFile) Truncate(size int64) error {
	return f.change(func() error { return vfs.Truncate(f.raw, size) })
}

func (f *guardFile) Stat() (vfs.FileInfo, error) { return guarded(f.g, f.raw.Stat) }

func (f *guardFile) Prefetch(off, length int64) error {
	_, err := guarded(f.g, func() (int, error) { return 0, f.raw.Prefetch(off, length) })
	return err
}

func (f *guardFile) Fd() uintptr { return f.raw.Fd() }

// Close closes the file. It returns nil on a failed disk, whose files are already closed.
func (f *guardFile) Close() error {
	err := f.change(func() error {
		f.g.mu.Lock()
		_, open := f.g.files[f]
		delete(f.g.files, f)
		f.g.mu.Unlock()
		if !open {
			return nil
		}
		return f.raw.Close()
	})
	if f.g.Err() != nil {
		return nil
	}
	return err
}
