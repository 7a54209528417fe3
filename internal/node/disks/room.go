package disks

import (
	"errors"

	"minikv/internal/storage/integrity"
	"minikv/internal/storage/space"
	"minikv/internal/vfs"
)

// hasRoom reports whether a copy of the metadata on source fits on d, in the place of an outdated
// one. Trying anyway would use up the space that the disk's volume needs for deletes.
func (s *Set) hasRoom(d, source *Disk) bool {
	growth := source.tree(MetadataDir).size(nil) - d.tree(MetadataDir).size(nil)
	cause, full := errors.AsType[space.NoRoom](space.CheckCopy(d.FS, d.Path, growth))
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.stateOf(d.ID)
	if full && st.lacking == 0 {
		s.opt.Logf("%v", cause)
	}
	st.lacking = cause.Lacking()
	return !full
}

// CopyLacking returns the fewest bytes that a disk in use has lacked for a new copy of the
// metadata, or 0 if none has lacked any.
func (s *Set) CopyLacking() (least int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.open {
		lacking := s.stateOf(id).lacking
		if lacking > 0 && (least == 0 || lacking < least) {
			least = lacking
		}
	}
	return least
}

// checkRoom returns an error unless the files that cannot be linked fit on the disk at dir. It asks
// for no headroom, because nothing else writes during a start, and the former copy is removed next.
func (c *copier) checkRoom(dir string) error {
	u, err := c.to.fs.GetDiskUsage(dir)
	if err != nil {
		return err
	}
	linked := func(name string, info vfs.FileInfo) bool { return c.existing(name, info, inode{}) != "" }
	cause := space.NoRoom{Dir: dir, Needed: c.from.size(linked), Free: int64(u.AvailBytes)}
	if u.TotalBytes > 0 && cause.Lacking() > 0 {
		return cause
	}
	return nil
}

// removePartialCopies removes the new copies of the metadata that a crash has interrupted, on the
// disks that have not been given another one. Like any copy, they are removed only after the
// current ones were verified (K7).
func (s *Set) removePartialCopies() {
	s.copying.Lock()
	defer s.copying.Unlock()
	for _, d := range s.InUse() {
		e := s.Record().entry(d.ID)
		if there, _ := d.has(MetadataDir); !there || e == nil || e.Current {
			continue
		}
		// Only this mode expects all files of a coordinator that has run.
		report, err := s.opt.Inspect(integrity.Reading{}.FS(s.ctx, d.FS), d.name(MetadataDir), integrity.Running)
		if err != nil || !report.Damaged() {
			continue
		}
		if err := s.removeStaleCopy(d); err != nil && s.ctx.Err() == nil {
			s.opt.Logf("cannot remove the incomplete copy of the metadata on %s: %v", d.Path, err)
		}
	}
}
