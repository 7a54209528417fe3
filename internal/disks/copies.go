package disks

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"minikv/internal/errs"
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

// startCopies is what a start did to the copies, until the coordinator has accepted them.
type startCopies struct {
	source *Disk
	others []*Disk // that were current before
}

// Mirror returns the file system of the coordinator, with up to the given number of copies. After a
// crash, it first makes the copies equal. If no copy is left, it fails, or with mayBeEmpty returns
// an empty directory. The caller then opens the coordinator, and calls Watch or Reject.
func (s *Set) Mirror(copies int, mayBeEmpty bool) (*Mirror, error) {
	s.mu.Lock()
	s.wanted = copies
	s.mu.Unlock()
	current, err := s.intactCopies(mayBeEmpty)
	if err == nil {
		current, err = s.equalize(byAgreement(current))
	}
	if err != nil {
		return nil, err
	}
	m := &Mirror{lag: min(s.opt.Timeout/3, lagMax), logf: s.opt.Logf, files: map[*mirrorFile]struct{}{}, record: s.recordCopies}
	var replicas []*replica
	for _, d := range current {
		replicas = append(replicas, &replica{disk: d})
	}
	if err := m.setCopies(replicas); err != nil {
		return nil, err
	}
	s.start = &startCopies{source: current[0], others: current[1:]}
	s.mirror.Store(m)
	for s.improveCopies() {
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

// intactCopies returns at least one disk with a directory to start the coordinator from.
func (s *Set) intactCopies(mayBeEmpty bool) ([]*Disk, error) {
	if current := s.Copies(); len(current) > 0 {
		return current, nil
	}
	r := s.Record()
	var had, absent []string
	for _, st := range s.Status() {
		if st.Current {
			if had = append(had, s.opt.FS.PathJoin(st.Path, MetadataDir)); !st.InUse {
				absent = append(absent, st.ID)
			}
		}
	}
	switch disks := s.InUse(); {
	case r.Metadata && len(absent) > 0:
		return nil, errs.E("", errs.Unavailable, "the current metadata is only on disks that are missing: %s. Mount one of them and start again. "+
			"If they are permanently lost, add --disks.lost %s", s.absentText(absent), strings.Join(absent, ","))
	case r.Metadata && !mayBeEmpty, len(disks) == 0:
		return nil, errs.E("", errs.Conflict, "no disk has the store's current metadata (it was in: %s): put it back or restore a backup (minikv restore)",
			cmp.Or(strings.Join(had, ", "), "lost disks"))
	default:
		d := disks[0]
		err := s.commit(func(r *Record) { r.Metadata = false })
		return disks[:1], cmp.Or(err, d.FS.RemoveAll(d.name(MetadataDir)), vfs.MkdirAll(d.FS, d.name(MetadataDir), 0o700))
	}
}

// byAgreement puts the copy first that most others resemble, and among those the largest. A copy
// that has lost files, or was put back from a backup, may open without an error, and must not
// replace the others.
func byAgreement(current []*Disk) []*Disk {
	alike, size := map[*Disk]int{}, map[*Disk]int64{}
	for i, d := range current {
		size[d] = d.tree(MetadataDir).size()
		for _, o := range current[:i] {
			if sameShape(d.tree(MetadataDir), o.tree(MetadataDir)) {
				alike[d]++
				alike[o]++
			}
		}
	}
	slices.SortStableFunc(current, func(a, b *Disk) int { return cmp.Or(cmp.Compare(alike[b], alike[a]), cmp.Compare(size[b], size[a])) })
	return current
}

// equalize replaces the other copies by the first one that can be read, and returns those that are
// then equal.
func (s *Set) equalize(current []*Disk) ([]*Disk, error) {
	source := current[0]
	failures := make([]error, len(current))
	var wg sync.WaitGroup
	for i, d := range current {
		if i > 0 && !(s.Record().Clean && sameShape(source.tree(MetadataDir), d.tree(MetadataDir))) {
			wg.Go(func() { failures[i] = d.replaceCopy(s.ctx, source) })
		}
	}
	wg.Wait()
	var equal []*Disk
	for i, err := range failures {
		switch {
		case errors.As(err, new(sourceError)):
			s.opt.Logf("the copy of the metadata on %s is not used: %v", source.Path, err)
			return s.equalize(current[1:])
		case err != nil:
			s.opt.Logf("the copy of the metadata on %s is not used: %v", current[i].Path, err)
		default:
			equal = append(equal, current[i])
		}
	}
	return equal, nil
}

// replaceCopy replaces a current copy by that of another disk, and keeps it as previousDir.
func (d *Disk) replaceCopy(ctx context.Context, source *Disk) error {
	if err := d.finishReplacement(); err != nil {
		return err
	}
	c := newCopier(source.tree(MetadataDir), d.tree(nextDir))
	c.former = d.tree(MetadataDir)
	if err := c.pass(ctx, nil); err != nil {
		_ = d.FS.RemoveAll(d.name(nextDir)) // or the next start does
		return err
	}
	if err := d.move(MetadataDir, previousDir); err != nil {
		return err
	}
	return d.move(nextDir, MetadataDir)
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

// undoReplacement brings back the copy that replaceCopy has kept, if any.
func (d *Disk) undoReplacement() error {
	if previous, err := d.has(previousDir); err != nil || !previous {
		return err
	}
	if err := d.move(MetadataDir, nextDir); err != nil {
		return err
	}
	return d.finishReplacement()
}

// Reject drops the copy that the coordinator has failed to open. It reports whether another one is
// left, with which the caller can begin again at Mirror.
func (s *Set) Reject(cause error) bool {
	var left []*replica
	for _, d := range s.start.others {
		if s.Record().entry(d.ID).Current && d.undoReplacement() == nil {
			left = append(left, &replica{disk: d})
		}
	}
	if len(left) == 0 {
		return false
	}
	s.mirror.Swap(nil).close()
	s.opt.Logf("the copy of the metadata on %s is damaged and is not used: %v", s.start.source.Path, cause)
	s.postpone(s.start.source) // its directory stays until another copy has been opened
	return s.recordCopies(left) == nil
}

// Distrust drops the copy that is being read, unless it is the last. The coordinator has found
// damage in it, and the next start should use another one.
func (s *Set) Distrust(cause error) {
	if m := s.mirror.Load(); m != nil {
		_ = m.drop(m.current()[0], cause)
	}
}

// UseOnly makes the coordinator directory of one disk the only current copy, for a restore.
func (s *Set) UseOnly(d *Disk) error {
	return s.commitTo(true, func(r *Record) {
		r.Metadata, r.Clean = true, false
		for i := range r.Disks {
			r.Disks[i].Current = r.Disks[i].ID == d.ID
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

// keepCopies replaces dropped copies until the set is closed.
func (s *Set) keepCopies() {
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
		if m.drop(worst, errors.New("other disks are better suited")) != nil {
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
