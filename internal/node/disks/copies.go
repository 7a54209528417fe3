package disks

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// A start replaces a disk's copy of the metadata by way of these directories, so that the disk has
// a complete copy at every moment.
const (
	nextDir     = MetadataDir + ".next"
	previousDir = MetadataDir + ".previous"
)

// lagMax is the longest that a slow copy of the metadata may delay the coordinator.
const lagMax = 5 * time.Second

// Rank expresses how suitable a disk is for a copy of the metadata. Lower is better.
type Rank int

// Ranks, from best to worst.
const (
	Preferred Rank = iota - 1 // the disk holds no objects
	Normal
	Avoided // the disk is full or being drained
)

// Mirror returns the coordinator's file system, which keeps at least the given number of copies of
// the metadata if there are enough disks. It chooses the best existing copy by its content, and
// makes the others equal to it.
//
// If no copy is usable, Mirror returns an error and discards nothing. If no copy is left and
// Options.MetadataOptional is set, the file system starts empty. The caller must then open the
// coordinator, and call Watch.
func (s *Set) Mirror(copies int) (*Mirror, error) {
	current, err := s.startCopies()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.wanted = max(copies, len(current)) // SetCopiesWanted can change this later.
	s.mu.Unlock()
	m := &Mirror{lag: min(s.opt.Timeout/3, lagMax), logf: s.opt.Logf, files: map[*mirrorFile]struct{}{}, record: s.recordCopies}
	if s.opt.MaySleep {
		m.spinUp = s.opt.Timeout
	}
	var replicas []*replica
	for _, d := range current {
		replicas = append(replicas, &replica{disk: d})
	}
	if err := m.setCopies(replicas); err != nil {
		return nil, err
	}
	s.starting = true
	s.mirror.Store(m)
	// A store without metadata gets all its copies here, while there is nothing to copy.
	for !s.Record().Metadata && s.improveCopies() {
	}
	return m, m.err()
}

func (s *Set) recordCopies(current []*replica) error {
	defer s.wakeUp()
	return s.commit(func(r *Record) {
		r.Clean = false
		for i := range r.Disks {
			r.Disks[i].Current = slices.ContainsFunc(current, func(c *replica) bool { return c.disk.ID == r.Disks[i].ID })
		}
	})
}

// Copies returns the disks in use that have a current copy of the metadata.
func (s *Set) Copies() (current []*Disk) {
	for _, d := range s.InUse() {
		if !s.Record().entry(d.ID).Current {
			continue
		}
		err := d.finishReplacement()
		names, listErr := vfs.ListOwn(d.FS, d.name(MetadataDir))
		if err = cmp.Or(err, listErr); err == nil && len(names) == 0 && s.Record().Metadata {
			err = errEmpty
		}
		if err == nil {
			current = append(current, d)
		} else if s.Record().Metadata {
			s.opt.Logf("the copy of the metadata on %s is not used: %v", d.Path, err)
		}
	}
	return current
}

// startCopies returns one or more disks with equal copies of the metadata, from which the
// coordinator can start.
func (s *Set) startCopies() ([]*Disk, error) {
	current := s.Copies()
	if len(current) == 0 {
		return s.emptyCopy()
	}
	all, err := s.chooseCopy(current)
	if err != nil {
		return nil, err
	}
	if err := s.writePostponed(); err != nil {
		return nil, err
	}
	return s.equalize(all)
}

