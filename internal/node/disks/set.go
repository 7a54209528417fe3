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
	"syscall"
	"time"

	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// Options configures a Set. FS, Timeout, Inspect, MarkerName, ReadMarker, WriteMarker, Logf and
// Fatal are required.
type Options struct {
	FS      vfs.FS
	Timeout time.Duration // for one operation on a disk; other periods are derived from it
	Shared  bool          // allows several disks on the same file system
	Lost    []string      // IDs or paths of disks to start without (disks.lost)
	// MetadataOptional allows a start without any copy of the metadata, because other coordinators or
	// a backup have it.
	MetadataOptional bool
	// MaySleep lets idle disks spin down: they are probed only by Set.Probe and Set.ProbeSoon.
	MaySleep bool
	// Inspect verifies a copy of the metadata.
	Inspect integrity.Inspector
	// Combine, if not nil, repairs a file that is damaged in every copy.
	Combine integrity.Combiner
	// Mounts, if not nil, reads the mounts of the process.
	Mounts func() *Mounts
	// Ballast lists files, relative to a disk, that only reserve space and may be removed when the
	// disk is full.
	Ballast []string

	// The marker is the file that holds the format number of a data directory. ReadMarker returns 0 if
	// there is no marker, and WriteMarker writes Format.
	MarkerName  string
	ReadMarker  func(fs vfs.FS, dir string) (int, error)
	WriteMarker func(fs vfs.FS, dir string) error

	// Files names the small files that are kept on every disk. Each function returns an error if its
	// file in dir is unusable.
	Files map[string]func(fs vfs.FS, dir string) error
	// Secrets names the files that a removed disk must not keep.
	Secrets []string
	// ProtectFiles, if not nil, is called with each locked disk before its Files are read or written.
	// An error refuses the start, or keeps a disk that comes back out of use.
	ProtectFiles func(fs vfs.FS, dir string) error
	// CheckNew, if not nil, is called before a new store is formatted, and can refuse that.
	CheckNew func(disks int) error

	Logf  func(format string, args ...any)
	Fatal func(error) // is called when too few disks are left to continue safely
}

func (o *Options) probeEvery() time.Duration { return o.Timeout / 6 }

// Set manages the disks of one process. It tracks which of them are in use, keeps their Record, and
// maintains the copies of the metadata.
type Set struct {
	opt    Options
	listed []string // the paths that the settings name

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	wake    chan struct{} // wakes maintainCopies; capacity 1
	suspect chan struct{} // see Suspect; capacity 1

	record atomic.Pointer[Record] // the newest committed record, which is never modified
	mirror atomic.Pointer[Mirror] // nil before Set.Mirror is called, or without a coordinator

	// Only the goroutine that starts the process uses the following two fields.
	starting bool // true between the calls of Mirror and Watch
	// wasCurrent records, for each disk that this start has declared lost, whether it had a current
	// copy of the metadata.
	wasCurrent map[string]bool

	// postponed, if not nil, writes the record of a start that declares disks lost; see
	// writePostponed. It is guarded by committing.
	postponed func() error

	copying    throttle.Mutex // held while a copy of the metadata is created or removed
	joining    throttle.Mutex // held while a disk joins or leaves, or a file is written to all disks
	adopting   bool           // the disk passed to Adopt has no record yet; guarded by joining
	committing throttle.Mutex // held while a record is written
	broken     error          // set if a record could not be committed; guarded by committing

	mu       sync.Mutex
	open     map[string]*Disk      // by ID; may include disks that have just failed
	states   map[string]*diskState // by ID
	visited  map[string]*Disk      // the last Disk opened at each path, which may have hung calls
	unused   map[string]error      // by path, the reason why it is not in use
	files    map[string][]byte     // the content of Options.Files
	wanted   int                   // the desired number of copies of the metadata
	watching bool
}

