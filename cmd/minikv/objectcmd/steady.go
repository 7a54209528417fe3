package objectcmd

import (
	"errors"
	"io"
	"os"

	"minikv/internal/digest/crc32c"
)

// steadyFile reads a regular file up to the size that it had when it was opened, so that a growing
// file has a definite upload. It fails with errChanged rather than give a mixture of old and new
// contents. Times cannot tell an append from a rewrite, so it reads a changed file again.
type steadyFile struct {
	file      *os.File
	opened    state
	isSettled bool
	// mustRest refuses growth too, because after a rewrite it means that the file is not complete.
	mustRest bool
}

func newSteadyFile(f *os.File) (*steadyFile, error) {
	opened, err := openFileState(f)
	return &steadyFile{file: f, opened: opened, isSettled: opened.isSettled()}, err
}

// FixedLength returns the contents of a regular file as a steadyFile reads them. A file of size 0
// is read to its end, because those in /proc have contents.
func FixedLength(f *os.File) (body io.Reader, size int64, err error) {
	steady, err := newSteadyFile(f)
	if err != nil {
		return nil, 0, err
	}
	return steady.contents(), steady.opened.size, nil
}

func (f *steadyFile) contents() io.Reader {
	if f.opened.size == 0 {
		return f.file
	}
	return io.NewSectionReader(f.section(0, f.opened.size), 0, f.opened.size)
}

func (f *steadyFile) section(offset, length int64) *section {
	return &section{steadyFile: f, start: offset, end: offset + length}
}

// isUntouched reports whether the times of the file show that nobody has written to it.
func (f *steadyFile) isUntouched() bool {
	now, err := openFileState(f.file)
	return err == nil && f.isSettled && f.opened.unchangedIn(now)
}

// verify returns errChanged unless the sections still have the contents that were read last.
func (f *steadyFile) verify(sections ...*section) error {
	if f.isUntouched() {
		return nil
	}
	if f.mustRest {
		return errChanged
	}
	for _, s := range sections {
		h := crc32c.New()
		if _, err := io.Copy(h, io.NewSectionReader(f.file, s.start, s.end-s.start)); err != nil {
			return err
		}
		if h.Sum32() != s.sum {
			return errChanged
		}
	}
	return nil
}

// section is a part of a steadyFile. It must be read in order, but may be read several times.
type section struct {
	*steadyFile
	start, end int64
	sum        uint32
}

// ReadAt withholds the last bytes if the section was rewritten, so that the server stores nothing.
func (s *section) ReadAt(p []byte, offset int64) (int, error) {
	n, err := s.file.ReadAt(p, offset)
	if errors.Is(err, io.EOF) && !s.isUntouched() {
		return 0, errChanged
	}
	if offset == s.start {
		s.sum = 0
	}
	s.sum = crc32c.Update(s.sum, p[:n])
	if offset+int64(n) != s.end {
		return n, err
	}
	if err := s.verify(s); err != nil {
		return 0, err
	}
	return n, nil
}
