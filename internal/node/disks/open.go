package disks

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// SingleError is returned by Open if one of the directories holds a store with one disk, and no
// other directory belongs to a store.
type SingleError struct {
	Path   string
	Unused []Status // the other directories
}

func (e *SingleError) Error() string { return e.Path + " holds a store with one disk" }

// lostEpochs is added to the epoch when an operator forces a start with disks.lost, so that the new
// records outrank those of a lost disk that comes back.
const lostEpochs = 1 << 20

// Open opens the disks at the given absolute paths, and any further disks that their record lists.
// If all directories are empty, it formats them as a new store.
func Open(paths []string, opt Options) (*Set, error) {
	s := newSet(paths, opt)
	if err := s.openPaths(paths); err != nil {
		_ = s.Close() // Without a Mirror, Close writes nothing.
		return nil, err
	}
	s.logWarnings(s.InUse()...)
	return s, nil
}

// inspectAll inspects directories concurrently, because each may hang until the timeout.
func (s *Set) inspectAll(paths []string) []*Disk {
	found := make([]*Disk, len(paths))
	var wg sync.WaitGroup
	for i, path := range paths {
		wg.Go(func() { found[i] = s.opt.inspect(path) })
	}
	wg.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range found {
		s.visited[d.Path] = d
	}
	return found
}

// newest returns the disk whose record has the highest generation, or nil if no disk has a record.
func newest(found []*Disk) (best *Disk) {
	for _, d := range found {
		if r := d.label.Record; d.readErr == nil && r != nil && (best == nil || r.Generation.compare(best.label.Record.Generation) > 0) {
			best = d
		}
	}
	return best
}

func (s *Set) openPaths(paths []string) error {
	if err := s.openFound(s.inspectAll(paths)); err != nil {
		return err
	}
	if err := s.protectFiles(s.InUse()...); err != nil {
		return err
	}
	if err := s.distributeFiles(); err != nil {
		return err
	}
	if s.postponed != nil {
		return nil // The record is not written until writePostponed is called.
	}
	return s.updateVoters()
}

// openFound resumes the store that has the newest record. Without a finished record, it rebuilds
// one if the disks have data, and otherwise formats a new store.
func (s *Set) openFound(found []*Disk) error {
	for _, d := range found {
		if errs.Is(d.readErr, errs.Unsupported) {
			return errs.E("", errs.Unsupported, "%s: %s", d.Path, errs.Plain(d.readErr))
		}
	}
	found = s.withRecorded(found)
	best := newest(found)
	if best == nil && slices.ContainsFunc(found, (*Disk).lacksRecord) && !slices.ContainsFunc(found, (*Disk).isSingleDiskStore) {
		return s.rebuildRecord(found)
	}
	if best == nil || best.label.Record.Forming {
		return s.formatNew(found)
	}
	store := best.label.Record.Store
	for i, d := range found {
		r := d.label.Record
		ofOtherStore := r != nil && r.Store != store && !r.Forming
		if d.isSingleDiskStore() || ofOtherStore {
			return twoStores(best, d)
		}
		if j := slices.IndexFunc(found[:i], func(o *Disk) bool { return o.ID == d.ID }); j >= 0 && d.ID != "" {
			return sameDisk(found[j], d)
		}
	}
	for _, d := range found {
		// A disk without an intact record of its own is recognized by its ID.
		namesStore := d.label.Record != nil && d.label.Record.Store == store
		if d.readErr == nil && (namesStore || best.label.Record.entry(d.ID) != nil) {
			if d.readErr = d.takeLock(); errs.Is(d.readErr, errs.Conflict) {
				return d.readErr
			}
		}
	}
	// takeLock has read the records again, and may have failed on some disks.
	if best = newest(found); best == nil {
		return errs.E("", errs.Unavailable, "none of the disks can be used: %s: %v", found[0].Path, found[0].describe(store))
	}
	return s.resume(best, found)
}

func sameDisk(a, b *Disk) error {
	return errs.E("", errs.Invalid, "%s and %s are the same disk, %s, or copies of it: remove one of them from --data", a.Path, b.Path, a.ID)
}

func twoStores(a, b *Disk) error {
	return errs.E("", errs.Invalid, "%s and %s belong to different stores, and nothing was changed: remove the wrong one from --data, "+
		"or mount the right disk there", a.Path, b.Path)
}

