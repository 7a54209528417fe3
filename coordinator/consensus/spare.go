package consensus

import (
	"bytes"
	"cmp"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft-wal/types"

	"minikv/internal/vfs"
)

// spareName is the file that is prepared to become the next segment. raft-wal ignores it, because
// it lacks the suffix of a segment.
const spareName = "SPARE"

// spares is a raft-wal VFS whose segments are filled with zeros before they are needed. On ext4, an
// fdatasync of blocks that were written before takes less than half as long as one of blocks that
// are only reserved. The spare is filled in the background. If it is not ready in time, the segment
// is created in the ordinary way.
//
// A spare always exists if the disk has space for it, so deletes can still be logged when other
// files fill the disk completely.
//
// A spare becomes a segment by a rename, which the segment's first Sync makes durable. A crash
// before that leaves the log without the file, as it can for a newly created file, and raft-wal
// creates the file again.
type spares struct {
	types.VFS
	fs    vfs.FS
	fatal func(error)

	mu         sync.Mutex // guards the fields below
	size       uint64     // the size of the finished spare, or 0 if there is none
	busy       bool       // a spare or the first segment is being filled
	closed     bool
	createdAny bool // a segment was created, or a spare begun, since the log was opened
	wg         sync.WaitGroup

	filled chan struct{} // capacity 1; receives a value when a spare is finished
	stop   chan struct{} // closed by the method close
}

const (
	spareRetryDelay = time.Second // the pause after a failed attempt to create a spare
	// spareWait is how long an append waits for a spare on a full disk. It is less than appendHangMax,
	// after which the process ends.
	spareWait = 3 * time.Second
)

// withHeadroom adds space to a segment's size for its last append, which exceeds that size, and for
// its index.
func withHeadroom(size uint64) uint64 { return size + size/16 }

func newSpares(v types.VFS, fs vfs.FS, fatal func(error)) *spares {
	return &spares{VFS: v, fs: fs, fatal: fatal, filled: make(chan struct{}, 1), stop: make(chan struct{})}
}

// isZeros reports whether the file has the given size and contains only zeros. An existing spare
// must be checked, because a crash may have undone the rename of a spare that was already written
// to.
func isZeros(fs vfs.FS, name string, size uint64) bool {
	st, err := fs.Stat(name)
	if err != nil || uint64(st.Size()) != size {
		return false
	}
	f, err := fs.Open(name)
	if err != nil {
		return false
	}
	defer f.Close()
	b, zeros := make([]byte, 256<<10), make([]byte, 256<<10)
	for off := uint64(0); off < size; off += uint64(len(b)) {
		b = b[:min(uint64(len(b)), size-off)]
		if _, err := f.ReadAt(b, int64(off)); err != nil || !bytes.Equal(b, zeros[:len(b)]) {
			return false
		}
	}
	return true
}

// Create creates a segment, from the spare if one is ready, and begins to fill the next spare.
func (s *spares) Create(dir, name string, size uint64) (types.WritableFile, error) {
	size = withHeadroom(size)
	ready := s.take(size)
	s.mu.Lock()
	first := !s.createdAny && !s.closed
	s.createdAny = true
	s.mu.Unlock()
	f, err := s.createSegment(ready, dir, name, size)
	if !ready && first && size > 0 && err == nil {
		return s.fillFirst(f, dir, size), nil
	}
	if !ready && vfs.IsNoSpace(err) && s.await(size) {
		f, err = s.createSegment(true, dir, name, size)
	}
	if err == nil && size > 0 {
		s.fillLater(dir, size, 0)
	}
	return f, err
}

// take claims the finished spare, and reports whether there was one of the given size.
func (s *spares) take(size uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if size == 0 || s.size != size {
		return false
	}
	s.size = 0
	return true
}

// await waits up to spareWait for a spare and claims it. It is called on a full disk, where a
// snapshot may soon free some space.
func (s *spares) await(size uint64) bool {
	late := time.NewTimer(spareWait)
	defer late.Stop()
	for !s.take(size) {
		select {
		case <-s.filled:
		case <-late.C:
			return false
		case <-s.stop:
			return false
		}
	}
	return true
}

func (s *spares) createSegment(ready bool, dir, name string, size uint64) (types.WritableFile, error) {
	full := s.fs.PathJoin(dir, name)
	if !ready {
		return s.VFS.Create(dir, name, size)
	}
	if _, err := s.fs.Stat(full); err == nil {
		return nil, &os.PathError{Op: "create", Path: full, Err: os.ErrExist}
	}
	if err := s.fs.Rename(s.fs.PathJoin(dir, spareName), full); vfs.IsNotExist(err) {
		return s.VFS.Create(dir, name, size) // the spare was deleted, which is harmless since it holds no data
	} else if err != nil {
		return nil, err
	}
	return s.VFS.OpenWriter(dir, name)
}

// fillFirst fills the first segment of a new log with zeros in the background, and then begins the
// next spare.
func (s *spares) fillFirst(f types.WritableFile, dir string, size uint64) types.WritableFile {
	first := newFirstSegment(f)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy || s.closed {
		return first
	}
	s.busy = true
	s.wg.Go(func() {
		if err := first.fill(int64(size), s.sleep); err != nil {
			s.fatal(err)
		}
		s.mu.Lock()
		s.busy = false
		s.mu.Unlock()
		s.fillLater(dir, size, 0)
	})
	return first
}

// fillLater creates a spare in the background after the given delay, unless one is ready or being
// filled. It reuses a valid spare from an earlier process, and retries after errors until the log
// is closed.
func (s *spares) fillLater(dir string, size uint64, after time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy || s.closed || s.size == size {
		return
	}
	s.busy, s.createdAny = true, true
	s.wg.Go(func() {
		name := s.fs.PathJoin(dir, spareName)
		if !s.sleep(after) {
			return
		}
		var err error
		if !isZeros(s.fs, name, size) {
			err = s.fill(name, size)
		}
		for err != nil && s.sleep(spareRetryDelay) {
			err = s.fill(name, size)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.busy = false
		if err == nil {
			s.size = size
			select {
			case s.filled <- struct{}{}:
			default:
			}
		}
	})
}

// sleep waits for d, and returns false if the log is closed first.
func (s *spares) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.stop:
		return false
	}
}

// fill creates the spare file. A failure, such as a full disk, only means that there is no spare.
func (s *spares) fill(name string, size uint64) error {
	f, err := vfs.OpenFile(s.fs, name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err = vfs.Preallocate(f, int64(size)); err == nil {
		err = vfs.ZeroFill(f, 0, int64(size), s.stopped)
	}
	if err == nil {
		err = f.Sync()
	}
	err = cmp.Or(err, f.Close())
	if err != nil {
		s.fs.Remove(name)
	}
	return err
}

func (s *spares) stopped() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return os.ErrClosed
	}
	return nil
}

// close stops the background filling and waits for it to end.
func (s *spares) close() {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		close(s.stop)
	}
	s.mu.Unlock()
	s.wg.Wait()
}
