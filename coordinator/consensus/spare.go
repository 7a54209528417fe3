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

// spareName is the next segment in the making. It has no suffix that raft-wal knows.
const spareName = "SPARE"

// spares gives raft-wal segments that were filled with zeros before they are needed: on ext4,
// an fdatasync into written blocks takes less than half of the time of one into reserved,
// unwritten ones. The filling happens beside the appends; when it is not done in time, the
// segment is made the ordinary way.
//
// There is always one, if the disk gives it: when others fill the disk to the last byte, deletes go
// on into it.
//
// A spare becomes a segment by a rename, which the segment's first Sync makes durable. Until
// then a crash leaves the log without that file, as it may with a file that was created, and
// raft-wal makes it anew.
type spares struct {
	types.VFS
	fs    vfs.FS
	fatal func(error)

	mu         sync.Mutex // guards what follows
	size       uint64     // of the finished spare; 0: none
	busy       bool       // one is being filled
	closed     bool
	createdAny bool // a segment was made in this process
	wg         sync.WaitGroup

	filled chan struct{} // holds one when a spare was finished
	stop   chan struct{} // closed with ended
}

const (
	spareRetryDelay = time.Second     // rest after a spare could not be made
	spareWait       = 3 * time.Second // of an append; less than a hang that ends the process
)

// withHeadroom adds room for the last append of a segment, which goes beyond its size, and for its
// index.
func withHeadroom(size uint64) uint64 { return size + size/16 }

func newSpares(v types.VFS, fs vfs.FS, fatal func(error)) *spares {
	return &spares{VFS: v, fs: fs, fatal: fatal, filled: make(chan struct{}, 1), stop: make(chan struct{})}
}

// isZeros says whether a spare is as it should be: a crash may have undone the rename of one that
// was written to.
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

// Create makes a segment, and begins to fill the next spare.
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

// take gives the finished spare away.
func (s *spares) take(size uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if size == 0 || s.size != size {
		return false
	}
	s.size = 0
	return true
}

// await waits for the spare on a full disk, where a snapshot may give back some room.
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
		return s.VFS.Create(dir, name, size) // somebody has deleted the spare, which holds no data
	} else if err != nil {
		return nil, err
	}
	return s.VFS.OpenWriter(dir, name)
}

// fillFirst fills the first segment of an empty folder beside everything else, and
// then the next spare.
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

// fillLater makes a spare beside everything else after a while, unless there is one, also of an
// earlier process, and tries for as long as the disk does not give it.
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

// sleep waits, and says whether to go on.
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

// fill makes the spare. A failure, such as a full disk, only means that there is none.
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

// close ends the filling and waits for it.
func (s *spares) close() {
	s.mu.Lock()
	if !s.closed {
		s.closed = true
		close(s.stop)
	}
	s.mu.Unlock()
	s.wg.Wait()
}