// diskState is the in-memory state of a disk, which outlasts its failures.
type diskState struct {
	cause    error // why the disk has failed; nil if it is in use or was not found
	failures uint64
	recent   []time.Time // the times of its failures in the last 24 hours
	retryAt  time.Time
	renewAt  time.Time // the earliest time at which it may get a new copy of the metadata
	rank     Rank
	lacking  int64 // the bytes that it lacked for a copy of the metadata at the last attempt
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

// stateOf returns the state of a disk, and creates it if necessary. The caller must hold s.mu.
func (s *Set) stateOf(id string) *diskState {
	if s.states[id] == nil {
		s.states[id] = &diskState{}
	}
	return s.states[id]
}

// Record returns the current record, which the caller must not modify.
func (s *Set) Record() *Record { return s.record.Load() }

// InUse returns the disks that are open and have not failed, in the order of the record.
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

// writeAll calls write for all disks concurrently, and reports whether it succeeded on at least
// need of the voters. It waits for the remaining disks only if all is true. A disk whose write
// fails is taken out of use, unless it merely ran out of space or file descriptors.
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

// commit writes the next record, and returns once enough disks have synced it (K2). If that fails,
// it is unknown which record the next start will find, so no further record is written.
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
// this call therefore declares no disk lost (K8).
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

// VolumeOf returns the ID of a disk's volume, or "" if none was recorded.
func (s *Set) VolumeOf(id string) string {
	if e := s.Record().entry(id); e != nil {
		return e.Volume
	}
	return ""
}

// SetVolume records the ID of a disk's volume.
func (s *Set) SetVolume(id, volume string) error {
	return s.update(id, func(e *Entry) { e.Volume = volume })
}

// Settle clears Entry.Added and Entry.Replaces, once the store has finished integrating an added
// disk.
func (s *Set) Settle(id string) error {
	return s.update(id, func(e *Entry) { e.Added, e.Replaces = false, 0 })
}

// Status describes a disk, or a directory in the settings that is not a disk of the store.
type Status struct {
	Entry    // only Path is set for a directory that is not a disk
	InUse    bool
	Missing  bool  // the disk is absent from its last path, as opposed to having failed
	Cause    error // why the disk is not in use
	Listed   bool  // the settings name the disk's path
	Failures uint64
	Warning  string // a warning about a disk that is in use, or empty
}

// ReadOnly reports whether the disk is not in use because its file system is read-only.
func (st Status) ReadOnly() bool {
	if failed, ok := errors.AsType[*FailedError](st.Cause); ok {
		return errors.Is(failed.Cause, syscall.EROFS)
	}
	return errors.Is(st.Cause, syscall.EROFS)
}

// Status returns the status of all disks, followed by the directories in the settings that are not
// disks of the store.
func (s *Set) Status() (all []Status) {
	inUse := s.InUse()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.Record().Disks {
		st := Status{Entry: e, Listed: slices.Contains(s.listed, e.Path), Failures: s.stateOf(e.ID).failures, Cause: s.stateOf(e.ID).cause}
		if d := s.open[e.ID]; d != nil {
			st.InUse, st.Cause = true, nil
			st.Warning = s.warning(d, inUse)
			if failed, ok := errors.AsType[*FailedError](d.FS.Err()); ok {
				st.InUse, st.Cause = false, failed.Cause
			}
		}
		if !st.InUse && (st.Cause == nil || st.Cause == errUnmounted) {
			last := s.visited[e.Path]
			// A disk that is at its path but cannot be used does not count as missing.
			st.Missing = s.unused[e.Path] == nil || last == nil || last.ID != e.ID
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

// absentText describes, for an error message, the disks among ids that are not in use.
func (s *Set) absentText(ids []string) string {
	var texts []string
	for _, st := range s.Status() {
		if !st.InUse && slices.Contains(ids, st.ID) {
			texts = append(texts, fmt.Sprintf("disk %s at %s (%v)", st.ID, st.Path, st.Cause))
		}
	}
	return strings.Join(texts, ", ")
}

// Stopping shortens the timeout of disk operations to at most 10 seconds, so that a hung disk
// cannot block the shutdown.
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
