package disks

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

// inspectedCopy is the copy of the metadata on one disk, with the result of its inspection.
type inspectedCopy struct {
	disk *Disk
	*integrity.Report
}

func (c inspectedCopy) dir() string { return c.disk.name(MetadataDir) }

func (c inspectedCopy) findings() []integrity.Finding { return c.Findings(c.disk.FS, c.dir()) }

// inspectCopies inspects the copies of the metadata on the disks concurrently, and returns them
// newest first. It leaves out disks that fail during the inspection.
func (s *Set) inspectCopies(disks []*Disk, mode integrity.Mode, wrapFS func(vfs.FS) vfs.FS) (all []inspectedCopy, err error) {
	all, failures := make([]inspectedCopy, len(disks)), make([]error, len(disks))
	var wg sync.WaitGroup
	for i, d := range disks {
		wg.Go(func() {
			all[i].disk = d
			all[i].Report, failures[i] = s.opt.Inspect(wrapFS(d.FS), d.name(MetadataDir), mode)
			if d.FS.Err() != nil {
				all[i].Report, failures[i] = nil, nil
			}
		})
	}
	wg.Wait()
	all = slices.DeleteFunc(all, func(c inspectedCopy) bool { return c.Report == nil })
	slices.SortStableFunc(all, func(a, b inspectedCopy) int {
		return cmp.Or(b.Position.Compare(a.Position), cmp.Compare(len(a.Damage), len(b.Damage)))
	})
	return all, errors.Join(failures...)
}

func identityFS(fs vfs.FS) vfs.FS { return fs }

// chooseCopy inspects the current copies of the metadata, and returns them with the one to start
// from first (K6). If no copy is intact, it tries to repair them from each other. It returns an
// *integrity.UnusableError if every copy may lack an acknowledged write.
func (s *Set) chooseCopy(current []*Disk) ([]inspectedCopy, error) {
	all, err := s.inspectCopies(current, integrity.Start, identityFS)
	if err == nil && len(all) > 0 && slices.ContainsFunc(all, func(c inspectedCopy) bool { return c.Damaged() || c.lacksTablesOf(all) }) {
		// Tables are about to be copied between disks, so they must be verified first.
		all, err = s.inspectCopies(current, integrity.Deep, identityFS)
	}
	if err != nil || len(all) == 0 {
		return nil, cmp.Or(err, current[0].FS.Err())
	}
	for _, c := range all {
		if len(c.Damage) > 0 {
			s.opt.Logf("the copy of the metadata on %s is damaged: %s", c.disk.Path, integrity.Describe(c.findings()))
		}
	}
	id := commonID(all)
	ours := func(c inspectedCopy) bool { return c.ID == id || c.ID == "" }
	synced := uint64(0)
	for _, c := range all {
		if ours(c) {
			synced = max(synced, c.Synced)
		}
	}
	complete := func(c inspectedCopy) bool {
		return c.ID == id && c.Usable && c.LogIndex >= synced && !s.isRolledBack(c.disk)
	}
	intact := func(c inspectedCopy) bool { return complete(c) && !c.Damaged() }
	// Repairing a file can reveal damage in the files that it references, so several rounds may be
	// needed.
	for round := 0; round < 3 && !slices.ContainsFunc(all, intact) && s.repairAtStart(all, ours, synced); round++ {
		if all, err = s.inspectCopies(current, integrity.Deep, identityFS); err != nil {
			return nil, err
		}
	}
	best := slices.IndexFunc(all, intact)
	if best < 0 {
		best = slices.IndexFunc(all, complete) // The coordinator can rebuild the damaged files of such a copy.
	}
	if best < 0 {
		return nil, s.errNoUsableCopy(all, synced)
	}
	return slices.Concat(all[best:best+1], all[:best], all[best+1:]), nil
}

