package store

import (
	"context"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/vfs"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// removeIfDead removes a segment if it has no live blobs, and reports whether it did. The caller
// must hold janitor.tidyMu.
func (st *Store) removeIfDead(ctx context.Context, s *seg) (bool, error) {
	j := &st.janitor
	if !st.removable(s, j.removals) {
		return false, nil
	}
	removed, err := st.remove(ctx, s)
	if err != nil {
		return false, err
	}
	if removed {
		j.removals++
		st.counters.removed.Add(1)
		st.mu.Lock()
		defer st.mu.Unlock()
		st.counters.returned.Add(s.Reserved() - s.holeBytes)
		return true, nil
	}
	if s.blobs.Load() <= 0 {
		st.mu.Lock()
		s.retryAtRemovals = j.removals + 1
		st.mu.Unlock()
	}
	return false, nil
}

// removable reports whether s is sealed, has no live blobs according to its counts, and is due for
// an attempt to remove it. A segment that is being compacted is not removable, because in-flight
// copies of its blobs need the old index entries to learn that a blob was deleted.
func (st *Store) removable(s *seg, removals int64) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return s.end > 0 && !s.compacting && s.blobs.Load() <= 0 && s.retryAtRemovals <= removals
}

// keepShare limits the control records that are rewritten when a segment is removed to 1/keepShare
// of its size. Without a limit, a segment that holds only tombstones would be copied forever.
const keepShare = 4

// remove removes a dead segment as invariant 5 of the package describes. It returns false if the
// segment turns out to have live blobs, or too many control records that must be kept.
func (st *Store) remove(ctx context.Context, s *seg) (bool, error) {
	if !s.readyToRemove {
		empty, err := st.prepareRemoval(ctx, s)
		if !empty || err != nil {
			return false, err
		}
		s.readyToRemove = true
	}
	err := st.freeChecked(s, func() (int64, error) { return st.removeFile(s) })
	return err == nil, err
}

// removeFile removes and closes the file of a segment, and returns the disk space that it took.
func (st *Store) removeFile(s *seg) (int64, error) {
	bytes, _ := s.Allocated() // after an error, the removal is not checked
	var err error
	if s.Replaced(st.o.FS) { // the volume did not write that file, so it does not delete it
		err = st.o.FS.Rename(s.Path(), s.Path()+checkedSuffix)
	} else {
		err = st.o.FS.Remove(s.Path())
	}
	if err != nil && !vfs.IsNotExist(err) {
		return 0, errs.WrapKind("", errs.Unavailable, err)
	}
	if err := vfs.SyncDir(st.o.FS, st.dir); err != nil {
		return 0, errs.WrapKind("", errs.Unavailable, err)
	}
	st.alterSegments(func(m map[uint32]*seg) { delete(m, uint32(s.Number)) })
	st.index.Drop(uint32(s.Number))
	s.Release()
	return bytes, nil
}

// prepareRemoval verifies that s has no live blobs, and durably rewrites its control records that
// other segments still need. It saves unparsable ranges in a .lost file (see lost.go). It reports
// whether the segment's file may be removed.
func (st *Store) prepareRemoval(ctx context.Context, s *seg) (bool, error) {
	c := removalScan{st: st, s: s, stale: st.staleCopiesElsewhere(s), unread: st.knownGaps(s), keep: map[record.Type][]object.BlobID{}}
	was := s.snapshot()
	gaps, err := s.Scan(segment.HeaderLen, s.end, c.visit)
	if err != nil {
		return false, err
	}
	if len(gaps) > 0 {
		st.noteDamaged(s, gaps)
		was = s.snapshot()
		if err := c.collectFromIndex(); err != nil {
			return false, err
		}
	}
	if c.alive > 0 {
		st.correctCounts(s, was, c.liveTotals)
		return false, nil
	}
	tooMuchToRewrite := c.keptBytes*keepShare > s.end
	if tooMuchToRewrite && !st.erasing(s) {
		return false, nil
	}
	if !s.recordsCopied {
		if err := c.rewriteKept(ctx); err != nil {
			return false, err
		}
		s.recordsCopied = true
	}
	if len(gaps) > 0 {
		return true, st.saveGaps(s, gaps)
	}
	st.replaceDamage(segment.Name(s.Number, s.Kind), nil) // the whole segment was readable, so clear any reported damage
	return true, nil
}

// removalScan scans a dead segment before its removal, and collects the control records that other
// segments still need.
type removalScan struct {
	st        *Store
	s         *seg
	alive     int           // number of live blobs found, which should be 0
	stale     bool          // other segments may hold stale copies of blobs
	unread    []segment.Gap // the ranges known to be unparsable when the scan began
	keep      map[record.Type][]object.BlobID
	ends      []record.End
	keptBytes int64 // size of the IDs and segment ends that must be rewritten

	liveTotals liveTally // totals of the live blobs that the index already knew
}

