package vfs

import (
	"errors"
	"os"
	"syscall"
)

// Chmod sets the permission bits of a file. The error matches errors.ErrUnsupported if the file is
// not one of the operating system.
func Chmod(fs FS, name string, perm os.FileMode) error {
	f, err := fs.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if f.Fd() == InvalidFd {
		return errors.ErrUnsupported
	}
	return os.NewSyscallError("chmod", syscall.Fchmod(int(f.Fd()), uint32(perm)))
}

// IsSymlink reports whether name is a symbolic link. Only the operating system's file system has
// those.
func IsSymlink(fs FS, name string) bool {
	target, err := fs.Stat(name)
	if err != nil || target.Sys() == nil {
		return false
	}
	link, err := os.Lstat(name)
	return err == nil && link.Mode()&os.ModeSymlink != 0
}
