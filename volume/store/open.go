package store

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"minikv/internal/errs"
	"minikv/internal/vfs"
	"minikv/volume/index"
	"minikv/volume/segment"
)

// Open opens the volume in dir, or creates one if the directory is empty or missing. If the
// directory is in use, it returns errs.Conflict, naming the holder of the lock. If the volume has a
// newer format, it returns errs.Unsupported with both versions. Damaged segments do not make Open
// fail; see Store.Damage.
func Open(dir string, o Options) (*Store, error) {
	const op = "store.Open"
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	if err := vfs.MkdirAll(o.FS, dir, 0o755); err != nil {
		return nil, errs.WrapKind(op, errs.Unavailable, err)
	}
	lock, err := vfs.LockDir(o.FS, dir)
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	st := &Store{
		o: o, dir: dir, lock: lock, index: index.New(nil),
		checksumJobs: make(chan *checksumJob), unavailableSegments: map[uint64]bool{},
	}
	st.segments.Store(&map[uint32]*seg{})
	st.disk.state.Store(new(diskState))
	st.disk.ballast = vfs.OpenBallast(o.FS, o.FS.PathJoin(dir, ballastName))
	st.freeing.firstFree, _ = st.unusedBytes() // open reports a disk that cannot be measured
	st.inFlight.init()
	st.meter.opened = time.Now()
	st.small = newLog(st, segment.Small, o.smallGroup())
	st.large = newLog(st, segment.Large, o.largeGroup())
	st.janitor.init(st)
	if err := st.open(); err != nil {
		st.abortOpen()
		return nil, errs.Wrap(op, err)
	}
	return st, nil
}

func (st *Store) open() error {
	files, unopenable, err := st.openFiles()
	if err != nil {
		return err
	}
	if st.id, err = st.openIdentity(files, unopenable); err != nil {
		for _, f := range files {
			f.Release()
		}
		return err
	}
	files = slices.DeleteFunc(files, func(f *segment.File) bool { return !st.checkOwner(f) })
	for _, f := range files {
		st.addSegment(f)
	}
	r, err := st.load(files)
	if err != nil {
		return err
	}
	st.countOldHoles()
	if err := st.checkSpace(); err != nil {
		return err
	}
	go st.small.run()
	go st.large.run()
	if r != nil {
		if err := st.recoverTails(r); err != nil {
			st.small.close()
			st.large.close()
			return err
		}
		st.recovered = map[uint32]int64{}
		for number, s := range *st.segments.Load() {
			st.recovered[number] = s.Synced()
		}
	}
	st.janitor.start()
	return nil
}

// load builds the index. After a clean shutdown, it only loads the index file and returns a nil
// replay. Otherwise, it also replays the segments, and returns the replay for recoverTails.
func (st *Store) load(files []*segment.File) (r *replay, err error) {
	damageBefore := len(st.damage)
	c, err := st.loadIndex(files)
	if err != nil {
		return nil, err
	}
	if err := st.checkFilter(c); err != nil {
		return nil, err
	}
	clean, err := st.consumeCleanMarker(c, files)
	if err != nil {
		return nil, err
	}
	if clean {
		return nil, st.resume(c, files)
	}
	if c != nil {
		r, err = st.replay(files, c)
		if !errs.Is(err, errs.Corrupt) && !st.indexBad.Load() {
			return r, err
		}
		st.o.Logf("the index is unusable: %v; reading the segments", cmp.Or(err, errors.New("a page is damaged")))
		st.resetIndex(files, damageBefore)
	}
	if err := st.removeIndex(); err != nil {
		return nil, err
	}
	return st.replay(files, nil)
}

// removeIndex removes an index file that this start does not use, before anything is written.
// Recovery without that file may copy blobs and seal their segments below the old locations. A
// later start might then accept the file, whose entries still point to those locations.
func (st *Store) removeIndex() error {
	err := st.o.FS.Remove(st.o.FS.PathJoin(st.dir, indexName))
	if vfs.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return errs.WrapKind("", errs.Unavailable, err)
	}
	return errs.WrapKind("", errs.Unavailable, vfs.SyncDir(st.o.FS, st.dir))
}

