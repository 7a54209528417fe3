package audit

import (
	"os"
	"sync"

	"minikv/internal/errs"
)

// file is appended to, in whole lines.
type file struct {
	name string

	mu   sync.Mutex
	f    *os.File
	torn bool // the last line has no end
}

func openFile(name string) (*file, error) {
	f := &file{name: name}
	return f, f.reopen()
}

// reopen opens the file's name anew, after the file was moved away.
func (f *file) reopen() error {
	next, err := os.OpenFile(f.name, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if err != nil { // a pipe or a terminal may not be for reading
		next, err = os.OpenFile(f.name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	}
	if err != nil {
		return errs.Wrap("audit", err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.f != nil {
		_ = f.f.Close() // each line was written whole
	}
	f.f, f.torn = next, endsMidLine(next)
	return nil
}

// endsMidLine says whether the file ends within a line, as a killed process or a full disk may
// leave it.
func endsMidLine(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return false
	}
	var last [1]byte
	_, err = f.ReadAt(last[:], info.Size()-1)
	return err == nil && last[0] != '\n'
}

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
