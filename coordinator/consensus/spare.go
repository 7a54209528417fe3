package consensus

import (
	"bytes"
	"cmp"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/raft-wal/types"

	"minikv/internal/throttle"
	"minikv/internal/vfs"
	"minikv/internal/vfs/walfs"
)

// raft-wal ignores these files, because they lack the suffix of a segment.
const (
	spareName = "SPARE" // is filled with zeros, and becomes the next segment
	nextName  = "NEXT"  // only reserves the space of the next segment, while no spare is ready
)

// spares creates the segment files, and fills them with zeros before they are needed. On ext4, an
// fdatasync of blocks that were written before takes less than half as long as one of blocks that
// are only reserved. The spare is filled in the background. If it is not ready in time, the segment
// is created in the ordinary way, under another name until it is needed.
//
// A spare always exists if the disk has space for it, so deletes can still be logged when other
// files fill the disk completely.
//
// A spare becomes a segment by a rename, which the segment's first Sync makes durable. A crash
// before that leaves the log without the file, as it can for a newly created file, and raft-wal
// creates the file again.
type spares struct {
	files types.VFS
	fs    vfs.FS
	sizes *logSizes
	fatal func(error)

	mu         sync.Mutex // guards the fields below
	size       uint64     // the size of the finished spare without its headroom, or 0 if there is none
	busy       bool       // a spare or the first segment is being filled
	closed     bool
	createdAny bool // a segment was created, or a spare begun, since the log was opened
	wg         sync.WaitGroup

	nextMu   throttle.Mutex // held while the file NEXT is created or removed
	nextSize uint64         // the size of that file without its headroom, or 0 if there is none

	filled chan struct{} // capacity 1; receives a value when a spare is finished
	stop   chan struct{} // closed by the method close
}

const (
	spareRetryDelay = time.Second // the pause after a failed attempt to create a spare
	// spareWait is how long an append waits for a spare on a full disk. It is less than appendHangMax,
	// after which the process ends.
	spareWait = 3 * time.Second
)

func newSpares(fs vfs.FS, sizes *logSizes, fatal func(error)) *spares {
	return &spares{
		files: walfs.RaftWAL(fs), fs: fs, sizes: sizes, fatal: fatal,
		filled: make(chan struct{}, 1), stop: make(chan struct{}),
	}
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

// create creates the file of a segment, from the spare if one is ready, and begins to fill the next
// spare. It returns the size of the segment. afterFull says whether the previous one was filled.
func (s *spares) create(dir, name string, afterFull bool) (f types.WritableFile, size uint64, err error) {
	s.mu.Lock()
	first := !s.createdAny && !s.closed
	s.createdAny = true
	s.mu.Unlock()

	s.nextMu.Lock()
	defer s.nextMu.Unlock()
	if size = s.take(); size > 0 {
		s.removeNextLocked(dir)
		f, err = s.use(dir, spareName, name, size)
	} else if s.nextSize > 0 {
		size, s.nextSize = s.nextSize, 0
		f, err = s.use(dir, nextName, name, size)
	} else {
		f, size, err = s.createWithoutSpare(dir, name)
	}
	if err != nil {
		return nil, 0, err
	}
	s.sizes.beginSegment(size, afterFull)
	if first {
		return s.fillFirst(f, dir, size), size, nil
	}
	s.fillLater(dir, 0)
	return f, size, nil
}

// secureNext makes sure that the space of the next segment is allocated.
func (s *spares) secureNext(dir string) (err error) {
	s.nextMu.Lock()
	defer s.nextMu.Unlock()
	if s.nextSize > 0 || s.isReady() {
		return nil
	}
	smallest, _ := s.sizes.segmentRange()
	for _, size := range []uint64{s.sizes.segmentBytes(), smallest} {
		var f types.WritableFile
		if f, err = s.files.Create(dir, nextName, withHeadroom(size)); err == nil {
			s.nextSize = size
			return f.Close()
		}
	}
	return err
}

func (s *spares) removeNextLocked(dir string) {
	if s.nextSize > 0 && s.fs.Remove(s.fs.PathJoin(dir, nextName)) == nil {
		s.nextSize = 0
	}
}

func (s *spares) isReady() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.size > 0
}