// withRecorded adds to found the disks that are in the record but not in the settings. It looks for
// them at the paths where they were last seen.
func (s *Set) withRecorded(found []*Disk) []*Disk {
	has := func(id string) bool { return slices.ContainsFunc(found, func(d *Disk) bool { return d.ID == id }) }
	for best := newest(found); best != nil; best = newest(found) {
		r := best.label.Record
		var paths []string
		for _, e := range r.Disks {
			if !has(e.ID) && s.visited[e.Path] == nil && !slices.Contains(paths, e.Path) {
				paths = append(paths, e.Path)
			}
		}
		if len(paths) == 0 {
			break
		}
		for _, d := range s.inspectAll(paths) {
			if d.readErr == nil && r.entry(d.ID) != nil && !has(d.ID) {
				found = append(found, d)
			} else {
				s.reject(d, d.describe(r.Store))
			}
		}
	}
	return found
}

// reject closes a directory that is not going to be used, and remembers the cause for Status.
func (s *Set) reject(d *Disk, cause error) {
	d.close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unused[d.Path] = cause
}

func checkPath(path string) error {
	if quoted, _ := json.Marshal(path); len(quoted) > pathLenMax || !utf8.ValidString(path) {
		return errs.E("", errs.Invalid, "the path %q cannot be a disk; allowed: UTF-8 of at most %d bytes", path, pathLenMax-2)
	}
	return nil
}

// checkSeparate returns an error if a directory is nested with one of the other disks or, unless
// Options.Shared is set, on the same file system.
func (s *Set) checkSeparate(d *Disk, others []*Disk) error {
	dev, known := d.device()
	for _, o := range others {
		if inside := strings.HasPrefix(d.Path, o.Path+"/") || strings.HasPrefix(o.Path, d.Path+"/"); inside {
			return errs.E("", errs.Invalid, "one of %s and %s is inside the other; allowed: separate directories", o.Path, d.Path)
		}
		other, ok := o.device()
		sameDevice := known && ok && dev == other
		if (sameDevice || d.location.sharesDevice(o.location)) && !s.opt.Shared {
			return errs.E("", errs.Invalid, "%s and %s are on the same file system, so they would fail together. Check that the disks are mounted; "+
				"for a test, start the server with --disks.shared", o.Path, d.Path)
		}
	}
	return nil
}

// formatNew formats the directories at the first start of a store. It also repeats a first start
// that was interrupted.
func (s *Set) formatNew(found []*Disk) error {
	if err := s.findSingle(found); err != nil {
		return err
	}
	if len(found) == 1 {
		return errs.E("", errs.Corrupt, "%s is one of several disks, but has no usable %s file: name the other disks with --data too", found[0].Path, RecordName)
	}
	if len(found) > DisksMax {
		return errs.E("", errs.Invalid, "%d data directories; allowed: at most %d", len(found), DisksMax)
	}
	if s.opt.CheckNew != nil {
		if err := s.opt.CheckNew(len(found)); err != nil {
			return err
		}
	}
	// All directories are checked first, so that a refusal changes none of them.
	for i, d := range found {
		mayCreate := s.opt.Shared && vfs.IsNotExist(d.readErr)
		if !d.blank() && !mayCreate {
			return errs.E("", errs.Invalid, "%s: %v. No directory has a usable %s file, and a new store needs an existing, empty directory on each disk, "+
				"such as a new subdirectory",
				d.Path, d.describe(""), RecordName)
		}
		if err := checkMounted(d.Path, d.location, nil); err != nil {
			return err
		}
		if err := checkPath(d.Path); err != nil {
			return err
		}
		if err := s.checkSeparate(d, found[:i]); err != nil {
			return err
		}
	}
	for _, d := range found {
		if err := CheckNewStore(d.Path, s.opt); err != nil {
			return err
		}
	}
	// Forming stays set until every disk has the record, so that an interrupted start is repeated.
	r := &Record{Store: newID(16), Forming: true}
	for _, d := range found {
		if d.readErr != nil {
			if d.readErr = vfs.MkdirAll(d.FS, d.Path, 0o700); d.readErr != nil {
				return d.readErr
			}
		}
		if err := d.takeLock(); err != nil {
			return err
		}
		e := d.newEntry()
		e.Sound = true
		r.Disks = append(r.Disks, e)
	}
	for i, d := range found {
		if err := s.initialize(d, r.Disks[i].ID, r); err != nil {
			return err
		}
		s.open[d.ID] = d
	}
	r = r.clone()
	r.Forming, r.Generation = false, Generation{Epoch: 1}
	for _, d := range found {
		if err := d.write(r, 0); err != nil {
			return err
		}
	}
	s.record.Store(r)
	return nil
}

