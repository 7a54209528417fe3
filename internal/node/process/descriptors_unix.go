//go:build unix

package process

import "syscall"

// Descriptors returns the number of files and connections that the process may have open. The Go
// runtime has already raised this limit as far as allowed.
func Descriptors() uint64 {
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		return 1024 // the usual default limit
	}
	return uint64(r.Cur)
}