func (c *removalScan) visit(off int64, h record.Header, data []byte) error {
	switch {
	case h.Type == record.Blob:
		e, ok, err := c.st.lookupUnfiltered(h.ID)
		if !ok && err == nil && c.wasUnread(off) {
			c.st.applyBlob(c.s, off, &h)
			c.alive++
		}
		if ok && e.Segment == uint32(c.s.Number) && e.State() < index.Dropped {
			c.alive++
			if e.Off() == off {
				c.liveTotals.add(c.s, &e)
			}
		}
		return err
	case h.Type == record.Seal:
		return c.keepSeals(data)
	case stateOf(h.Type) != 0:
		return c.keepControl(h.Type, data)
	}
	return nil
}

// wasUnread reports whether the record at off lies in a range that was unreadable earlier, so that
// the index may have missed its blob. Any other record without an index entry is dead: its blob was
// copied to a segment that has since been removed.
func (c *removalScan) wasUnread(off int64) bool {
	return slices.ContainsFunc(c.unread, func(g segment.Gap) bool { return g.From <= off && off < g.To })
}

// staleCopiesElsewhere reports whether a segment other than s may hold a superseded copy of a blob.
// That is always assumed while some segment is unavailable.
func (st *Store) staleCopiesElsewhere(s *seg) bool {
	if len(st.unavailableSegments) > 0 {
		return true
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, x := range *st.segments.Load() {
		if x != s && x.hasStaleCopies {
			return true
		}
	}
	return false
}

// keepSeals collects the entries of a seal record that refer to existing or unavailable segments.
func (c *removalScan) keepSeals(data []byte) error {
	ends, err := record.ParseEnds(data)
	for _, e := range ends {
		if _, ok := (*c.st.segments.Load())[uint32(e.Segment)]; ok || c.st.unavailableSegments[e.Segment] {
			c.ends = append(c.ends, e)
			c.keptBytes += int64(len(record.AppendEnds(nil, ends[:1])))
		}
	}
	return err
}

// keepControl collects the IDs in a control record that must be rewritten: those of blobs with data
// in other segments, unless the blob has since reached a higher state. It also applies the record
// to the index, which may have been built while the record was unreadable.
func (c *removalScan) keepControl(t record.Type, data []byte) error {
	ids, err := record.ParseIDs(data)
	for _, id := range ids {
		e, ok, err := c.st.lookupUnfiltered(id)
		if err != nil {
			return err
		}
		gone := !ok || e.Segment == uint32(c.s.Number)
		if !gone && e.State() < stateOf(t) {
			c.st.raiseState(id, stateOf(t))
			e.SetState(stateOf(t))
		}
		givesCurrentState := !gone && e.State() == stateOf(t)
		mayHideStaleCopy := gone && c.stale && stateOf(t) >= index.Dropped
		if givesCurrentState || mayHideStaleCopy {
			c.keep[t] = append(c.keep[t], id)
			c.keptBytes += object.BlobIDLen
		}
	}
	return err
}

// collectFromIndex uses the index to reconstruct what an unparsable range of the segment may have
// held: live blobs, the only abort or tombstone of a blob in another segment, or the only seal of
// another segment. It keeps all such aborts, tombstones and seals that the store knows of.
func (c *removalScan) collectFromIndex() error {
	c.alive, c.liveTotals = 0, liveTally{}
	err := c.st.index.Scan(object.BlobID{}, func(e *index.Entry) bool {
		if e.Segment == uint32(c.s.Number) {
			if e.State() < index.Dropped {
				c.alive++
				c.liveTotals.add(c.s, e)
			}
			return true
		}
		if c.s.Kind == segment.Large { // large segments hold seal records, but no aborts or tombstones
			return true
		}
		switch e.State() {
		case index.Dropped:
			c.keep[record.Abort] = append(c.keep[record.Abort], e.ID)
		case index.Deleted:
			c.keep[record.Tombstone] = append(c.keep[record.Tombstone], e.ID)
		}
		return true
	})
	if err != nil {
		c.st.indexError(err)
		return asUnavailable(err)
	}
	c.st.mu.Lock()
	defer c.st.mu.Unlock()
	for _, x := range *c.st.segments.Load() {
		if x != c.s && x.end > 0 {
			c.ends = append(c.ends, record.End{Segment: x.Number, Offset: uint64(x.end), Reason: record.Recovered})
		}
	}
	return nil
}

// rewriteKept appends the collected control records to the log and waits until they are durable.
func (c *removalScan) rewriteKept(ctx context.Context) error {
	for _, t := range []record.Type{record.Commit, record.Abort, record.Tombstone} {
		g, err := c.st.appendIDs(ctx, t, c.keep[t], waitSynced)
		if err == nil && g != nil {
			err = g.wait(ctx)
		}
		if err != nil {
			return err
		}
	}
	return c.st.appendSeals(ctx, c.ends)
}

// knownGaps returns the ranges of s that have been reported as damaged.
func (st *Store) knownGaps(s *seg) (pieces []segment.Gap) {
	name := segment.Name(s.Number, s.Kind)
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, d := range st.damage {
		if d.Segment == name {
			pieces = append(pieces, segment.Gap{From: d.From, To: d.To})
		}
	}
	return pieces
}

// noteDamaged reports the unparsable ranges of s, except those that are already reported.
func (st *Store) noteDamaged(s *seg, gaps []segment.Gap) {
	for _, g := range gaps {
		st.noteGap(s, g)
	}
}
