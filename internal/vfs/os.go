package vfs

import (
	"os"

	pvfs "github.com/cockroachdb/pebble/v2/vfs"
)

// OS returns the operating system's file system. It is Pebble's default implementation with
// OpenFile added.
func OS() FS { return withFaultFile(osFS{pvfs.Default}) }

type osFS struct{ FS }

var _ interface {
	FS
	Opener
} = osFS{}

// OpenFile implements Opener with os.OpenFile.
func (osFS) OpenFile(name string, flag int, perm os.FileMode) (File, error) {
	f, err := os.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	if flag&ODirect != 0 {
		return newDirectFile(f, flag)
	}
	return newOSFile(f), nil
}

func (osFS) Unwrap() FS { return nil }

// osFile adapts an *os.File to File. The platform-specific types that embed it add methods such as
// SyncData and Preallocate.
type osFile struct {
	*os.File
}

func (f osFile) Stat() (FileInfo, error) {
	fi, err := f.File.Stat()
	if err != nil {
		return nil, err
	}
	return fileInfo{fi}, nil
}

type fileInfo struct{ os.FileInfo }

// DeviceID returns a zero id. Pebble uses the id, but gets it from FS.Stat, which its own
// implementation serves.
func (fileInfo) DeviceID() pvfs.DeviceID { return pvfs.DeviceID{} }