// resetIndex discards all state that was loaded from an index file that turned out to be damaged.
// It keeps the first damageBefore damage reports, which predate the loading.
func (st *Store) resetIndex(files []*segment.File, damageBefore int) {
	st.index, st.lastCheckpoint = index.New(nil), nil
	st.indexBad.Store(false)
	st.damage = st.damage[:damageBefore]
	for _, f := range files {
		s := (*st.segments.Load())[uint32(f.Number)]
		s.blobs.Store(0)
		s.lengths.Store(0)
		s.bytes.Store(0)
		s.end = 0
		s.damaged = false
		s.hasStaleCopies = false
		f.Ended(segment.HeaderLen)
	}
}

// openFiles opens all segments, sorted by number, and removes leftover temporary files. unopenable
// holds the names of the segments whose header is damaged or unreadable.
func (st *Store) openFiles() (files []*segment.File, unopenable []string, err error) {
	names, err := st.o.FS.List(st.dir)
	if err != nil {
		return nil, nil, errs.WrapKind("", errs.Unavailable, err)
	}
	if err := checkFormats(st.o.FS, st.dir, names); err != nil {
		return nil, nil, err
	}
	defer func() {
		if err != nil {
			for _, f := range files {
				f.Release()
			}
			files, unopenable = nil, nil
		}
	}()
	for _, name := range names {
		base, checked := strings.CutSuffix(name, checkedSuffix)
		base, lost := strings.CutSuffix(base, lostSuffix)
		number, _, ok := segment.ParseName(base)
		if !ok {
			continue
		}
		st.lastNumber.Store(max(st.lastNumber.Load(), number))
		if lost || checked {
			continue
		}
		f, err := segment.Open(st.o.FS, st.dir, name)
		switch {
		case err == nil:
			files = append(files, f)
		case errs.Is(err, errs.Corrupt):
			unopenable = append(unopenable, name)
			st.unavailableSegments[number] = true
			st.reportDamage(Damage{Segment: name, From: 0, To: -1, Cause: err.Error()})
		default:
			return files, nil, err
		}
	}
	slices.SortFunc(files, func(a, b *segment.File) int { return cmp.Compare(a.Number, b.Number) })
	return files, unopenable, st.removeTempFiles(names)
}

func (st *Store) removeTempFiles(names []string) error {
	for _, name := range names {
		if !strings.HasSuffix(name, ".tmp") {
			continue
		}
		if err := st.o.FS.Remove(st.o.FS.PathJoin(st.dir, name)); err != nil && !vfs.IsNotExist(err) {
			return errs.WrapKind("", errs.Unavailable, err)
		}
	}
	return nil
}

const causeForeign = "it belongs to another volume"

// checkOwner reports whether the segment belongs to this volume. A segment of another volume is
// closed and reported as damage, but not changed.
func (st *Store) checkOwner(f *segment.File) bool {
	if f.Volume == st.id.Volume && f.Incarnation == st.id.Incarnation {
		return true
	}
	st.reportDamage(Damage{Segment: segment.Name(f.Number, f.Kind), To: -1, Cause: causeForeign})
	f.Release()
	return false
}

func (st *Store) reportDamage(d Damage) {
	if d.To <= 0 {
		st.o.Logf("damage in all of %s: %s", d.Segment, d.Cause)
	} else {
		st.o.Logf("damage in %s from %d to %d: %s", d.Segment, d.From, d.To, d.Cause)
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	st.damage = append(st.damage, d)
}

// Damage returns the known ranges of segments that held acknowledged data and cannot be read.
func (st *Store) Damage() []Damage {
	st.mu.Lock()
	defer st.mu.Unlock()
	return slices.Clone(st.damage)
}

// abortOpen waits for the background work of a failed Open and closes the files that it had opened.
func (st *Store) abortOpen() {
	st.closing.Store(true)
	st.background.Wait() // a spare segment may still be being created
	for _, l := range []*log{st.small, st.large} {
		if l.spare != nil {
			l.spare.Release()
		}
	}
	for _, s := range *st.segments.Load() {
		s.Release()
	}
	st.lock.Close()
}