// lacksTablesOf reports whether any copy in all has a Pebble table that c lacks.
func (c inspectedCopy) lacksTablesOf(all []inspectedCopy) bool {
	own, _ := c.disk.tree(MetadataDir).list() // After an error, the unlisted tables count as lacking.
	for _, other := range all {
		names, _ := other.disk.tree(MetadataDir).list()
		for name := range names {
			if isTable(name) && own[name] == nil {
				return true
			}
		}
	}
	return false
}

// commonID returns the coordinator ID that most copies of the metadata have. In a tie, it returns
// that of the newest copy. The IDs differ only if an operator has put back a directory from before
// a restore.
func commonID(all []inspectedCopy) (id string) {
	count := map[string]int{}
	for _, c := range all {
		if c.ID != "" {
			count[c.ID]++
		}
	}
	for _, c := range all {
		if count[c.ID] > count[id] {
			id = c.ID
		}
	}
	return id
}

func (s *Set) errNoUsableCopy(all []inspectedCopy, synced uint64) error {
	var findings []integrity.Finding
	for _, st := range s.Status() {
		if (st.Current || s.wasCurrent[st.ID]) && !st.InUse {
			cause := fmt.Errorf("this copy may be intact, but its disk is not available (%v): bring that disk back first, if you can", st.Cause)
			findings = append(findings, integrity.Finding{Path: s.opt.FS.PathJoin(st.Path, MetadataDir), Cause: cause})
		}
	}
	for _, c := range all {
		findings = append(findings, c.findings()...)
		if !c.Damaged() {
			cause := fmt.Errorf("it ends at entry %d of the Raft log, but entries up to %d were synced", c.LogIndex, synced)
			if c.LogIndex >= synced {
				cause = errRolledBack
			}
			findings = append(findings, integrity.Finding{Path: c.dir(), Cause: cause})
		}
	}
	if len(all) == 0 {
		return errs.E("", errs.Unavailable, "all disks with the metadata have failed")
	}
	return integrity.Refuse(all[0].dir(), findings)
}

// repairAtStart replaces the damaged files of each copy of the metadata with intact ones from other
// copies, and reports whether it repaired any. A mutable file is taken only from a copy that has
// all synced Raft entries, or else combined from all copies, and its damaged version is kept.
func (s *Set) repairAtStart(all []inspectedCopy, ours func(inspectedCopy) bool, synced uint64) (repaired bool) {
	all = slices.DeleteFunc(slices.Clone(all), func(c inspectedCopy) bool { return !ours(c) })
	stale := s.staleCopies(all, identityFS)
	for _, c := range all {
		aside := ""
		for _, d := range c.Damage {
			var err error
			i := slices.IndexFunc(all, func(o inspectedCopy) bool { return o.Intact[d.File] && o.LogIndex >= synced && !s.isRolledBack(o.disk) })
			switch {
			case isTable(d.File):
				err = c.repairTable(d.File, slices.Concat(all, stale))
			case d.MaybeTorn:
				continue
			default:
				var content []byte
				if i >= 0 {
					content, err = vfs.ReadFile(all[i].disk.FS, all[i].disk.tree(MetadataDir).path(d.File), segmentBytesMax)
				} else {
					content, err = s.combine(d.File, all, synced)
				}
				if err != nil {
					continue // the file stays damaged
				}
				aside = cmp.Or(aside, c.disk.asideName())
				err = c.disk.replaceFile(d.File, content, aside)
			}
			if err == nil {
				repaired = true
				s.opt.Logf("%s was repaired from another disk", c.disk.tree(MetadataDir).path(d.File))
			}
		}
	}
	return repaired
}

// segmentBytesMax is the maximum size of a Raft log segment, including the largest batch.
const segmentBytesMax = 128 << 20

// combine uses Options.Combine to reconstruct a file that is damaged in every copy of the metadata.
func (s *Set) combine(name string, all []inspectedCopy, synced uint64) ([]byte, error) {
	var copies []integrity.File
	for _, c := range all {
		if !s.isRolledBack(c.disk) {
			copies = append(copies, integrity.File{FS: c.disk.FS, Path: c.disk.tree(MetadataDir).path(name)})
		}
	}
	if s.opt.Combine != nil && len(copies) > 1 {
		if content := s.opt.Combine(name, copies, synced); content != nil {
			return content, nil
		}
	}
	return nil, errNoIntactFile
}