// emptyCopy creates an empty metadata directory on one disk, for a start without a current copy. It
// refuses if the store had metadata that cannot be recovered from elsewhere, or that may still be
// on a missing disk.
func (s *Set) emptyCopy() ([]*Disk, error) {
	r, disks := s.Record(), s.InUse()
	absent := slices.ContainsFunc(s.Status(), func(st Status) bool { return st.Current && !st.InUse })
	switch {
	case r.Metadata && !s.opt.MetadataOptional, len(disks) == 0:
		return nil, s.errNoCurrentCopy(s.opt.Lost)
	case r.Metadata && absent:
		var ids []string
		for _, st := range s.Status() {
			if st.Current && !st.InUse {
				ids = append(ids, st.ID)
			}
		}
		return nil, errs.E("", errs.Unavailable, "the current metadata is only on disks that are missing: %s. Mount one of them and start again. "+
			"If they are permanently lost, add --disks.lost %s", s.absentText(ids), strings.Join(ids, ","))
	}
	if err := s.writePostponed(); err != nil {
		return nil, err
	}
	if r.Metadata {
		for _, d := range disks {
			if err := s.preserveCopy(d, "this node's coordinator starts anew"); err != nil {
				return nil, err
			}
		}
	}
	if err := s.commit(func(r *Record) { r.Metadata, r.Stamp = false, Generation{} }); err != nil {
		return nil, err
	}
	d := disks[0]
	if err := d.FS.RemoveAll(d.name(MetadataDir)); err != nil {
		return disks[:1], err
	}
	return disks[:1], vfs.MkdirAll(d.FS, d.name(MetadataDir), 0o700)
}

// GiveUpCopies records that no copy of the metadata is current, so that the next call of Mirror
// moves the copies aside and starts empty. The caller must have made sure that other coordinators
// have the metadata.
func (s *Set) GiveUpCopies() error {
	if m := s.mirror.Swap(nil); m != nil {
		m.close()
	}
	return s.recordCopies(nil)
}

// equalize replaces the other copies of the metadata with all[0], and returns the disks whose
// copies are then equal. A damaged source is not copied. The other disks then get new copies after
// the coordinator has repaired it.
func (s *Set) equalize(all []inspectedCopy) ([]*Disk, error) {
	source := all[0]
	if source.Damaged() {
		return []*Disk{source.disk}, nil
	}
	failures := make([]error, len(all))
	var wg sync.WaitGroup
	for i, c := range all {
		if i == 0 {
			continue // the source itself
		}
		mayBeEqual := s.Record().Clean && len(c.Damage) == 0
		if mayBeEqual && sameFiles(source.disk.tree(MetadataDir), c.disk.tree(MetadataDir)) {
			continue
		}
		switch {
		case c.Position.Compare(source.Position) < 0:
			s.opt.Logf("the copy of the metadata on %s is behind that on %s (entry %d of term %d, against entry %d of term %d), and is replaced",
				c.disk.Path, source.disk.Path, c.LogIndex, c.Term, source.LogIndex, source.Term)
		case len(c.Damage) > 0 || s.Record().Clean || s.isRolledBack(c.disk):
			s.opt.Logf("the copy of the metadata on %s differs from that on %s, and is replaced", c.disk.Path, source.disk.Path)
		}
		wg.Go(func() { failures[i] = s.replaceCopy(c, source) })
	}
	wg.Wait()
	var equal []*Disk
	for i, err := range failures {
		switch {
		case errors.As(err, new(sourceError)):
			return nil, errs.E("", errs.Unavailable, "cannot read the metadata on %s, which was intact a moment ago: %v. Start again", source.disk.Path, err)
		case err != nil:
			s.opt.Logf("the copy of the metadata on %s is not used: %v", all[i].disk.Path, err)
		default:
			equal = append(equal, all[i].disk)
		}
	}
	return equal, nil
}

// replaceCopy replaces a disk's copy of the metadata with that of source. Tables of the old copy
// that are not known to be damaged are reused through hard links.
func (s *Set) replaceCopy(old, source inspectedCopy) error {
	d := old.disk
	c := newCopier(source.disk.tree(MetadataDir), d.tree(nextDir))
	c.former = d.tree(MetadataDir)
	if old.Damaged() {
		c.reusable = old.Intact
	}
	if old.ID != source.ID {
		c.former = tree{}
	}
	if err := c.checkRoom(d.Path); err != nil {
		return err
	}
	if err := c.pass(s.ctx, nil); err != nil {
		_ = d.FS.RemoveAll(d.name(nextDir)) // If this fails, the next start removes the directory.
		return err
	}
	if err := d.move(MetadataDir, previousDir); err != nil {
		return err
	}
	if err := d.move(nextDir, MetadataDir); err != nil {
		return err
	}
	if old.mayHaveMore(source) {
		return s.moveAside(d, previousDir, "it may have writes that the copy on "+source.disk.Path+" lacks")
	}
	return d.finishReplacement()
}