// createWithoutSpare creates a segment whose space is only reserved. On a full disk, it tries the
// smallest size, and then waits for a spare.
func (s *spares) createWithoutSpare(dir, name string) (f types.WritableFile, size uint64, err error) {
	smallest, _ := s.sizes.segmentRange()
	for _, size := range []uint64{s.sizes.segmentBytes(), smallest} {
		f, err = s.files.Create(dir, name, withHeadroom(size))
		if !vfs.IsNoSpace(err) {
			return f, size, err
		}
	}
	if size = s.await(); size > 0 {
		f, err = s.use(dir, spareName, name, size)
	}
	return f, size, err
}

// take claims the finished spare and returns its size, or 0 if there is none.
func (s *spares) take() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := s.size
	s.size = 0
	return size
}

// await is like take, but waits up to spareWait. It is called on a full disk, where a snapshot may
// soon free some space.
func (s *spares) await() uint64 {
	late := time.NewTimer(spareWait)
	defer late.Stop()
	for {
		if size := s.take(); size > 0 {
			return size
		}
		select {
		case <-s.filled:
		case <-late.C:
			return 0
		case <-s.stop:
			return 0
		}
	}
}

// use makes the file spare a segment with the given name.
func (s *spares) use(dir, spare, name string, size uint64) (types.WritableFile, error) {
	full := s.fs.PathJoin(dir, name)
	if _, err := s.fs.Stat(full); err == nil {
		return nil, &os.PathError{Op: "create", Path: full, Err: os.ErrExist}
	}
	err := s.fs.Rename(s.fs.PathJoin(dir, spare), full)
	if vfs.IsNotExist(err) { // the spare was deleted, which is harmless since it holds no data
		return s.files.Create(dir, name, withHeadroom(size))
	}
	if err != nil {
		return nil, err
	}
	return s.files.OpenWriter(dir, name)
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
		if err := first.fill(int64(withHeadroom(size)), s.sleep); err != nil {
			s.fatal(err)
		}
		s.mu.Lock()
		s.busy = false
		s.mu.Unlock()
		s.fillLater(dir, 0)
	})
	return first
}

// fillLater creates a spare in the background after the given delay, unless one is ready or being
// filled. It retries after errors until the log is closed.
func (s *spares) fillLater(dir string, after time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.busy || s.closed || s.size > 0 {
		return
	}
	s.busy, s.createdAny = true, true
	s.wg.Go(func() {
		name := s.fs.PathJoin(dir, spareName)
		if !s.sleep(after) {
			return
		}
		size, err := s.prepare(name)
		for err != nil && s.sleep(spareRetryDelay) {
			size, err = s.prepare(name)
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

// prepare makes the spare ready, and returns its size. It reuses a valid spare from an earlier
// process, whose space a full disk might not give back.
func (s *spares) prepare(name string) (size uint64, err error) {
	smallest, largest := s.sizes.segmentRange()
	if st, err := s.fs.Stat(name); err == nil {
		size = withoutHeadroom(uint64(st.Size()))
		if size >= smallest && size <= largest && isZeros(s.fs, name, withHeadroom(size)) {
			return size, nil
		}
	}
	size = s.sizes.segmentBytes()
	err = s.fill(name, withHeadroom(size))
	if vfs.IsNoSpace(err) && size > smallest {
		return smallest, s.fill(name, withHeadroom(smallest))
	}
	return size, err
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
func (s *spares) fill(name string, size uint64) (err error) {
	f, err := vfs.OpenFile(s.fs, name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err = cmp.Or(err, f.Close()); err != nil {
			s.fs.Remove(name)
		}
	}()
	if err := vfs.Preallocate(f, int64(size)); err != nil {
		return err
	}
	if err := vfs.ZeroFill(f, 0, int64(size), s.stopped); err != nil {
		return err
	}
	return f.Sync()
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
