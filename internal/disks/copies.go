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
	"minikv/internal/integrity"
	"minikv/internal/vfs"
)

// A start replaces a copy by way of these directories, so that the disk has a valid one throughout.
const (
	nextDir     = MetadataDir + ".next"
	previousDir = MetadataDir + ".previous"
)

// lagMax bounds how long a slow copy delays the coordinator.
const lagMax = 5 * time.Second

// Rank says how much a disk is preferred for a copy of the metadata.
type Rank int

// Ranks, from best to worst.
const (
	Preferred Rank = iota - 1 // it holds no objects
	Normal
	Avoided // it is full or being drained
)

// Mirror returns the file system of the coordinator, with at least the given number of copies if
// there are enough disks. It chooses the best copy by its content, and makes the others equal to
// it. If none is usable, it fails with nothing lost; if none is left and Options.MetadataOptional
// allows it, it returns an empty directory. The caller then opens the coordinator, and calls Watch.
func (s *Set) Mirror(copies int) (*Mirror, error) {
	current, err := s.startCopies()
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.wanted = max(copies, len(current)) // until SetCopiesWanted
	s.mu.Unlock()
	m := &Mirror{lag: min(s.opt.Timeout/3, lagMax), logf: s.opt.Logf, files: map[*mirrorFile]struct{}{}, record: s.recordCopies}
	var replicas []*replica
	for _, d := range current {
		replicas = append(replicas, &replica{disk: d})
	}
	if err := m.setCopies(replicas); err != nil {
		return nil, err
	}
	s.starting = true
	s.mirror.Store(m)
	for !s.Record().Metadata && s.improveCopies() { // while there is nothing to copy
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
		names, listErr := d.FS.List(d.name(MetadataDir))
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

// startCopies returns at least one disk with a directory to start the coordinator from. All are
// equal.
func (s *Set) startCopies() ([]*Disk, error) {
	current := s.Copies()
	if len(current) == 0 {
		return s.emptyCopy()
	}
	all, err := s.chooseCopy(current)
	if err == nil {
		err = s.writePostponed()
	}
	if err != nil {
		return nil, err
	}
	return s.equalize(all)
}

// emptyCopy starts a coordinator that has no metadata.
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
	err := s.writePostponed()
	for _, d := range disks {
		if err == nil && r.Metadata {
			err = s.preserveCopy(d, "this node's coordinator starts anew")
		}
	}
	if err == nil {
		err = s.commit(func(r *Record) { r.Metadata, r.Stamp = false, Generation{} })
	}
	if err != nil {
		return nil, err
	}
	d := disks[0]
	return disks[:1], cmp.Or(d.FS.RemoveAll(d.name(MetadataDir)), vfs.MkdirAll(d.FS, d.name(MetadataDir), 0o700))
}

// GiveUpCopies makes no copy current, so that the next Mirror moves them aside and starts empty.
// The caller has made sure that other coordinators have the metadata.
func (s *Set) GiveUpCopies() error {
	if m := s.mirror.Swap(nil); m != nil {
		m.close()
	}
	return s.recordCopies(nil)
}

// equalize replaces the other copies by the first one, and returns those that are then equal. A
// damaged source is not copied: the others get new copies once the coordinator has repaired it.
func (s *Set) equalize(all []inspectedCopy) ([]*Disk, error) {
	source := all[0]
	if source.Damaged() {
		return []*Disk{source.disk}, nil
	}
	failures := make([]error, len(all))
	var wg sync.WaitGroup
	for i, c := range all {
		if i == 0 || s.Record().Clean && len(c.Damage) == 0 && sameFiles(source.disk.tree(MetadataDir), c.disk.tree(MetadataDir)) {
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

// replaceCopy replaces a current copy by that of another disk. The disk keeps those of its tables
// that are not known to be damaged.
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
	if err := c.pass(s.ctx, nil); err != nil {
		_ = d.FS.RemoveAll(d.name(nextDir)) // or the next start does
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

// preserveCopy moves the copy on a disk aside, if there is one.
func (s *Set) preserveCopy(d *Disk, why string) error {
	if err := d.finishReplacement(); err != nil {
		return err
	}
	if names, err := d.FS.List(d.name(MetadataDir)); vfs.IsNotExist(err) || err == nil && len(names) == 0 {
		return nil
	}
	return s.moveAside(d, MetadataDir, why)
}

func (s *Set) moveAside(d *Disk, dir, why string) error {
	aside := d.asideName()
	if err := d.move(dir, aside); err != nil {
		return err
	}
	_ = d.FS.Remove(d.tree(aside).path(ballastName)) // it only takes space
	s.opt.Logf("the copy of the metadata on %s was moved to %s, because %s. Remove it once you are sure that the store lacks nothing", d.Path, d.name(aside), why)
	return nil
}

// asideName returns a free name for a copy that is kept.
func (d *Disk) asideName() string {
	for i := 1; ; i++ {
		name := fmt.Sprintf("%s.old-%d", MetadataDir, i)
		if there, _ := d.has(name); !there { // using it reports the error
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

// finishReplacement leaves only MetadataDir, also after a crash within replaceCopy. A directory is
// renamed before it is deleted, so that no partial one has a name that a start would use.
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

// UseOnly makes the coordinator directory of one disk the only current copy, for a restore.
func (s *Set) UseOnly(d *Disk) error {
	return s.commitTo(true, func(r *Record) {
		r.Metadata, r.Clean, r.Stamp = true, false, Generation{}
		for i := range r.Disks {
			r.Disks[i].Current = r.Disks[i].ID == d.ID
			r.Disks[i].Replaces = 0 // the restored metadata may give that number to another volume
		}
	})
}

// SetRank says how much a disk is preferred for a copy of the metadata.
func (s *Set) SetRank(id string, rank Rank) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.stateOf(id); st.rank != rank {
		st.rank = rank
		s.wakeUp()
	}
}

// CopiesWanted returns how many copies of the metadata there should be; 0 without a coordinator.
func (s *Set) CopiesWanted() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return min(s.wanted, len(s.Record().Disks))
}

// SetCopiesWanted changes that number.
func (s *Set) SetCopiesWanted(copies int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wanted != copies {
		s.wanted = copies
		s.wakeUp()
	}
}

// allowCopies lets each disk get a new copy at once, except those that are being removed.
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

// postpone keeps a disk from getting a new copy at once.
func (s *Set) postpone(d *Disk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stateOf(d.ID).renewAt = time.Now().Add(s.opt.Timeout)
}

// maintainCopies replaces dropped copies until the set is closed.
func (s *Set) maintainCopies() {
	t := time.NewTicker(s.opt.probeEvery())
	defer t.Stop()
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

// improveCopies adds a missing or better copy, or drops a surplus one. It reports whether it tried.
func (s *Set) improveCopies() bool {
	s.copying.Lock()
	defer s.copying.Unlock()
	m := s.mirror.Load()
	if m.err() != nil {
		return false
	}
	m.changing.Lock() // the change that woke this goroutine may not be finished
	current := m.current()
	m.changing.Unlock()
	for _, r := range current {
		if err := r.disk.FS.Err(); err != nil {
			return m.drop(r, err) == nil
		}
	}
	spare := slices.DeleteFunc(s.InUse(), func(d *Disk) bool {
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
		if _, err := s.verifiedSource(); err != nil || len(m.current()) < len(current) ||
			m.drop(worst, errors.New("other disks are better suited")) != nil {
			return false
		}
		_ = worst.disk.FS.RemoveAll(worst.disk.name(MetadataDir)) // it only takes space
	case add:
		d := spare[0]
		s.postpone(d) // also on success: a copy that is dropped again and again would hold up writes
		if u, err := d.FS.GetDiskUsage(d.Path); err != nil ||
			int64(u.AvailBytes)+d.tree(MetadataDir).size() < current[0].disk.tree(MetadataDir).size() {
			break // an attempt would take the space that its volume needs for deletes
		}
		if err := s.prepareForCopy(d); err != nil {
			if s.ctx.Err() == nil {
				s.opt.Logf("cannot copy the metadata to %s: %v", d.Path, err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, other := range spare {
				s.stateOf(other.ID).renewAt = time.Now().Add(s.opt.Timeout)
			}
			return false
		}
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

// verifiedSource verifies and repairs the current copies, before one of them is copied or another
// one is removed (K7). It returns one of them, or an error if damage is left.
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

// prepareForCopy returns nil if a new copy may overwrite what a disk has. It moves aside a copy
// that may have writes that the current ones lack.
func (s *Set) prepareForCopy(d *Disk) error {
	if !s.Record().Metadata {
		return nil
	}
	source, err := s.verifiedSource()
	if err != nil {
		return err
	}
	if there, _ := d.has(MetadataDir); !there {
		return nil // or the copy fails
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
// One that may have writes that the current ones lack is moved aside instead (K7).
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
	return cmp.Or(d.FS.RemoveAll(d.name(nextDir)), vfs.SyncDir(d.FS, d.Path))
}
