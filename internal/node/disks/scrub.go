package disks

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"slices"
	"sync"

	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

// Scrub verifies every current copy of the metadata while the coordinator runs, and returns the
// damage that it finds. If repair is true, it replaces each damaged file from a disk on which that
// file is intact (K7).
func (s *Set) Scrub(ctx context.Context, reading integrity.Reading, repair bool) ([]integrity.Finding, error) {
	_, found, err := s.scrubCopies(ctx, reading, repair)
	// The scrub may have dropped a copy, or repaired damage that kept a new copy from being created.
	s.allowCopies()
	return found, err
}

// Suspect returns a channel that receives a value when the Set has found damage in the metadata
// that no other disk can repair.
func (s *Set) Suspect() <-chan struct{} { return s.suspect }

// scrubCopies implements Scrub. It also returns the inspected copies that are current afterward.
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
		// Repairing a file can reveal damage in the files that it references, so several rounds may be
		// needed.
		if !repair || round == 3 || !s.repairRunning(m, all, wrapFS) {
			return all, found, nil
		}
	}
}

// repairRunning repairs damaged metadata files in place, so that open handles and hard links see
// the repair too. It drops a copy that it cannot repair in this way, if another copy is intact. It
// reports whether it changed anything.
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

// staleCopies returns the copies of the same coordinator's metadata that are no longer current.
// Tables never change, so the intact tables of these copies can still be used for repairs.
func (s *Set) staleCopies(current []inspectedCopy, wrapFS func(vfs.FS) vfs.FS) []inspectedCopy {
	disks := slices.DeleteFunc(s.InUse(), func(d *Disk) bool {
		there, _ := d.has(MetadataDir)
		return !there || slices.ContainsFunc(current, func(c inspectedCopy) bool { return c.disk == d })
	})
	all, _ := s.inspectCopies(disks, integrity.Deep, wrapFS) // A copy that cannot be read is left out.
	id := commonID(current)
	return slices.DeleteFunc(all, func(c inspectedCopy) bool { return c.ID != id })
}

// repairTable overwrites a damaged table with an intact one from one of the donors. The donor may
// have the table under another path, because the damaged file may be a hard link in a snapshot that
// the donor lacks.
func (c inspectedCopy) repairTable(name string, donors []inspectedCopy) error {
	own := c.disk.tree(MetadataDir)
	for _, donor := range donors {
		for other := range donor.Intact {
			from := donor.disk.tree(MetadataDir)
			sameNumber := path.Base(other) == path.Base(name)
			if other == name || (sameNumber && mostlyEqual(from, other, own, name)) {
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

// repairFile copies the content of a mutable metadata file from one disk's current copy to
// another's. Changes to the Mirror are blocked during the repair.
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

// overwrite rewrites the parts of a file that differ from the source or cannot be read, so that a
// crash leaves the file no worse than it was. If create is true, a missing file is created.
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
			if err := dst.Sync(); err != nil {
				return err
			}
			return vfs.SyncDir(to.fs, path.Dir(to.path(name)))
		}
	}
}

// ScrubFiles verifies the small files that every disk has: DISKS, the format marker and
// Options.Files. If repair is true, it rewrites the damaged ones.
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
			// If most disks no longer have the known content, an operator is replacing the file, which is
			// not damage.
			if err != nil && s.mostHave(name, content) {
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

// checkLabel returns an error unless the file DISKS contains the label that was last written to it.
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
// locked. No other release can have written there, so a newer format number means that the marker
// is damaged.
func CheckMarker(format int, err error) error {
	switch {
	case errs.Is(err, errs.Unsupported):
		return errs.E("", errs.Corrupt, "its format number has changed")
	case err == nil && format == 0:
		return os.ErrNotExist
	}
	return err
}
