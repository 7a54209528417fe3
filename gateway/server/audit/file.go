package audit

import (
	"os"
	"sync"

	"minikv/internal/errs"
)

// file is the audit log file, to which complete lines are appended.
type file struct {
	name string

	mu   sync.Mutex
	f    *os.File
	torn bool // the file ends in a partial line
}

func openFile(name string) (*file, error) {
	f := &file{name: name}
	return f, f.reopen()
}

// reopen opens the file by name and closes the previous descriptor, if any. Log rotation needs this
// after it has renamed the file.
func (f *file) reopen() error {
	next, err := os.OpenFile(f.name, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil { // a pipe or a terminal may be write-only
		next, err = os.OpenFile(f.name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	}
	if err != nil {
		return errs.Wrap("audit", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.f != nil {
		_ = f.f.Close() // writes are unbuffered, so nothing is left to flush
	}
	f.f, f.torn = next, endsMidLine(next)
	return nil
}

// endsMidLine reports whether f ends in a partial line, which a killed process or a full disk can
// leave behind.
func endsMidLine(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return false
	}
	var last [1]byte
	_, err = f.ReadAt(last[:], info.Size()-1)
	return err == nil && last[0] != '\n'
}

// write appends lines and returns how many of them were not written completely. It first terminates
// a partial line left by an earlier failure.
func (f *file) write(lines []byte) (lost int, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.torn {
		if _, err := f.f.Write([]byte("\n")); err != nil {
			return countLines(lines), err
		}
		f.torn = false
	}
	n, err := f.f.Write(lines)
	f.torn = err != nil && n > 0
	return countLines(lines[n:]), err
}

func (f *file) close() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.f.Close()
}
