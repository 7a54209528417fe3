package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// Why the index file may be trusted after a crash: a cut is taken while both committers rest
// between groups, all that they wrote is synced, known to the index, and every seal is on disk.
// Hints that come in between may be in it or not; states only rise, so reading their records again
// changes nothing. The file gets its name when all of it is synced. Records above the cut are read
// at the next open; a segment that is missing then was removed after the cut, for which all its
// blobs were dead or copied to segments above the cut and synced.

// pauseRequest asks a committer to rest between groups.
type pauseRequest struct {
	paused  chan error
	release chan struct{}
}

// pause lets the committer sync what it wrote and rest until release is called.
func (l *log) pause() (release func(), err error) {
	p := &pauseRequest{make(chan error, 1), make(chan struct{})}
	l.mu.Lock()
	if l.closing {
		l.mu.Unlock()
		return nil, errClosed
	}
	l.pauseRequest = p
	l.wakeUp()
	l.mu.Unlock()
	if err := <-p.paused; err != nil {
		return nil, err
	}
	return func() { close(p.release) }, nil
}

// servePause is the committer's part of park.
func (l *log) servePause(p *pauseRequest) {
	if err := l.syncAll(); err != nil {
		p.paused <- err
		return
	}
	p.paused <- nil
	<-p.release
}

// syncAll syncs what was written; it fails if a seal is not on disk. One that is owed
// after a failure is written to a segment made for it: perhaps nothing else will ever be
// written to this log.
func (l *log) syncAll() error {
	if l.active == nil && len(l.pendingSeals) > 0 {
		if err := l.rotate(0); err != nil {
			return errs.Wrap("sealing a failed segment", err)
		}
	}
	if l.active != nil && l.active.Synced() < l.active.Pos() {
		if err := l.syncActive(); err != nil {
			return err
		}
	}
	if len(l.pendingSeals) > 0 {
		return errNotSealed
	}
	return nil
}

// sealIfDamaged continues the log in a new segment if the active one is damaged, because compaction
// empties only sealed segments. The caller holds the janitor's lock.
func (l *log) sealIfDamaged() error {
	s := l.damagedActive()
	if s == nil {
		return nil
	}
	return errs.Wrap("sealing a damaged segment", l.sealEarly(s))
}

// sealEarly continues the log in a new segment if s is the active one. The caller holds the
// janitor's lock.
func (l *log) sealEarly(s *seg) error {
	release, err := l.pause()
	if err != nil {
		return err
	}
	defer release()
	if l.active != s { // it filled up in the meantime
		return nil
	}
	if err := l.rotate(0); err != nil {
		return err
	}
	wake(l.st.janitor.wakeCompactor)
	return l.syncAll()
}

// damagedActive returns the unsealed segment of this log if it is damaged, and nil otherwise.
func (l *log) damagedActive() *seg {
	l.st.mu.Lock()
	defer l.st.mu.Unlock()
	for _, s := range *l.st.segments.Load() {
		if s.damaged && s.end == 0 && s.Kind == l.kind {
			return s
		}
	}
	return nil
}

var errNotSealed = errs.E("store", errs.Unavailable, "a failed segment is not sealed yet")

// pendingCheckpoint is a cut whose index is not written yet.
type pendingCheckpoint struct {
	header  *checkpointHeader
	merge   *index.Merge
	rebuilt bool // the merge is of segments that were read again
}

// beginCheckpoint freezes the index at a point between groups.
func (st *Store) beginCheckpoint() (*pendingCheckpoint, error) {
	for _, l := range []*log{st.small, st.large} {
		release, err := l.pause()
		if err != nil {
			return nil, err
		}
		defer release()
	}
	return st.freeze(false), nil
}

// indexFileIsCurrent says, when nothing is appended any more, that the index file says it all.
func (st *Store) indexFileIsCurrent() bool {
	if st.lastCheckpoint == nil || st.index.New() > 0 || st.index.Dead() > 0 || st.lastCheckpoint.horizon != st.horizon.Load() {
		return false
	}
	now := st.snapshotSegments(true)
	if len(now) != len(st.lastCheckpoint.segments) {
		return false
	}
	for n, s := range now {
		l := st.lastCheckpoint.segments[n]
		if l == nil || l.end != s.end || l.role != s.role || l.flags != s.flags {
			return false
		}
	}
	return true
}

