package disks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/integrity"
	"minikv/internal/pace"
	"minikv/internal/vfs"
)

// Options of a Set. FS, Timeout, the marker, Inspect, Logf and Fatal are required.
type Options struct {
	FS      vfs.FS
	Timeout time.Duration // of an operation on a disk; other periods are fractions of it
	Shared  bool          // disks may be on the same file system
	Lost    []string      // ids or paths of disks that the start does not wait for
	// MetadataOptional says that the process can start without the metadata, because other
	// coordinators or a backup have it.
	MetadataOptional bool
	// Inspect verifies a copy of the metadata.
	Inspect integrity.Inspector
	// Combine, if not nil, repairs a file that is damaged in every copy.
	Combine integrity.Combiner
	// Mounts, if not nil, reads the mounts of the process.
	Mounts func() *Mounts
	// Ballast are files, relative to a disk, that only hold space and may be removed when it is full.
	Ballast []string

	// The marker is the file that tells the format of a data directory. ReadMarker returns 0 if there
	// is none, and WriteMarker writes Format.
	MarkerName  string
	ReadMarker  func(fs vfs.FS, dir string) (int, error)
	WriteMarker func(fs vfs.FS, dir string) error

	// Files are kept on every disk. The function returns an error if the file in dir is unusable.
	Files map[string]func(fs vfs.FS, dir string) error
	// CheckNew can refuse the first start before anything is written.
	CheckNew func(disks int) error

	Logf  func(format string, args ...any)
	Fatal func(error) // too few disks are left to go on safely
}

func (o *Options) probeEvery() time.Duration { return o.Timeout / 6 }

// Set is the disks of one process.
type Set struct {
	opt    Options
	listed []string // the paths that the settings name

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	wake    chan struct{} // 1: the copies should be looked at
	suspect chan struct{} // 1: see Suspect

	record atomic.Pointer[Record] // the newest that counts; never modified
	mirror atomic.Pointer[Mirror] // nil: the process has no coordinator, or not yet

	// Only the goroutine that starts the process uses these.
	starting   bool            // between Mirror and Watch
	wasCurrent map[string]bool // the disks that this start has declared lost had a current copy

	// postponed writes the record of a start that declares disks lost; nil: it is written. It is
	// guarded by committing.
	postponed func() error

	copying    pace.Mutex // held while a copy of the metadata is made or removed
	joining    pace.Mutex // held while a disk joins or leaves, or a file is put on all disks
	adopting   bool       // the first disk has no record yet; guarded by joining
	committing pace.Mutex // held while a record is written
	broken     error      // a record did not count; guarded by committing

	mu       sync.Mutex
	open     map[string]*Disk      // by id; some may have failed just now
	states   map[string]*diskState // by id
	visited  map[string]*Disk      // the last use of each path, which may have abandoned calls
	unused   map[string]error      // why a path is not in use
	files    map[string][]byte     // the content of Options.Files
	wanted   int                   // copies of the metadata
	watching bool
}

// diskState is what the process remembers of a disk.
type diskState struct {
	cause    error // why it is out of use; nil: it was not found
	failures uint64
	recent   []time.Time // failures within a day
	retryAt  time.Time
	renewAt  time.Time // not before then does it get a copy of the metadata
	rank     Rank
}

