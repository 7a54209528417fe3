package vfs

import (
	"errors"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
)

// directFile is a file of the operating system that was opened with ODirect. Some file systems
// accept that flag and then refuse the writes: mergerfs before 2.36 refuses all, and a disk with
// sectors above DirectAlign refuses some. After a refusal, writes go through the page cache.
//
// That takes a second descriptor, because a FUSE server does not learn of a change of flags. A sync
// of either descriptor covers the writes of both.
type directFile struct {
	File    // the descriptor without ODirect
	direct  File
	refused atomic.Bool
}

// newDirectFile takes over f, which was opened with the given flags.
func newDirectFile(f *os.File, flag int) (File, error) {
	buffered, err := os.OpenFile(f.Name(), flag&^(ODirect|os.O_CREATE|os.O_EXCL|os.O_TRUNC), 0)
	if err != nil {
		f.Close()
		return nil, err
	}
	return &directFile{File: newOSFile(buffered), direct: newOSFile(f)}, nil
}

// refusesDirect reports whether err is how a file system refuses direct I/O.
func refusesDirect(err error) bool {
	return errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.ENOTSUP)
}

// transfer runs a read or write with direct I/O, and repeats it without if it is refused. The
// refusal of a transfer that is not aligned is the caller's fault, and is returned.
func (f *directFile) transfer(aligned bool, op func(File) (int, error)) (int, error) {
	if !f.refused.Load() {
		n, err := op(f.direct)
		if !aligned || !refusesDirect(err) {
			return n, err
		}
		f.refused.Store(true)
	}
	return op(f.File)
}

func (f *directFile) ReadAt(p []byte, off int64) (int, error) {
	return f.transfer(IsAligned(p, off), func(file File) (int, error) { return file.ReadAt(p, off) })
}

func (f *directFile) WriteAt(p []byte, off int64) (int, error) {
	return f.transfer(IsAligned(p, off), func(file File) (int, error) { return file.WriteAt(p, off) })
}

func (f *directFile) WriteVAt(bufs [][]byte, off int64) (int, error) {
	aligned := !slices.ContainsFunc(bufs, func(b []byte) bool { return !IsAligned(b, off) })
	return f.transfer(aligned, func(file File) (int, error) { return WriteVAt(file, bufs, off) })
}

func (f *directFile) Fallocate(length int64) error      { return Preallocate(f.File, length) }
func (f *directFile) Punch(off, length int64) error     { return Punch(f.File, off, length) }
func (f *directFile) Truncate(size int64) error         { return Truncate(f.File, size) }
func (f *directFile) StartSync(off, length int64) error { return StartSync(f.File, off, length) }

func (f *directFile) Close() error { return errors.Join(f.direct.Close(), f.File.Close()) }