// preserveCopy moves the copy of the metadata on a disk aside, if there is one, and logs why.
func (s *Set) preserveCopy(d *Disk, why string) error {
	if err := d.finishReplacement(); err != nil {
		return err
	}
	names, err := d.FS.List(d.name(MetadataDir))
	empty := err == nil && len(names) == 0
	if empty || vfs.IsNotExist(err) {
		return nil
	}
	return s.moveAside(d, MetadataDir, why)
}

func (s *Set) moveAside(d *Disk, dir, why string) error {
	aside := d.asideName()
	if err := d.move(dir, aside); err != nil {
		return err
	}
	_ = d.FS.Remove(d.tree(aside).path(ballastName)) // The ballast holds no data and only takes space.
	s.opt.Logf("the copy of the metadata on %s was moved to %s, because %s. Remove it once you are sure that the store lacks nothing", d.Path, d.name(aside), why)
	return nil
}

// asideName returns an unused directory name for a copy of the metadata that is moved aside.
func (d *Disk) asideName() string {
	for i := 1; ; i++ {
		name := fmt.Sprintf("%s.old-%d", MetadataDir, i)
		if there, _ := d.has(name); !there { // A failed Stat is ignored, because using the name reports the error.
			return name
		}
	}
}

func (d *Disk) move(from, to string) error {
	if err := d.FS.Rename(d.name(from), d.name(to)); err != nil {
		return err
	}
	return vfs.SyncDir(d.FS, d.Path)
}

func (d *Disk) has(name string) (bool, error) {
	_, err := d.FS.Stat(d.name(name))
	if vfs.IsNotExist(err) {
		return false, nil
	}
	return err == nil, err
}

// finishReplacement removes the temporary directories of replaceCopy. If a crash came between its
// two renames, it restores the previous copy. A directory is renamed before it is deleted, so that
// a start never uses a partly deleted one.
func (d *Disk) finishReplacement() error {
	if err := d.FS.RemoveAll(d.name(nextDir)); err != nil {
		return err
	}
	previous, err := d.has(previousDir)
	if err != nil || !previous {
		return err
	}
	if there, err := d.has(MetadataDir); err != nil {
		return err
	} else if !there {
		return d.move(previousDir, MetadataDir)
	}
	if err := d.move(previousDir, nextDir); err != nil {
		return err
	}
	return d.FS.RemoveAll(d.name(nextDir))
}

// UseOnly records the coordinator directory on d as the only current copy of the metadata. It is
// used after restoring a backup.
func (s *Set) UseOnly(d *Disk) error {
	return s.commitTo(true, func(r *Record) {
		r.Metadata = true
		r.Clean = false
		r.Stamp = Generation{}
		for i := range r.Disks {
			r.Disks[i].Current = r.Disks[i].ID == d.ID
			// The restored metadata may give the replaced volume's number to another volume.
			r.Disks[i].Replaces = 0
		}
	})
}

// SetRank sets how suitable a disk is for a copy of the metadata.
func (s *Set) SetRank(id string, rank Rank) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.stateOf(id); st.rank != rank {
		st.rank = rank
		s.wakeUp()
	}
}

// CopiesWanted returns how many copies of the metadata there should be. It returns 0 if the process
// has no coordinator.
func (s *Set) CopiesWanted() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(s.wanted, len(s.Record().Disks))
}

// SetCopiesWanted sets how many copies of the metadata there should be.
func (s *Set) SetCopiesWanted(copies int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wanted != copies {
		s.wanted = copies
		s.wakeUp()
	}
}

