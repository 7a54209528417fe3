package disks

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"sync"

	"minikv/internal/errs"
	"minikv/internal/integrity"
	"minikv/internal/vfs"
)

// Scrub verifies every current copy of the metadata while the coordinator runs, and returns what
// is damaged. With repair, it takes each damaged file from a disk on which it is intact (K7).
func (s *Set) Scrub(ctx context.Context, reading integrity.Reading, repair bool) ([]integrity.Finding, error) {
	_, found, err := s.scrubCopies(ctx, reading, repair)
	s.allowCopies() // one may have been dropped, or a new one have waited for the repair
	return found, err
}

// Suspect receives when the set has found damage that no other disk can repair.
func (s *Set) Suspect() <-chan struct{} { return s.suspect }

// scrubCopies also returns the copies that are current afterwards.
func (s *Set) scrubCopies(ctx context.Context, reading integrity.Reading, repair bool) (all []inspectedCopy, found []integrity.Finding, err error) {
	m := s.mirror.Load()
	wrapFS := func(fs vfs.FS) vfs.FS { return reading.FS(ctx, fs) }
	for round := 0; ; round++ {
		var current []*Disk
		for _, r := range m.current() {
			current = append(current, r.disk)
		}
		if all, err = s.inspectCopies(current, integrity.Running, wrapFS); err != nil {
			return nil, nil, err
		}
		var now []integrity.Finding
		for _, c := range all {
			now = append(now, c.findings()...)
		}
		found = integrity.Update(found, now)
		// A repaired file can reveal damage in those that it names.
		if !repair || round == 3 || !s.repairRunning(m, all, wrapFS) {
			return all, found, nil
		}
	}
}

// repairRunning repairs files in place, so that open handles and hard links get the repair too. It
// drops a copy that it cannot repair in this way, if another one is intact. It reports whether it
// has changed anything.
func (s *Set) repairRunning(m *Mirror, all []inspectedCopy, wrapFS func(vfs.FS) vfs.FS) (changed bool) {
	stale := sync.OnceValue(func() []inspectedCopy { return s.staleCopies(all, wrapFS) })
	for _, c := range all {
		var failed error
		for _, d := range c.Damage {
			err := errNoIntactFile
			if isTable(d.File) {
				if err = c.repairTable(d.File, all); err == errNoIntactFile {
					err = c.repairTable(d.File, stale())
				}
			} else if i := slices.IndexFunc(all, func(o inspectedCopy) bool { return o.Intact[d.File] }); i >= 0 {
				err = m.repairFile(d.File, all[i].disk, c.disk)
			}
			changed = changed || err == nil
			if err != nil {
				failed = errs.E("", errs.Corrupt, "%s is damaged: %s", d.File, errs.Plain(d.Cause))
			}
		}
		if failed != nil && slices.ContainsFunc(all, func(o inspectedCopy) bool { return len(o.Damage) == 0 }) {
			changed = s.dropCopy(c.disk, failed) == nil || changed
		}
	}
	return changed
}

var errNoIntactFile = errors.New("no disk has an intact copy of the file")

// staleCopies returns the copies of the same coordinator that are not current. Their tables are as
// good as any.
func (s *Set) staleCopies(current []inspectedCopy, wrapFS func(vfs.FS) vfs.FS) []inspectedCopy {
	disks := slices.DeleteFunc(s.InUse(), func(d *Disk) bool {
		there, _ := d.has(MetadataDir)
		return !there || slices.ContainsFunc(current, func(c inspectedCopy) bool { return c.disk == d })
	})
	all, _ := s.inspectCopies(disks, integrity.Deep, wrapFS) // one that cannot be read gives nothing
	id := commonID(current)
	return slices.DeleteFunc(all, func(c inspectedCopy) bool { return c.ID != id })
}

// repairTable overwrites a damaged table with the same one of a donor. A snapshot that the donor
// lacks may link to a table that it has under another path.
func (c inspectedCopy) repairTable(name string, donors []inspectedCopy) error {
	own := c.disk.tree(MetadataDir)
	for _, donor := range donors {
		for other := range donor.Intact {
			if from := donor.disk.tree(MetadataDir); other == name || path.Base(other) == path.Base(name) && mostlyEqual(from, other, own, name) {
				return overwrite(from, other, own, name, true)
			}
		}
	}
	return errNoIntactFile
}

// mostlyEqual reports whether two tables have the same size, and the same beginning or end.
func mostlyEqual(a tree, nameA string, b tree, nameB string) bool {
	x, errA := a.fs.Stat(a.path(nameA))
	y, errB := b.fs.Stat(b.path(nameB))
	if errA != nil || errB != nil || x.Size() != y.Size() {
		return false
	}
	for _, end := range []int64{min(x.Size(), 512), x.Size()} {
		p, errA := a.bytesBefore(nameA, end, 512)
		q, errB := b.bytesBefore(nameB, end, 512)
		if errA == nil && errB == nil && bytes.Equal(p, q) {
			return true
		}
	}
	return false
}