// freeze is called while nothing is appended; closed says that nothing will be.
func (st *Store) freeze(closed bool) *pendingCheckpoint {
	c := &checkpointHeader{
		generation: st.o.Rand(), sequence: st.sequence.Load(), lastNumber: st.lastNumber.Load(), horizon: st.horizon.Load(), newest: st.newest.Load(),
		segments: st.snapshotSegments(closed),
	}
	st.mu.Lock()
	for _, d := range st.damage {
		if n, _, ok := segment.ParseName(d.Segment); ok && c.segments[n] != nil && d.Cause != causeUnlinked {
			c.damage = append(c.damage, checkpointDamage{n, uint64(d.From), uint64(d.To)})
		}
	}
	st.mu.Unlock()
	return &pendingCheckpoint{header: c, merge: st.index.Freeze()}
}

// snapshotSegments are the segments as they are while nothing is appended, spares included when
// closed.
func (st *Store) snapshotSegments(closed bool) map[uint64]*checkpointSegment {
	all := map[uint64]*checkpointSegment{}
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, s := range *st.segments.Load() {
		cs := &checkpointSegment{seed: s.Seed, end: uint64(s.end), role: roleSealed, layout: s.Layout()}
		if s.end == 0 {
			cs.end, cs.role = uint64(s.Pos()), roleActive
		}
		if s.damaged {
			cs.flags |= flagDamaged
		}
		if s.hasStaleCopies {
			cs.flags |= flagStale
		}
		all[s.Number] = cs
	}
	for _, l := range []*log{st.small, st.large} {
		if closed && l.spare != nil {
			all[l.spare.Number] = &checkpointSegment{seed: l.spare.Seed, end: segment.HeaderLen, role: roleSpare, layout: l.layout}
		}
	}
	return all
}

// finishCheckpoint writes the index of a cut; after an error it may be called again.
func (st *Store) finishCheckpoint(c *pendingCheckpoint) error {
	base, err := st.writeIndex(c.header, c.merge)
	if err != nil {
		return err
	}
	st.indexMu.Lock()
	defer st.indexMu.Unlock()
	c.merge.Replace(base)
	if c.rebuilt {
		st.indexBad.Store(false)
	}
	st.lastCheckpoint = c.header
	return nil
}

// Checkpoint writes the index down, so that the next start reads only what is written after it. It
// is done now and then by itself.
func (st *Store) Checkpoint() error {
	st.janitor.tidyMu.Lock()
	defer st.janitor.tidyMu.Unlock()
	if st.janitor.closed {
		return errClosed
	}
	return st.checkpoint()
}

// checkpoint is called with the janitor's lock.
func (st *Store) checkpoint() (err error) {
	if st.indexBad.Load() {
		return nil
	}
	if st.pendingCheckpoint == nil {
		st.pendingCheckpoint, err = st.beginCheckpoint()
		if errors.Is(err, errNotSealed) {
			return nil // the next write seals it
		}
		if err != nil {
			return errs.WrapKind("store.Checkpoint", errs.Unavailable, err)
		}
	}
	if err := st.finishCheckpoint(st.pendingCheckpoint); err != nil {
		st.indexError(err)
		return errs.WrapKind("store.Checkpoint", errs.Unavailable, err)
	}
	st.pendingCheckpoint = nil
	st.counters.checkpoints.Add(1)
	return nil
}

// checkpointIsDue says that a start would have much to read.
func (st *Store) checkpointIsDue() bool {
	return st.index.New() >= max(int64(st.o.OverlayMax), st.index.BaseLen()/overlayShare)
}

// overlayShare is the part of the index that may be newer than its file.
const overlayShare = 24

