//go:build unix

package process

import (
	"fmt"
	"io"
	"os"
	"syscall"
)

// IntoJournal reports whether w writes to the systemd journal, which stores its input and shows it
// to other users. stream is the value of JOURNAL_STREAM: the device and inode of standard error if
// that goes to the journal, or else of standard output (systemd.exec(5)). The variable alone proves
// nothing, because it is inherited when a shell or a pipe redirects the output.
func IntoJournal(w io.Writer, stderr *os.File, stream string) bool {
	f, ok := w.(*os.File)
	if !ok || stream == "" {
		return false
	}
	if fileID(f) == stream {
		return true
	}
	st, err := f.Stat() // stdout and stderr may each have their own socket to the journal
	return err == nil && st.Mode()&os.ModeSocket != 0 && fileID(stderr) == stream
}

// fileID returns "DEVICE:INODE" for a file, or "" if they are unknown.
func fileID(f *os.File) string {
	st, err := f.Stat()
	if err != nil {
		return ""
	}
	s, ok := st.Sys().(*syscall.Stat_t)
	if !ok {
		return ""
	}
	return fmt.Sprintf("%d:%d", s.Dev, s.Ino)
}
