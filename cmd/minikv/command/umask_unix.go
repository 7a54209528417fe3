//go:build unix

package command

import (
	"os"
	"syscall"
)

// umask returns the umask of the process. The only way to read it is to set it, so it is briefly
// changed.
func umask() os.FileMode {
	m := syscall.Umask(0o077)
	syscall.Umask(m)
	return os.FileMode(m)
}