// findSingle returns a *SingleError if there is a store with one disk among the directories.
func (s *Set) findSingle(found []*Disk) error {
	i := slices.IndexFunc(found, (*Disk).isSingleDiskStore)
	if i < 0 {
		return nil
	}
	single := &SingleError{Path: found[i].Path}
	for j, d := range found {
		if j != i && d.isSingleDiskStore() {
			return twoStores(found[i], d)
		} else if j != i {
			single.Unused = append(single.Unused, Status{Entry: Entry{Path: d.Path}, Cause: d.describe(""), Listed: true})
		}
	}
	return single
}

// resume starts an existing store from the newest record, which is on the disk best. It checks that
// a majority of the voting disks is present, and begins a new epoch (K2, K3).
func (s *Set) resume(best *Disk, found []*Disk) error {
	next := best.label.Record.clone()
	s.record.Store(best.label.Record)
	var counted []*Disk // the voting disks with a current record
	epoch := next.Generation.Epoch
	for _, d := range found {
		e, own := next.entry(d.ID), d.label.Record
		switch {
		case d.readErr != nil || e == nil:
			s.reject(d, d.describe(next.Store))
			continue
		case e.Lost:
			if own != nil && own.entry(best.ID) != nil && own.entry(best.ID).Lost && own.Generation.compare(e.Synced) > 0 {
				return errs.E("", errs.Conflict, "%s and %s were each started without the other (disks.lost), so their metadata differs: "+
					"unmount the one that you want to give up", best.Path, d.Path)
			}
			s.reject(d, d.errDeclaredLost())
			continue
		case !d.hasCurrentRecord(e):
			s.opt.Logf("%s on %s is damaged or was put back from an older copy: the metadata on this disk is not used", RecordName, d.Path)
			e.Current = false
		case e.Sound:
			counted = append(counted, d)
		}
		d.locate(e)
		s.open[d.ID] = d
		epoch = max(epoch, d.label.Reserved)
	}
	declared, forced := s.declareLost(next)
	if forced {
		epoch += lostEpochs
	}
	voters := next.sound()
	need := len(voters)/2 + 1
	if len(counted) < need {
		return s.errTooFewDisks(len(counted), voters)
	}
	next.Generation = Generation{Epoch: epoch + 1}
	write := func() error {
		for _, e := range declared {
			s.opt.Logf("continuing without disk %s at %s (disks.lost); writes that only the lost disks had are gone", e.ID, e.Path)
			if d := s.open[e.ID]; d != nil {
				if err := s.preserveCopy(d, "the store was started without it"); err != nil {
					d.FS.Fail(err)
				}
			}
		}
		// A majority reserves the epoch before a record uses it, so that no later start reuses it.
		reserve := func(d *Disk) error { return d.write(nil, epoch+1) }
		// The marker is written even if the record is not: the store may start without this write,
		// and a release for single disks must then refuse the directory. That hides no single-disk
		// store, because openFound has refused those.
		record := func(d *Disk) error { return errors.Join(d.write(next, epoch+1), d.writeMarker(&s.opt)) }
		if !writeAll(counted, voters, need, true, reserve) || !writeAll(s.InUse(), voters, need, true, record) {
			return s.errTooFewDisks(len(s.InUse()), voters)
		}
		return nil
	}
	// Disks are given up only once it is known that the store can start without them.
	if len(declared) > 0 {
		s.postponed = write
	} else if err := write(); err != nil {
		return err
	}
	s.record.Store(next)
	return nil
}

// hasCurrentRecord reports whether the disk's DISKS file is intact, and at least as new as
// e.Synced, where e is the disk's entry in the newest record.
func (d *Disk) hasCurrentRecord(e *Entry) bool {
	return d.label.Record != nil && d.label.Record.Generation.compare(e.Synced) >= 0
}

// ErrDeclaredLost is the Status.Cause of a disk that is present, but that an earlier start has
// declared lost.
var ErrDeclaredLost = errors.New("it was declared lost (disks.lost)")

func (d *Disk) errDeclaredLost() error {
	if d.hasMetadata {
		return fmt.Errorf("%w, and its metadata may be newer than the store's", ErrDeclaredLost)
	}
	return ErrDeclaredLost
}

