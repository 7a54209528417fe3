package vfs

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"

	pvfs "github.com/cockroachdb/pebble/v2/vfs"
)

// Features says which optional features of a file system work. OpenDirect, Map and Preallocate fall
// back by themselves, so they do not depend on a probe. See also CanPunch.
type Features struct {
	DirectIO      bool
	Mapping       bool
	Preallocation bool
}

const (
	probeName  = "probe.tmp"
	probeBytes = 16 * DirectAlign
)

// Probe tries each feature on a temporary file in dir, a directory of the operating system. An
// error means that the test could not be made, as on a full disk.
func Probe(dir string) (Features, error) {
	fs, name := osFS{pvfs.Default}, filepath.Join(dir, probeName)
	f, err := fs.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return Features{}, err
	}
	defer fs.Remove(name)
	defer f.Close()

	var has Features
	if has.Preallocation, err = probePreallocation(f); err != nil {
		return Features{}, err
	}
	page := AlignedBuffer(DirectAlign)
	rand.Read(page) // crypto/rand.Read never fails
	if has.DirectIO, err = probeDirectWrite(fs, name, page); err != nil {
		return Features{}, err
	}
	has.Mapping = probeMapping(f, page)
	return has, nil
}

// probePreallocation counts the blocks, because ZFS reports success without reserving any.
func probePreallocation(f File) (bool, error) {
	if err := Preallocate(f, probeBytes); err != nil {
		return false, err
	}
	info, err := f.Stat()
	if err != nil {
		return false, err
	}
	return Allocated(info) >= probeBytes, nil
}

// probeDirectWrite writes the first page of a file, and reports whether that was a direct write.
func probeDirectWrite(fs FS, name string, page []byte) (bool, error) {
	f, _, err := OpenDirect(fs, name, os.O_RDWR, 0)
	if err != nil {
		return false, err
	}
	defer f.Close()
	if _, err := f.WriteAt(page, 0); err != nil {
		return false, err
	}
	direct, ok := f.(*directFile)
	return ok && !direct.refused.Load(), nil
}

// probeMapping reports whether a mapping of f shows its first page.
func probeMapping(f File, page []byte) bool {
	mapped, unmap, err := MapShared(f, int64(len(page)))
	if mapped == nil || err != nil {
		return false
	}
	defer unmap()
	equal := false
	err = Guard(func() { equal = bytes.Equal(mapped, page) })
	return err == nil && equal
}