// allowCopies cancels the delays set by postpone, so that each disk can get a new copy of the
// metadata immediately. Disks that are being removed stay excluded.
func (s *Set) allowCopies() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range s.states {
		if time.Until(st.renewAt) <= s.opt.Timeout {
			st.renewAt = time.Time{}
		}
	}
	s.wakeUp()
}

func (s *Set) wakeUp() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// postpone keeps a disk from getting a new copy of the metadata for the duration of
// Options.Timeout.
func (s *Set) postpone(d *Disk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stateOf(d.ID).renewAt = time.Now().Add(s.opt.Timeout)
}

// maintainCopies adds and drops copies of the metadata as needed, until the Set is closed.
func (s *Set) maintainCopies() {
	t := throttle.NewTicker(s.opt.probeEvery())
	defer t.Stop()
	s.removePartialCopies()
	for {
		for s.ctx.Err() == nil && s.improveCopies() {
		}
		select {
		case <-s.wake:
		case <-t.C:
		case <-s.ctx.Done():
			return
		}
	}
}

// improveCopies makes one change to the copies of the metadata. It drops a failed or surplus copy,
// or adds one that is missing or on a better disk. It reports whether it attempted a change, so
// that the caller should call it again.
func (s *Set) improveCopies() bool {
	s.copying.Lock()
	defer s.copying.Unlock()
	m := s.mirror.Load()
	if m.err() != nil {
		return false
	}
	// The lock waits for the change that woke this goroutine, which may not have finished.
	m.changing.Lock()
	current := m.current()
	m.changing.Unlock()
	for _, r := range current {
		if err := r.disk.FS.Err(); err != nil {
			return m.drop(r, err) == nil
		}
	}
	spare := slices.DeleteFunc(s.InUse(), func(d *Disk) bool {
		// A call that is still running on a dropped copy could change the files of a new one.
		return d.mirrorCalls.Load() > 0 || d.FS.Stalled() || slices.ContainsFunc(current, func(r *replica) bool { return r.disk.ID == d.ID })
	})
	s.mu.Lock()
	rank := func(d *Disk) Rank { return s.stateOf(d.ID).rank }
	spare = slices.DeleteFunc(spare, func(d *Disk) bool { return time.Now().Before(s.stateOf(d.ID).renewAt) })
	slices.SortStableFunc(spare, func(a, b *Disk) int { return cmp.Compare(rank(a), rank(b)) })
	worst := slices.MaxFunc(current, func(a, b *replica) int { return cmp.Compare(rank(a.disk), rank(b.disk)) })
	surplus := len(current) > s.wanted
	add := len(spare) > 0 && (len(current) < s.wanted || rank(spare[0]) < rank(worst.disk))
	s.mu.Unlock()
	switch {
	case surplus:
		// Verify first, so that the last intact copy is never removed (K7). That may itself drop
		// a damaged copy, and then worst may no longer be surplus.
		if _, err := s.verifiedSource(); err != nil || len(m.current()) < len(current) ||
			m.drop(worst, errors.New("other disks are better suited")) != nil {
			return false
		}
		_ = worst.disk.FS.RemoveAll(worst.disk.name(MetadataDir)) // The dropped copy only takes space.
	case add:
		d := spare[0]
		// The delay also applies after a success, because a copy that is dropped and recreated repeatedly
		// would stall writes.
		s.postpone(d)
		if !s.hasRoom(d, current[0].disk) {
			break
		}
		if err := s.prepareForCopy(d); err != nil {
			if s.ctx.Err() == nil {
				s.opt.Logf("cannot copy the metadata to %s: %v", d.Path, err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			// The source may be damaged, which would fail for every disk, so all of them wait.
			for _, other := range spare {
				s.stateOf(other.ID).renewAt = time.Now().Add(s.opt.Timeout)
			}
			return false
		}
		if !s.hasRoom(d, current[0].disk) { // An old copy that was moved aside keeps its space.
			break
		}
		// Copies that are set up before there is any metadata are not worth a log line.
		if err := m.renew(s.ctx, d); err == nil && s.Record().Metadata {
			s.opt.Logf("%s has a new copy of the metadata", d.Path)
		} else if err != nil && s.ctx.Err() == nil && m.err() == nil {
			s.opt.Logf("cannot copy the metadata to %s: %v", d.Path, err)
			s.postpone(d)
			_ = d.FS.RemoveAll(d.name(MetadataDir))
		}
	}
	return surplus || add
}

// verifiedSource verifies and repairs the current copies of the metadata, before one of them is
// copied or another copy is removed (K7). It returns the newest, or an error if damage remains.
func (s *Set) verifiedSource() (inspectedCopy, error) {
	all, found, err := s.scrubCopies(s.ctx, integrity.Reading{}, true)
	if err != nil || len(all) == 0 {
		return inspectedCopy{}, cmp.Or(err, errNoCopy)
	}
	for _, f := range found {
		if f.Repaired {
			s.opt.Logf("repaired the metadata: %s", f)
		}
	}
	if found = slices.DeleteFunc(found, func(f integrity.Finding) bool { return f.Repaired }); len(found) > 0 {
		select {
		case s.suspect <- struct{}{}:
		default:
		}
		return inspectedCopy{}, errs.E("", errs.Corrupt, "the current copy must be repaired first: %s", integrity.Describe(found))
	}
	return all[0], nil
}

// prepareForCopy returns nil if the metadata directory on d may be overwritten. If the directory
// may have writes that the current copies lack, it is moved aside first.
func (s *Set) prepareForCopy(d *Disk) error {
	if !s.Record().Metadata {
		return nil
	}
	source, err := s.verifiedSource()
	if err != nil {
		return err
	}
	if there, _ := d.has(MetadataDir); !there {
		return nil // If the Stat has failed, copying fails too.
	}
	switch old, err := s.opt.Inspect(d.FS, d.name(MetadataDir), integrity.Start); {
	case d.FS.Err() != nil:
	case err != nil:
		return s.preserveCopy(d, "it cannot be read ("+errs.Plain(err)+")")
	case inspectedCopy{d, old}.mayHaveMore(source):
		return s.preserveCopy(d, "it may have writes that the store lacks")
	default:
		s.opt.Logf("the copy of the metadata on %s is not current (entry %d, against entry %d), and is replaced", d.Path, old.LogIndex, source.LogIndex)
	}
	return nil
}

// RemoveStaleCopies removes the copies of the metadata that are not current from the disks in use.
// A copy that may have writes that the current copies lack is moved aside instead (K7).
func (s *Set) RemoveStaleCopies() error {
	s.copying.Lock()
	defer s.copying.Unlock()
	m := s.mirror.Load()
	if m == nil {
		return nil
	}
	var failures []error
	for _, d := range s.InUse() {
		if slices.ContainsFunc(m.current(), func(r *replica) bool { return r.disk.ID == d.ID }) {
			continue
		}
		if err := s.removeStaleCopy(d); err != nil {
			failures = append(failures, fmt.Errorf("cannot remove %s: %w", d.name(MetadataDir), err))
		}
	}
	return errors.Join(failures...)
}

func (s *Set) removeStaleCopy(d *Disk) error {
	if e := s.Record().entry(d.ID); e == nil || e.Current || d.mirrorCalls.Load() > 0 {
		return errors.New("its disk is being taken out of use")
	}
	if err := d.finishReplacement(); err != nil {
		return err
	}
	if there, err := d.has(MetadataDir); !there {
		return err
	}
	if err := s.prepareForCopy(d); err != nil {
		return err
	}
	if there, err := d.has(MetadataDir); !there {
		return err
	}
	if err := d.move(MetadataDir, nextDir); err != nil {
		return err
	}
	if err := d.FS.RemoveAll(d.name(nextDir)); err != nil {
		return err
	}
	return vfs.SyncDir(d.FS, d.Path)
}
