//go:build !linux

package harness

import (
	"os"
	"testing"
)

// OpenTerminal skips the test, because the harness opens pseudo-terminals only on Linux.
func OpenTerminal(t testing.TB) (screen, terminal *os.File) {
	t.Skip("the test needs a pseudo-terminal of Linux")
	return nil, nil
}
