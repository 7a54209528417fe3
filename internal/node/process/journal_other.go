//go:build !unix

package process

import (
	"io"
	"os"
)

func IntoJournal(io.Writer, *os.File, string) bool { return false }
