//go:build unix

package process

import (
	"fmt"
	"io"
	"os"
	"syscall"
)

// IntoJournal says that w is systemd's journal, which keeps what it gets and shows it to others.
// JOURNAL_STREAM is device and inode of standard error when that goes there, else of standard
// output (systemd.exec(5)); a shell or a pipe in between leaves the variable and has other ones.
func IntoJournal(w io.Writer, stderr *os.File, stream string) bool {
	f, ok := w.(*os.File)
	if !ok || stream == "" {
		return false
	}
	if fileID(f) == stream {
		return true
	}
	st, err := f.Stat() // both may go there by sockets of their own
	return err == nil && st.Mode()&os.ModeSocket != 0 && fileID(stderr) == stream
}

// fileID is DEVICE:INODE; empty: not known.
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
