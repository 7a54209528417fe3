//go:build !linux

package vfs

import "os"

// ODirect is the OpenFile flag for direct I/O. It is 0 on systems that do not support it.
const ODirect = 0

func newOSFile(f *os.File) File { return plainFile{osFile{f}} }

type plainFile struct{ osFile }

func (f plainFile) SyncData() error              { return f.Sync() }
func (f plainFile) SyncTo(int64) (bool, error)   { return true, f.Sync() }
func (plainFile) Preallocate(int64, int64) error { return nil }
func (plainFile) Prefetch(int64, int64) error    { return nil }

// IsInMemory reports whether a directory of the operating system is known to be on a tmpfs.
func IsInMemory(string) bool { return false }

func disableReadahead([]byte) {}