// closeIndex is called when nothing is written any more: it writes the index if it has news, and
// that the close was clean.
func (st *Store) closeIndex() {
	if st.indexBad.Load() || len(st.small.pendingSeals)+len(st.large.pendingSeals) > 0 {
		return
	}
	if st.pendingCheckpoint != nil { // one that could not be written
		if err := st.checkpoint(); err != nil {
			st.o.Logf("no index: %v; the next start reads the segments", err)
			return
		}
	}
	var err error
	if !st.indexFileIsCurrent() {
		err = st.finishCheckpoint(st.freeze(true))
	}
	if err == nil {
		err = vfs.AtomicWriteFile(st.o.FS, st.o.FS.PathJoin(st.dir, cleanName), encodeClean(st.lastCheckpoint.generation), 0o600)
	}
	if err != nil {
		st.indexError(err)
		st.o.Logf("no index: %v; the next start reads the segments", err)
	}
}

func encodeClean(generation uint64) []byte {
	b := make([]byte, segment.PreambleLen)
	segment.PutPreamble(b, segment.MagicClean)
	b = binary.LittleEndian.AppendUint64(b, generation)
	return binary.LittleEndian.AppendUint32(b, record.CRC(b))
}

// consumeCleanMarker says whether the close of the volume was clean, and removes the word of it.
func (st *Store) consumeCleanMarker(c *checkpointHeader, files []*segment.File) (bool, error) {
	fs := st.o.FS
	b, err := vfs.ReadFile(fs, fs.PathJoin(st.dir, cleanName), 4096)
	if err != nil && !vfs.IsNotExist(err) {
		return false, errs.WrapKind("", errs.Unavailable, err)
	}
	clean := err == nil && c != nil && string(b) == string(encodeClean(c.generation))
	if clean {
		st.reportMissingSegments(c, files)
		clean = len(files) == len(c.segments)
	}
	if err == nil {
		if uerr := segment.CheckPreamble(b, segment.MagicClean, cleanName); errs.Is(uerr, errs.Unsupported) {
			return false, uerr
		}
	}
	for _, f := range files {
		if clean {
			s := c.segments[f.Number]
			clean = s != nil && (s.role == roleSealed || !f.HasRecord(int64(s.end)))
		}
	}
	removed := false
	for _, name := range []string{cleanName, oldCheckpointName} {
		rerr := fs.Remove(fs.PathJoin(st.dir, name))
		removed = removed || rerr == nil
		if rerr != nil && !vfs.IsNotExist(rerr) {
			return false, errs.WrapKind("", errs.Unavailable, rerr)
		}
	}
	if removed {
		if err := vfs.SyncDir(fs, st.dir); err != nil {
			return false, errs.WrapKind("", errs.Unavailable, err)
		}
	}
	return clean, nil
}

// reportMissingSegments tells of segments that a clean close left with living blobs and that are
// not there: nothing of minikv removes one in between. What is there and cannot be opened was
// reported.
func (st *Store) reportMissingSegments(c *checkpointHeader, files []*segment.File) {
	there := map[uint64]bool{}
	for _, f := range files {
		there[f.Number] = true
	}
	for _, d := range st.Damage() {
		if n, _, ok := segment.ParseName(d.Segment); ok {
			there[n] = true
		}
	}
	for _, n := range slices.Sorted(maps.Keys(c.segments)) {
		if s := c.segments[n]; !there[n] && s.blobs > 0 {
			st.unavailableSegments[n] = true
			st.reportDamage(Damage{Segment: segmentNumber(n), To: -1, Cause: fmt.Sprintf("the segment is missing, with %d live blobs", s.blobs)})
		}
	}
}

// segmentNumber is what the names of a segment's file of any kind begin with.
func segmentNumber(n uint64) string { return fmt.Sprintf("%08x", n) }

// resume lets the logs go on where a clean close ended them.
func (st *Store) resume(c *checkpointHeader, files []*segment.File) error {
	for _, f := range files {
		e := c.segments[f.Number]
		if e.role == roleSealed {
			continue
		}
		if err := f.Resume(st.o.FS, int64(e.end)); err != nil {
			return err
		}
		l := st.small
		if f.Kind == segment.Large {
			l = st.large
		}
		if e.role == roleActive {
			l.active = (*st.segments.Load())[uint32(f.Number)]
			continue
		}
		l.spare = f
		st.alterSegments(func(m map[uint32]*seg) { delete(m, uint32(f.Number)) })
	}
	return nil
}
