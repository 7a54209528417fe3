//go:build !unix

package process

import (
	"io"
	"os"
)

// IntoJournal returns false, because this platform has no systemd journal.
func IntoJournal(io.Writer, *os.File, string) bool { return false }
