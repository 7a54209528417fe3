package consensus

import (
	"time"

	"github.com/hashicorp/raft-wal/types"

	"minikv/internal/vfs"
)

// firstSegment is the first segment of a new log, before which no spare could be made. A start does
// not wait until it is filled with zeros: they are written later, where nothing was appended yet.
type firstSegment struct {
	types.WritableFile

	sem     chan struct{} // full while something is written; a mutex would stop simulated time
	written int64         // up to here
	closed  bool
	failed  error // of a sync; the system tells it once, and it may be of what others wrote
}

func newFirstSegment(f types.WritableFile) *firstSegment {
	return &firstSegment{WritableFile: f, sem: make(chan struct{}, 1)}
}

func (f *firstSegment) lock()   { f.sem <- struct{}{} }
func (f *firstSegment) unlock() { <-f.sem }

// Close implements io.Closer.
func (f *firstSegment) Close() error {
	f.lock()
	defer f.unlock()
	f.closed = true
	return f.WritableFile.Close()
}

// WriteAt implements io.WriterAt.
func (f *firstSegment) WriteAt(p []byte, off int64) (int, error) {
	f.lock()
	defer f.unlock()
	n, err := f.WritableFile.WriteAt(p, off)
	f.written = max(f.written, off+int64(n))
	return n, err
}

// Sync makes durable what was appended, or fails if any sync before it has.
func (f *firstSegment) Sync() error {
	f.lock()
	defer f.unlock()
	return f.sync()
}

func (f *firstSegment) sync() error {
	if f.failed == nil {
		f.failed = f.WritableFile.Sync()
	}
	return f.failed
}

const (
	firstFillAfter = time.Second // the first requests are not to wait for it
	firstFillStep  = 256 << 10   // nor is any later one, for long
)

// fill writes zeros up to size. rest waits, and says whether to go on. After an error nobody knows
// what is on disk, as after one of an append.
func (f *firstSegment) fill(size int64, rest func(time.Duration) bool) error {
	zeros := vfs.AlignedBuffer(firstFillStep)
	for wait := firstFillAfter; rest(wait); wait = time.Millisecond {
		if done, err := f.step(zeros, size); done || err != nil {
			return err
		}
	}
	return nil
}

func (f *firstSegment) step(zeros []byte, size int64) (done bool, err error) {
	f.lock()
	defer f.unlock()
	if f.closed || f.written >= size {
		return true, nil
	}
	n, err := f.WritableFile.WriteAt(zeros[:min(size-f.written, int64(len(zeros)))], f.written)
	f.written += int64(n)
	if vfs.IsNoSpace(err) {
		return true, nil // nothing is lost: appends find out for themselves
	}
	if err == nil {
		err = f.sync()
	}
	return false, err
}
