package vfs

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// Punch returns length bytes at off to the file system. They then read as zeros, and the file keeps
// its size. Until the file is synced, a crash may undo any part of the hole. The error matches
// errors.ErrUnsupported if the file system cannot free space in this way.
func Punch(f File, off, length int64) error {
	if p, ok := f.(interface{ Punch(off, length int64) error }); ok {
		return p.Punch(off, length)
	}
	return errors.ErrUnsupported
}

// Truncate sets the size of a file from OpenFile.
func Truncate(f File, size int64) error {
	if t, ok := f.(interface{ Truncate(size int64) error }); ok {
		return t.Truncate(size)
	}
	return errors.ErrUnsupported
}

// CanPunch tests with a temporary file in dir whether Punch works there, and leaves the bytes
// around a hole unchanged. An error means that the test could not be made.
func CanPunch(fs FS, dir string) (bool, error) {
	const page = DirectAlign
	name := fs.PathJoin(dir, "holes.tmp")
	f, err := OpenFile(fs, name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return false, err
	}
	defer fs.Remove(name)
	defer f.Close()
	want := bytes.Repeat([]byte{0xff}, 3*page)
	if _, err := f.WriteAt(bytes.Clone(want), 0); err != nil {
		return false, err
	}
	err = Punch(f, page, page)
	if errors.Is(err, errors.ErrUnsupported) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	clear(want[page : 2*page])
	got, err := ReadFile(fs, name, 4*page)
	return bytes.Equal(got, want), err
}

// Allocated returns the bytes of disk space that a file takes, as du counts them. If the system
// does not report them, it returns the file's size.
func Allocated(info fs.FileInfo) int64 {
	if m, ok := info.(memInfo); ok {
		return m.allocated
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(st.Blocks) * 512
	}
	return info.Size()
}

// HardLinked reports whether a file is known to have more than one name.
func HardLinked(info fs.FileInfo) bool {
	if m, ok := info.(memInfo); ok {
		return m.hardLinked
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && st.Nlink > 1
}
