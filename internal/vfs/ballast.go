package vfs

import (
	"crypto/rand"
	"errors"
	"os"
	"sync/atomic"
)

// Ballast is a file that only occupies disk space, so that its owner can release that space when
// the disk is full. Only Size is safe for concurrent use.
type Ballast struct {
	fs   FS
	name string
	size atomic.Int64
}

// OpenBallast returns the ballast with the given file name, which need not exist.
func OpenBallast(fs FS, name string) *Ballast {
	b := &Ballast{fs: fs, name: name}
	if info, err := fs.Stat(name); err == nil {
		b.size.Store(occupied(info))
	}
	return b
}

// occupied returns how much of a file's size takes disk space.
func occupied(info FileInfo) int64 { return min(info.Size(), Allocated(info)) }

// Size returns the number of bytes that Release frees.
func (b *Ballast) Size() int64 { return b.size.Load() }

// Resize makes the file occupy size bytes. A ballast that cannot grow keeps the space that it has.
func (b *Ballast) Resize(size int64) error {
	if size == b.Size() {
		return nil
	}
	if size < b.Size() || b.Size() == 0 {
		if err := b.Release(); err != nil {
			return err
		}
	}
	isNew := b.Size() == 0
	if err := b.grow(size); err != nil {
		if isNew {
			return errors.Join(err, b.Release())
		}
		return err
	}
	b.size.Store(size)
	if isNew {
		return SyncDir(b.fs, b.fs.PathDir(b.name))
	}
	return nil
}

func (b *Ballast) grow(size int64) error {
	f, err := OpenFile(b.fs, b.name, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := Occupy(f, size); err != nil {
		return err
	}
	return f.Sync()
}

// Release removes the file.
func (b *Ballast) Release() error {
	if err := b.fs.Remove(b.name); err != nil && !IsNotExist(err) {
		return err
	}
	b.size.Store(0)
	return nil
}

// Occupy makes a file without useful content take size bytes of disk space. Some file systems, such
// as ZFS, accept a preallocation but reserve nothing, and compress zeros. It writes random bytes
// there.
func Occupy(f File, size int64) error {
	if err := Preallocate(f, size); err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if occupied(info) >= size {
		return nil
	}
	const step = 1 << 20
	noise := make([]byte, step)
	for off := occupied(info) / step * step; off < size; off += step {
		rand.Read(noise)
		if _, err := f.WriteAt(noise[:min(step, size-off)], off); err != nil {
			return err
		}
	}
	return nil
}