// repairFile makes a file that can change equal on two current copies, while changes wait.
func (m *Mirror) repairFile(name string, from, to *Disk) error {
	m.gate.Lock()
	defer m.gate.Unlock()
	for _, d := range []*Disk{from, to} {
		if !slices.ContainsFunc(m.current(), func(r *replica) bool { return r.disk == d }) {
			return errors.New("the copy has been dropped")
		}
	}
	return overwrite(from.tree(MetadataDir), name, to.tree(MetadataDir), name, false)
}

// overwrite writes those parts of a file that differ from the source or cannot be read. A crash
// leaves the file no worse than it was. With create, a missing file is created.
func overwrite(from tree, source string, to tree, name string, create bool) error {
	src, err := from.fs.Open(from.path(source))
	if err != nil {
		return err
	}
	defer src.Close()
	flag := os.O_RDWR
	if create {
		flag |= os.O_CREATE
	}
	dst, err := vfs.OpenFile(to.fs, to.path(name), flag, 0o600)
	if err != nil {
		return err
	}
	defer dst.Close()
	want, have := make([]byte, readSmall), make([]byte, readSmall)
	for off := int64(0); ; off += readSmall {
		n, err := src.ReadAt(want, off)
		if err != nil && err != io.EOF {
			return err
		}
		if got, _ := dst.ReadAt(have[:n], off); got < n || !bytes.Equal(want[:n], have[:n]) {
			if _, err := dst.WriteAt(want[:n], off); err != nil {
				return err
			}
		}
		if n < readSmall {
			return cmp.Or(dst.Sync(), vfs.SyncDir(to.fs, path.Dir(to.path(name))))
		}
	}
}

// ScrubFiles verifies the small files that every disk has: the record, the marker and
// Options.Files.
func (s *Set) ScrubFiles(repair bool) (found []integrity.Finding) {
	s.joining.Lock()
	defer s.joining.Unlock()
	for _, d := range s.InUse() {
		fs := integrity.Reading{FromDisk: true}.FS(s.ctx, d.FS)
		check := func(name string, cause error, fix func() error) {
			if integrity.IsDamage(cause) && d.FS.Err() == nil {
				found = append(found, integrity.Finding{Path: d.name(name), Cause: cause, Repaired: repair && fix() == nil})
			}
		}
		check(RecordName, d.checkLabel(fs), d.rewriteLabel)
		check(s.opt.MarkerName, CheckMarker(s.opt.ReadMarker(fs, d.Path)), func() error { return s.opt.WriteMarker(d.FS, d.Path) })
		for name := range s.opt.Files {
			s.mu.Lock()
			content := s.files[name]
			s.mu.Unlock()
			if content == nil {
				continue
			}
			own, err := vfs.ReadFile(fs, d.name(name), fileBytesMax)
			if err == nil && !bytes.Equal(own, content) {
				err = errs.E("", errs.Corrupt, "it differs from the file that the server started with")
			}
			if err != nil && s.mostHave(name, content) { // otherwise an operator is replacing it
				check(name, err, func() error { return s.put(d, name, content) })
			}
		}
	}
	return found
}

// mostHave reports whether at least half of the disks in use have a file with the content.
func (s *Set) mostHave(name string, content []byte) bool {
	disks, have := s.InUse(), 0
	for _, d := range disks {
		if own, _ := vfs.ReadFile(d.FS, d.name(name), fileBytesMax); bytes.Equal(own, content) {
			have++
		}
	}
	return 2*have >= len(disks)
}

// checkLabel returns an error unless DISKS has what was last written to it.
func (d *Disk) checkLabel(fs vfs.FS) error {
	d.writing <- struct{}{}
	defer func() { <-d.writing }()
	b, err := vfs.ReadFile(fs, d.name(RecordName), 2*slotBytes)
	if err != nil {
		return err
	}
	if l, err := decodeLabel(b); err != nil || l.Writes < d.label.Writes {
		return errs.E("", errs.Corrupt, "its newest record does not match its checksum")
	}
	return nil
}

// rewriteLabel replaces the whole file DISKS.
func (d *Disk) rewriteLabel() error {
	d.writing <- struct{}{}
	defer func() { <-d.writing }()
	return d.createLabel(d.label)
}

// CheckMarker interprets the result of Options.ReadMarker for a directory that this process has
// locked. No other version can have written there, so a newer format means damage.
func CheckMarker(format int, err error) error {
	switch {
	case errs.Is(err, errs.Unsupported):
		return errs.E("", errs.Corrupt, "its format number has changed")
	case err == nil && format == 0:
		return os.ErrNotExist
	}
	return err
}
