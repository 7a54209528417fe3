//go:build unix

package process

import "syscall"

// descriptors is how many files and connections the process may have open; the Go runtime has
// raised it as far as allowed.
func Descriptors() uint64 {
	var r syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &r); err != nil {
		return 1024 // the usual least
	}
	return uint64(r.Cur)
}