func newSet(paths []string, opt Options) *Set {
	s := &Set{
		opt: opt, listed: paths, wake: make(chan struct{}, 1), suspect: make(chan struct{}, 1), wasCurrent: map[string]bool{},
		open: map[string]*Disk{}, states: map[string]*diskState{},
		visited: map[string]*Disk{}, unused: map[string]error{}, files: map[string][]byte{},
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// stateOf needs mu.
func (s *Set) stateOf(id string) *diskState {
	if s.states[id] == nil {
		s.states[id] = &diskState{}
	}
	return s.states[id]
}

// Record returns the current record, which the caller must not modify.
func (s *Set) Record() *Record { return s.record.Load() }

// InUse returns the disks that work, in the order of the record.
func (s *Set) InUse() (disks []*Disk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.Record().Disks {
		if d := s.open[e.ID]; d != nil && d.FS.Err() == nil {
			disks = append(disks, d)
		}
	}
	return disks
}

// writeAll writes to the disks at once, and reports whether need of the voters have synced. It
// waits for the other disks only if all is set.
func writeAll(disks []*Disk, voters []string, need int, all bool, write func(*Disk) error) bool {
	votes := make(chan bool, len(disks))
	for _, d := range disks {
		go func() {
			err := write(d)
			if err != nil && !isExhausted(err) {
				d.FS.Fail(err)
			}
			votes <- err == nil && slices.Contains(voters, d.ID)
		}()
	}
	for range disks {
		if <-votes {
			need--
		}
		if need <= 0 && !all {
			break
		}
	}
	return need <= 0
}

// commit writes the next record, and returns once it counts (K2). If it does not, nobody knows
// which record a start will find, so no later one is written.
func (s *Set) commit(change func(*Record)) error { return s.commitTo(false, change) }

func (s *Set) commitTo(all bool, change func(*Record)) error {
	if err := s.writePostponed(); err != nil {
		return err
	}
	s.committing.Lock()
	defer s.committing.Unlock()
	if s.broken != nil {
		return s.broken
	}
	disks, last := s.InUse(), s.Record()
	next := last.clone()
	next.Generation.Change++
	for _, d := range disks {
		if g := d.synced.Load(); g != nil {
			next.entry(d.ID).Synced = *g
		}
	}
	change(next)
	voters := last.sound()
	if !writeAll(disks, voters, (len(voters)+1)/2, all, func(d *Disk) error { return d.write(next, 0) }) {
		s.broken = errs.E("", errs.Unavailable, "more than half of the %d disks in use have failed at once: %s", len(voters),
			cmp.Or(s.absentText(voters), "they have no space left for the file "+RecordName))
		if s.ctx.Err() == nil {
			s.opt.Fatal(s.broken)
		}
		return s.broken
	}
	s.record.Store(next)
	return nil
}

// writePostponed writes the record that Open has postponed, if any. A start that is refused before
// this leaves the disks that it was to declare lost as they were (K8).
func (s *Set) writePostponed() error {
	s.committing.Lock()
	write := s.postponed
	s.postponed = nil
	if write != nil {
		s.broken = write()
	}
	err := s.broken
	s.committing.Unlock()
	if write == nil || err != nil {
		return err
	}
	return s.updateVoters()
}

// update changes the entry of a disk, unless the disk was removed or nothing would change.
func (s *Set) update(id string, change func(*Entry)) error {
	e := s.Record().entry(id)
	if e == nil {
		return nil
	}
	next := *e
	change(&next)
	if next == *e {
		return nil
	}
	return s.commit(func(r *Record) {
		if e := r.entry(id); e != nil {
			change(e)
		}
	})
}

// VolumeOf returns the id of a disk's volume, or "" if none was recorded.
func (s *Set) VolumeOf(id string) string {
	if e := s.Record().entry(id); e != nil {
		return e.Volume
	}
	return ""
}

// SetVolume records the id of a disk's volume.
func (s *Set) SetVolume(id, volume string) error {
	return s.update(id, func(e *Entry) { e.Volume = volume })
}

// Settle records that the store has taken in a disk that was added.
func (s *Set) Settle(id string) error {
	return s.update(id, func(e *Entry) { e.Added, e.Replaces = false, 0 })
}

// Status is a disk, or a directory in the settings that is not one.
type Status struct {
	Entry    // of a directory that is no disk, only Path
	InUse    bool
	Missing  bool  // it is not where it was last seen, as opposed to failed
	Cause    error // why it is not in use
	Listed   bool  // the settings name its path
	Failures uint64
	Warning  string // about a disk in use
}

// Status returns all disks, followed by the directories in the settings that are none.
func (s *Set) Status() (all []Status) {
	inUse := s.InUse()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.Record().Disks {
		st := Status{Entry: e, Listed: slices.Contains(s.listed, e.Path), Failures: s.stateOf(e.ID).failures, Cause: s.stateOf(e.ID).cause}
		if d := s.open[e.ID]; d != nil {
			st.InUse, st.Cause, st.Warning = true, nil, s.warning(d, inUse)
			if failed, ok := errors.AsType[*FailedError](d.FS.Err()); ok {
				st.InUse, st.Cause = false, failed.Cause
			}
		}
		if !st.InUse && (st.Cause == nil || st.Cause == errUnmounted) {
			last := s.visited[e.Path]
			st.Missing = s.unused[e.Path] == nil || last == nil || last.ID != e.ID // or it is there, and cannot be used
			st.Cause = cmp.Or(s.unused[e.Path], st.Cause, errors.New("another disk is at its path"))
		}
		all = append(all, st)
	}
	for _, path := range s.listed {
		if cause := s.unused[path]; cause != nil && !slices.ContainsFunc(all, func(st Status) bool { return st.Path == path }) {
			all = append(all, Status{Entry: Entry{Path: path}, Cause: cause, Listed: true})
		}
	}
	return all
}

// absentText names those of the disks that are not in use.
func (s *Set) absentText(ids []string) string {
	var texts []string
	for _, st := range s.Status() {
		if !st.InUse && slices.Contains(ids, st.ID) {
			texts = append(texts, fmt.Sprintf("disk %s at %s (%v)", st.ID, st.Path, st.Cause))
		}
	}
	return strings.Join(texts, ", ")
}

// Stopping shortens the timeout, so that a disk that hangs cannot outlast the shutdown.
func (s *Set) Stopping() {
	const patience = 10 * time.Second
	for _, d := range s.InUse() {
		d.FS.limitTicks.Store(min(timeoutTicks, int64(patience/(s.opt.Timeout/timeoutTicks))))
	}
}

// Close closes the disks. The coordinator and the volumes must be closed first.
func (s *Set) Close() error {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.wg.Wait()
	s.joining.Lock()
	defer s.joining.Unlock()
	var err error
	if m := s.mirror.Load(); m != nil {
		stamp := s.Record().Stamp
		if !s.starting {
			stamp = s.stamp(m)
		}
		clean := m.close() && !s.starting
		err = s.commitTo(true, func(r *Record) { r.Clean, r.Stamp = clean, stamp })
	}
	s.mu.Lock()
	all := slices.Concat(slices.Collect(maps.Values(s.open)), slices.Collect(maps.Values(s.visited)))
	s.mu.Unlock()
	var closing sync.WaitGroup
	for i, d := range all {
		if !slices.Contains(all[:i], d) {
			closing.Go(d.close)
		}
	}
	closing.Wait()
	return err
}
