package disks

import (
	"errors"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/storage/integrity"
)

// lacksRecord reports whether a directory is a disk that has data, but whose DISKS file is missing
// or damaged.
func (d *Disk) lacksRecord() bool {
	isDisk := d.readErr == nil && d.ID != "" && !d.isSingleDiskStore()
	return isDisk && d.label.Record == nil && !d.blank()
}

// rebuildRecord creates a new record when no disk has an intact one. It cannot know whether the
// store has further disks, so the operator must confirm by naming every remaining disk in
// disks.lost.
func (s *Set) rebuildRecord(found []*Disk) error {
	disks := slices.DeleteFunc(slices.Clone(found), func(d *Disk) bool { return !d.lacksRecord() })
	var ids, paths []string
	named := true
	for _, d := range disks {
		if i := slices.Index(ids, d.ID); i >= 0 {
			return sameDisk(disks[i], d)
		}
		ids, paths = append(ids, d.ID), append(paths, d.Path)
		named = named && (slices.Contains(s.opt.Lost, d.ID) || slices.Contains(s.opt.Lost, d.Path))
	}
	if err := s.checkOneCoordinator(disks); err != nil {
		return err
	}
	if !named {
		return errs.E("", errs.Corrupt, "the file %s is missing or damaged in %s. If the store has other disks, mount them and name them with --data too. "+
			"To go on with only these, and give up any others permanently, start once with --disks.lost %s",
			RecordName, strings.Join(paths, ", "), strings.Join(ids, ","))
	}
	r := &Record{Store: newID(16)}
	for _, d := range disks {
		if err := d.takeLock(); err != nil {
			return err
		}
		if d.label.Record != nil {
			return errs.E("", errs.Conflict, "another process has written %s meanwhile: start again", d.name(RecordName))
		}
		if g := d.newestStamp(); g.compare(r.Stamp) > 0 {
			r.Stamp = g
		}
	}
	r.Generation.Epoch = r.Stamp.Epoch + lostEpochs
	for _, d := range found {
		if !d.lacksRecord() {
			s.reject(d, d.describe(r.Store))
			continue
		}
		// Without a record, only the stamps show which copies of the metadata are the newest.
		e := Entry{ID: d.ID, Sound: true, Current: d.hasMetadata && d.newestStamp() == r.Stamp}
		d.locate(&e)
		r.Disks = append(r.Disks, e)
		r.Metadata = r.Metadata || e.Current
		s.open[d.ID] = d
	}
	s.record.Store(r)
	// Nothing is written until it is known that the store can start from these disks.
	s.postponed = func() error {
		s.opt.Logf("writing a new file %s for %s (disks.lost); writes that only other disks had are gone", RecordName, strings.Join(paths, ", "))
		var all []error
		for _, d := range disks {
			// The marker does not depend on the record. With only the marker, lacksRecord still
			// holds, so the next start treats the disk as it would have without it.
			all = append(all, d.write(r, r.Generation.Epoch), d.writeMarker(&s.opt))
		}
		return errors.Join(all...)
	}
	return nil
}

// checkOneCoordinator returns an error if the copies of the metadata on the disks belong to
// different coordinators.
func (s *Set) checkOneCoordinator(disks []*Disk) error {
	disks = slices.DeleteFunc(slices.Clone(disks), func(d *Disk) bool { return !d.hasMetadata })
	all, err := s.inspectCopies(disks, integrity.Start, identityFS)
	all = slices.DeleteFunc(all, func(c inspectedCopy) bool { return c.ID == "" })
	for _, c := range all {
		if c.ID != all[0].ID {
			return twoStores(all[0].disk, c.disk)
		}
	}
	return err
}