// declareLost gives up the absent or outdated disks that Options.Lost names, and returns their
// entries. forced reports whether any of them was a voting disk.
func (s *Set) declareLost(r *Record) (declared []Entry, forced bool) {
	for _, name := range s.opt.Lost {
		used := false
		for i := range r.Disks {
			e := &r.Disks[i]
			named := name == e.ID || name == e.Path
			if !named || e.Lost {
				continue
			}
			if d := s.open[e.ID]; d == nil || !d.hasCurrentRecord(e) {
				used = true
				forced = forced || e.Sound
				s.wasCurrent[e.ID] = e.Current
				e.Lost = d == nil // An outdated disk stays in use, without its vote and its metadata.
				e.Sound, e.Current = false, false
				declared = append(declared, *e)
			}
		}
		if !used {
			s.opt.Logf("disks.lost: %q is not a missing disk of this store and is ignored; remove the setting", name)
		}
	}
	return declared, forced
}

// errTooFewDisks explains why a start lacks a majority of the voters, and what the operator can do.
func (s *Set) errTooFewDisks(have int, voters []string) error {
	var absent, texts []string
	advice := "To go on with the metadata of the others"
	for _, st := range s.Status() {
		d, cause := s.open[st.ID], st.Cause
		switch {
		case !slices.Contains(voters, st.ID):
			continue
		case st.InUse && d.hasCurrentRecord(&st.Entry):
			continue
		case !st.InUse:
			advice = "Mount them and start again. If they are permanently lost"
		case d.label.Record == nil:
			cause = errors.New(RecordName + " is damaged")
		default:
			cause = errors.New(RecordName + " was put back from an older copy")
		}
		absent = append(absent, st.ID)
		texts = append(texts, fmt.Sprintf("disk %s at %s (%v)", st.ID, st.Path, cause))
	}
	usable := func(st Status) bool { return st.Current && st.InUse && s.open[st.ID].hasCurrentRecord(&st.Entry) }
	const startEmpty = "If they are permanently lost, start with empty disks only"
	switch {
	case len(voters) == 0:
		return errs.E("", errs.Unavailable, "disks.lost names all disks that were in use. Mount them and start without it. %s", startEmpty)
	case len(absent) == 0:
		return errs.E("", errs.StorageFull, "more than half of the disks have no space left for the file %s", RecordName)
	case s.Record().Metadata && !s.opt.MetadataOptional && !slices.ContainsFunc(s.Status(), usable):
		return s.errNoCurrentCopy(absent) // Advising disks.lost would not help, because no usable copy is left.
	case len(absent) == len(voters):
		return errs.E("", errs.Unavailable, "none of the disks that were in use is available. Missing: %s. Mount them and start again. %s",
			strings.Join(texts, ", "), startEmpty)
	}
	return errs.E("", errs.Unavailable, "only %d of %d disks are available, but more than half are needed to be sure that the metadata is current. "+
		"Missing: %s. %s, start once with --disks.lost %s", have, len(voters), strings.Join(texts, ", "), advice, strings.Join(absent, ","))
}

// updateVoters makes exactly the disks in use the voting disks (Entry.Sound). It writes a separate
// record for each disk that changes (K2).
func (s *Set) updateVoters() error {
	for _, sound := range []bool{true, false} {
		for _, st := range s.Status() {
			if st.ID == "" || st.InUse != sound {
				continue
			}
			if !sound {
				s.opt.Logf("disk %s at %s is not used: %v", st.ID, st.Path, st.Cause)
			}
			if err := s.update(st.ID, func(e *Entry) { e.Sound = sound }); err != nil {
				return err
			}
		}
	}
	return nil
}

// Adopt returns a Set whose first disk is the directory of a single-disk store. The caller has
// locked that directory, and continues to use it. Other disks can then be added, and are used from
// the next start on.
func Adopt(path, volume string, metadata bool, opt Options) (*Set, error) {
	s := newSet([]string{path}, opt)
	d := s.inspectAll(s.listed)[0]
	e := d.newEntry()
	e.Volume = volume
	e.Sound = true
	e.Current = metadata
	r := &Record{Store: newID(16), Generation: Generation{Epoch: 1}, Metadata: metadata, Disks: []Entry{e}}
	s.record.Store(r)
	s.open[r.Disks[0].ID], s.adopting = d, true
	if err := errors.Join(d.readErr, checkPath(path)); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}
