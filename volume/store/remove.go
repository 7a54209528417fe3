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

// removeIfDead removes a segment if nothing in it is alive. It is called with the janitor's lock.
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
		st.counters.returned.Add(s.Capacity)
		return true, nil
	}
	if s.blobs.Load() <= 0 {
		st.mu.Lock()
		s.retryAtRemovals = j.removals + 1
		st.mu.Unlock()
	}
	return false, nil
}

// removable says whether a segment may be dead. One that is being compacted is not: copies of its
// blobs may be under way, which must find the blobs' entries to learn of their death.
func (st *Store) removable(s *seg, removals int64) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return s.end > 0 && !s.compacting && s.blobs.Load() <= 0 && s.retryAtRemovals <= removals
}

// keepShare is the part of a segment that may be copied on when it is removed: were it more,
// segments of nothing but tombstones would be copied round and round.
const keepShare = 4

// remove removes a dead segment; see the fifth invariant of the package. It declines when too
// much of it must be kept.
func (st *Store) remove(ctx context.Context, s *seg) (bool, error) {
	if !s.readyToRemove {
		empty, err := st.prepareRemoval(ctx, s)
		if !empty || err != nil {
			return false, err
		}
		s.readyToRemove = true
	}
	if err := st.o.FS.Remove(s.Path()); err != nil && !vfs.IsNotExist(err) {
		return false, errs.WrapKind("", errs.Unavailable, err)
	}
	if err := vfs.SyncDir(st.o.FS, st.dir); err != nil {
		return false, errs.WrapKind("", errs.Unavailable, err)
	}
	st.alterSegments(func(m map[uint32]*seg) { delete(m, uint32(s.Number)) })
	st.index.Drop(uint32(s.Number))
	s.Release()
	return true, nil
}

// prepareRemoval makes sure that nothing is alive in a segment and that what it says of others is
// elsewhere, on disk. Pieces that do not parse are set aside: see lost.go.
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
	}
	if c.alive > 0 || c.keptBytes*keepShare > s.end && !st.erasing(s) {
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
	st.replaceDamage(segment.Name(s.Number, s.Kind), nil) // all of it could be read again
	return true, nil
}

// removalScan finds what a dead segment says of others.
type removalScan struct {
	st        *Store
	s         *seg
	alive     int           // blobs in it, which should be 0
	stale     bool          // other segments may hold copies that count elsewhere
	unread    []segment.Gap // pieces that did not parse when the scan began
	keep      map[record.Type][]object.BlobID
	ends      []record.End
	keptBytes int64 // bytes

	liveTotals liveTally // that were there before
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

// wasUnread says whether a record at off could not be read when the index was made, which then
// lacks its blob. What it lacks of other places is dead: it was copied to a segment that is gone.
func (c *removalScan) wasUnread(off int64) bool {
	return slices.ContainsFunc(c.unread, func(g segment.Gap) bool { return g.From <= off && off < g.To })
}

// staleCopiesElsewhere says whether a copy of a blob may be in another segment than the one that
// counts, or in one that is away.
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

// keepSeals keeps those of segments that still exist, or may.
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

// keepControl keeps what is said of blobs with bytes in other segments, if nothing higher was said
// since. The index has heard of it, unless that was made when the record could not be read.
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
		if (!gone && e.State() == stateOf(t)) || (gone && c.stale && stateOf(t) >= index.Dropped) {
			c.keep[t] = append(c.keep[t], id)
			c.keptBytes += object.BlobIDLen
		}
	}
	return err
}

// collectFromIndex finds out what may have been in a piece that does not parse: blobs that are
// alive, and the only record of the death of blobs with bytes in other segments, or of where those
// end. All that is known of such is kept.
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
		if c.s.Kind == segment.Large { // which have seals, but no tombstones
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

// rewriteKept appends what must be kept and waits until it is on disk.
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

// knownGaps are the pieces of the segment that are known not to parse.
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

// noteDamaged reports pieces that do not parse, each once.
func (st *Store) noteDamaged(s *seg, gaps []segment.Gap) {
	for _, g := range gaps {
		st.noteGap(s, g)
	}
}
