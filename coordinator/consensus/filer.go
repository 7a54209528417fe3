package consensus

import (
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"minikv/internal/vfs"
)

// filer is raft-wal's segment filer on a vfs.FS, with four workarounds:
//
//   - It writes the correct codec ID into segment headers.
//   - It gives each segment its own size. raft-wal knows only one size, and records it in META.
//   - It tracks when a sealed tail is waiting for its rotation, so that space is secured for the
//     right segment.
//   - It seals a truncated tail without an index, and reads such segments.
type filer struct {
	*segment.Filer
	fs     vfs.FS
	dir    string
	fatal  func(error)
	spare  *spares
	synced *syncedFile

	mu       sync.Mutex // guards rotating, closed and space
	space    tailSpace
	rotated  *sync.Cond
	rotating bool // the tail is sealed, and its successor is not yet created
	closed   bool

	tailFull atomic.Bool   // the tail was sealed because it has reached its size
	sealUpTo atomic.Uint64 // the next append seals a tail whose ID is below this
	tail     atomic.Uint64 // the ID of the tail segment
	// sealed is the newest sealed segment with its last index, or nil if no segment was sealed since
	// the log was opened.
	sealed atomic.Pointer[syncedMark]
}

var _ types.SegmentFiler = (*filer)(nil)

func newFiler(fs vfs.FS, dir string, sizes *logSizes, fatal func(error)) *filer {
	spare := newSpares(fs, sizes, fatal)
	f := &filer{Filer: segment.NewFiler(dir, spare.files), fs: fs, dir: dir, fatal: fatal, spare: spare, synced: openSynced(fs, dir)}
	f.rotated = sync.NewCond(&f.mu)
	return f
}

// Create creates the next tail segment.
func (f *filer) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.create(info)
	if err != nil {
		f.fatal(err)
		f.stopRotating()
		return nil, err
	}
	f.tail.Store(info.ID)
	f.setRotating(false)
	return &tailWriter{w, f, info.ID}, nil
}

func (f *filer) create(info types.SegmentInfo) (types.SegmentWriter, error) {
	file, size, err := f.spare.create(f.dir, segment.FileName(info), f.tailFull.Swap(false))
	if err != nil {
		return nil, err
	}
	info.Codec, info.SizeLimit = codecID, uint32(size)
	f.updateTailSpace(func(t *tailSpace) {
		*t = tailSpace{name: segment.FileName(info), file: withHeadroom(size), limit: size, used: walFileHeader}
	})
	return segment.NewFiler(f.dir, createdFile{f.spare.files, file}).Create(info)
}

// createdFile hands raft-wal a segment file that has already been created.
type createdFile struct {
	types.VFS
	file types.WritableFile
}

func (c createdFile) Create(string, string, uint64) (types.WritableFile, error) { return c.file, nil }

// RecoverTail opens the tail segment, which repairTail has already repaired.
func (f *filer) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	// The segment must end within its file, so that appends need no new space.
	if st, err := f.fs.Stat(f.fs.PathJoin(f.dir, segment.FileName(info))); err == nil {
		smallest, _ := f.spare.sizes.segmentRange()
		size := max(withoutHeadroom(uint64(st.Size())), smallest)
		info.SizeLimit = min(info.SizeLimit, uint32(size))
		f.updateTailSpace(func(t *tailSpace) {
			t.name = segment.FileName(info)
			t.file = uint64(st.Size())
			t.limit = uint64(info.SizeLimit)
		})
	}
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

// awaitRotation blocks while a sealed tail is waiting for its successor.
func (f *filer) awaitRotation() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for f.rotating && !f.closed {
		f.rotated.Wait()
	}
}

// close wakes the callers of awaitRotation, and stops filling the spare segment.
func (f *filer) close() {
	f.spare.close()
	f.stopRotating()
}

// stopRotating wakes the callers of awaitRotation for good.
func (f *filer) stopRotating() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.rotated.Broadcast()
}

// tailWriter wraps the writer of the tail segment, to update SYNCED and to track when the segment
// is sealed.
type tailWriter struct {
	types.SegmentWriter
	f  *filer
	id uint64 // the ID of the segment
}

// Append writes and syncs a batch, and then records its last index in the file SYNCED.
func (w *tailWriter) Append(entries []types.LogEntry) error {
	err := w.SegmentWriter.Append(entries)
	if err != nil || len(entries) == 0 {
		return err
	}
	w.f.synced.write(syncedMark{w.id, entries[len(entries)-1].Index})
	w.f.updateTailSpace(func(t *tailSpace) {
		for _, e := range entries {
			t.used += uint64(walFrameHeader + (len(e.Data)+7)&^7)
		}
		t.used += walFrameHeader
		t.entries += len(entries)
	})
	return nil
}

// ForceSeal is called when the end of the log is truncated. It writes no index, because a follower
// must be able to truncate its log on a full disk.
func (w *tailWriter) ForceSeal() (indexStart uint64, err error) {
	_, indexStart, err = w.SegmentWriter.Sealed()
	return indexStart, err
}

// sealSoon makes the next append seal the tail segment, and returns that segment's ID.
func (f *filer) sealSoon() uint64 {
	id := f.tail.Load()
	f.sealUpTo.Store(id + 1)
	return id
}

// Sealed reports whether the segment is sealed. raft-wal calls it after every append, and then
// rotates a sealed tail. A segment that sealSoon seals early gets no index, like a segment whose
// end was truncated.
func (w *tailWriter) Sealed() (bool, uint64, error) {
	sealed, indexStart, err := w.SegmentWriter.Sealed()
	w.f.tailFull.Store(sealed)
	if sealed = sealed || w.id < w.f.sealUpTo.Load(); sealed && err == nil {
		w.f.setRotating(true)
		w.f.sealed.Store(&syncedMark{w.id, w.LastIndex()})
	}
	return sealed, indexStart, err
}
