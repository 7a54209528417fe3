package consensus

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"minikv/internal/vfs"
	"minikv/internal/vfs/walfs"
)

// filer is raft-wal's segment filer on our file system, with three repairs: headers name the true
// codec; it knows when a sealed tail waits to be rotated, since raft-wal may cut the log in that
// moment and then seal the wrong segment; and it reads segments that raft-wal sealed without an
// index, when it cut the tail off the log.
type filer struct {
	*segment.Filer
	fs     vfs.FS
	dir    string
	fatal  func(error)
	spare  *spares
	synced *syncedFile

	mu       sync.Mutex // guards rotating
	rotated  *sync.Cond
	rotating bool // the tail is sealed and its successor not yet made
	closed   bool

	sealUpTo atomic.Uint64              // a tail whose id is below it is sealed by its next append
	tail     atomic.Uint64              // the id of the tail
	sealed   atomic.Pointer[syncedMark] // the newest sealed segment with its last entry; nil: none since the start
}

var _ types.SegmentFiler = (*filer)(nil)

func newFiler(fs vfs.FS, dir string, fatal func(error)) *filer {
	spare := newSpares(walfs.RaftWAL(fs), fs, fatal)
	f := &filer{Filer: segment.NewFiler(dir, spare), fs: fs, dir: dir, fatal: fatal, spare: spare, synced: openSynced(fs, dir)}
	f.rotated = sync.NewCond(&f.mu)
	return f
}

// Create makes the next tail.
func (f *filer) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	info.Codec = codecID
	w, err := f.Filer.Create(info)
	if err != nil {
		f.fatal(err)
		return nil, err
	}
	f.tail.Store(info.ID)
	f.setRotating(false)
	return &tailWriter{w, f, info.ID}, nil
}

// RecoverTail opens the tail after repairTail has made it whole.
func (f *filer) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.Filer.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	f.tail.Store(info.ID)
	return &tailWriter{w, f, info.ID}, nil
}

// Open opens a sealed segment for reading.
func (f *filer) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	if info.IndexStart != 0 {
		return f.Filer.Open(info)
	}
	return openUnindexed(f.fs, f.dir, info)
}

func (f *filer) setRotating(v bool) {
	f.mu.Lock()
	f.rotating = v
	f.mu.Unlock()
	f.rotated.Broadcast()
}

// awaitRotation returns when no tail waits for its successor.
func (f *filer) awaitRotation() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.rotating && !f.closed {
		f.rotated.Wait()
	}
}

// close frees whoever waits, and ends the filling of the spare.
func (f *filer) close() {
	f.spare.close()
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.rotated.Broadcast()
}

type tailWriter struct {
	types.SegmentWriter
	f  *filer
	id uint64 // of the segment
}

// Append writes and syncs a batch, and then notes its last entry in SYNCED.
func (w *tailWriter) Append(entries []types.LogEntry) error {
	err := w.SegmentWriter.Append(entries)
	if err == nil && len(entries) > 0 {
		w.f.synced.write(syncedMark{w.id, entries[len(entries)-1].Index})
	}
	return err
}

// sealSoon has the next append end the tail, and returns the id of that segment.
func (f *filer) sealSoon() uint64 {
	id := f.tail.Load()
	f.sealUpTo.Store(id + 1)
	return id
}

// Sealed is asked after every append; a sealed tail is rotated next. One that is sealed early gets
// no index, like one whose end was cut off.
func (w *tailWriter) Sealed() (bool, uint64, error) {
	sealed, indexStart, err := w.SegmentWriter.Sealed()
	if sealed = sealed || w.id < w.f.sealUpTo.Load(); sealed && err == nil {
		w.f.setRotating(true)
		w.f.sealed.Store(&syncedMark{w.id, w.LastIndex()})
	}
	return sealed, indexStart, err
}