// replaceFile replaces the content of a file in the disk's copy of the metadata, and keeps the old
// file in the directory named by aside.
func (d *Disk) replaceFile(name string, content []byte, aside string) error {
	file, kept := d.tree(MetadataDir).path(name), d.tree(aside).path(name)
	if err := vfs.MkdirAll(d.FS, path.Dir(kept), 0o700); err != nil {
		return err
	}
	if err := d.FS.Link(file, kept); err != nil && !vfs.IsNotExist(err) {
		return err
	}
	if err := errors.Join(vfs.SyncDir(d.FS, path.Dir(kept)), vfs.MkdirAll(d.FS, path.Dir(file), 0o700)); err != nil {
		return err
	}
	return vfs.AtomicWriteFile(d.FS, file, content, 0o600)
}

// mayHaveMore reports whether c may hold writes that source lacks.
func (c inspectedCopy) mayHaveMore(source inspectedCopy) bool {
	hasForeignLog := c.LogIndex > 0 && c.ID != source.ID && c.ID != ""
	return hasForeignLog || c.LogIndex > source.LogIndex || c.LogTerm > source.LogTerm
}

// BestCopy returns the disk with the newest usable current copy of the metadata, or with the newest
// one if none is usable. It returns nil if no disk in use has a current copy.
func (s *Set) BestCopy() *Disk {
	all, _ := s.inspectCopies(s.Copies(), integrity.Deep, identityFS) // Errors surface when the caller reads the copy.
	id := commonID(all)
	all = slices.DeleteFunc(all, func(c inspectedCopy) bool { return c.ID != id && c.ID != "" })
	if len(all) == 0 {
		return nil
	}
	synced := slices.MaxFunc(all, func(a, b inspectedCopy) int { return cmp.Compare(a.Synced, b.Synced) }).Synced
	return all[max(0, slices.IndexFunc(all, func(c inspectedCopy) bool { return c.Usable && c.LogIndex >= synced }))].disk
}

// errNoCurrentCopy returns the error, with a remedy, that refuses a start when no current copy of
// the metadata is available and no other coordinator can supply one. absent lists the IDs of the
// disks that a restore must do without.
func (s *Set) errNoCurrentCopy(absent []string) error {
	var data, had, missing, other []string
	for _, st := range s.Status() {
		dir := s.opt.FS.PathJoin(st.Path, MetadataDir)
		if st.InUse {
			data = append(data, "--data "+errs.ShellWord(st.Path))
		}
		s.mu.Lock()
		d := s.visited[st.Path]
		s.mu.Unlock()
		switch {
		case d != nil && d.ID == st.ID && d.hasMetadata:
			other = append(other, dir)
		case (st.Current || s.wasCurrent[st.ID]) && !st.InUse:
			missing = append(missing, st.ID)
		case st.Current:
			had = append(had, dir)
		}
	}
	if len(absent) > 0 {
		data = append(data, "--disks.lost "+strings.Join(absent, ","))
	}
	remedy := "restore a backup: minikv restore FILE " + strings.Join(data, " ")
	if len(other) > 0 {
		remedy = fmt.Sprintf("go on with the copy in %s, which may lack recent writes: minikv restore --from-coordinator %s %s",
			other[0], errs.ShellWord(other[0]), strings.Join(data, " "))
	}
	if len(missing) > 0 {
		return errs.E("", errs.Unavailable, "the current metadata is only on disks that are missing: %s. Mount one of them and start again. "+
			"If they are permanently lost, %s", s.absentText(missing), remedy)
	}
	return errs.E("", errs.Conflict, "no disk has the store's current metadata (it was in: %s). Put it back, or %s",
		cmp.Or(strings.Join(had, ", "), "disks that were declared lost"), remedy)
}
