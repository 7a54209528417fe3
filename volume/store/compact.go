package store

import (
	"cmp"
	"context"
	"math"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/pace"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// Compaction copies the living blobs of a segment that is mostly dead into the running logs,
// verified, waits until the copies are on disk, and then removes the segment as any dead one (fifth
// invariant). A blob keeps the highest state that it was given meanwhile. A crash in between leaves
// copies that say the same; until the old segment is gone it is marked stale, so that what is said
// of the death of its blobs is kept. A record that fails its checksums stays where it is, and its
// segment with it: see Repairs.

// compactStep is how much is copied before the rate is looked at, in bytes.
const compactStep = 1 << 20

// compaction is what is being compacted. One segment at a time; whoever has the turn.
type compaction struct {
	token chan struct{} // holds one token while nobody compacts

	segment     atomic.Uint64 // 0: none
	done, total atomic.Int64  // bytes of records of the segment, copied and in all
	began       atomic.Int64  // unix nanoseconds
}

// CompactStats is what compaction is doing.
type CompactStats struct {
	Running   bool
	Segment   uint64 // that is being rewritten
	Done      int64  // bytes of its records that were copied
	Total     int64  // bytes of its records that were alive when it began
	Rate      int64  // bytes per second since it began
	Dead      int64  // bytes of sealed segments that belong to nothing alive, in all
	Candidate int    // sealed segments that are dead enough to be compacted
}

// CompactStats tells what compaction is doing and what is left for it.
func (st *Store) CompactStats() CompactStats {
	c := &st.compaction
	s := CompactStats{Segment: c.segment.Load(), Done: c.done.Load(), Total: c.total.Load()}
	s.Running = s.Segment != 0
	if t := time.Since(time.Unix(0, c.began.Load())); s.Running && t > 0 {
		s.Rate = int64(float64(s.Done) / t.Seconds())
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, x := range *st.segments.Load() {
		if x.end == 0 {
			continue
		}
		s.Dead += max(0, x.end-segment.HeaderLen-x.bytes.Load())
		if st.o.CompactDead > 0 && x.needsCompaction(st.o.CompactDead) {
			s.Candidate++
		}
	}
	return s
}

// CompactProgress is how far CompactNow is.
type CompactProgress struct {
	Segment     string        // that is being rewritten
	Segments    int           // rewritten so far
	Done, Total int64         // bytes of records, copied and to be copied in all, as far as is known
	ETA         time.Duration // at the rate so far; 0 when not known
}

// CompactReport is what CompactNow did.
type CompactReport struct {
	Segments int   // rewritten and removed
	Copied   int64 // bytes of blobs
	Returned int64 // bytes of the segment files that went meanwhile
}

// CompactNow rewrites all segments of which at least the share dead, from 0 to 1, is dead, and
// removes dead ones, while everything else goes on; at Options.CompactRate. progress, which
// may be nil, is called with every step of 1 MiB, by the caller's goroutine. An ended context
// stops it within a step; what was copied until then is not copied again. Errors:
// errs.Invalid, errs.Unavailable when the volume is closed meanwhile, errs.StorageFull when
// there is no room for the copies.
func (st *Store) CompactNow(ctx context.Context, dead float64, progress func(CompactProgress)) (CompactReport, error) {
	const op = "store.CompactNow"
	if !(dead >= 0 && dead <= 1) {
		return CompactReport{}, errs.E(op, errs.Invalid, "the dead share is from 0 to 1, not %v", dead)
	}
	inner, leave, err := st.janitor.beginTask(ctx)
	if err != nil {
		return CompactReport{}, errs.Wrap(op, err)
	}
	defer leave()
	r := compactRun{
		st: st, dead: max(dead, 1e-9), upTo: st.lastNumber.Load(), progress: progress,
		begin: time.Now(), copied: st.counters.copied.Load(), returned: st.counters.returned.Load(),
	}
	err = r.run(inner)
	if cause := context.Cause(inner); err != nil && cause != nil {
		err = cause
	}
	r.report.Copied = st.counters.copied.Load() - r.copied
	r.report.Returned = st.counters.returned.Load() - r.returned
	return r.report, errs.Wrap(op, err)
}

// compactRun is a call of CompactNow.
type compactRun struct {
	st               *Store
	dead             float64
	upTo             uint64 // number of a segment: those made later hold what was copied
	progress         func(CompactProgress)
	begin            time.Time
	copied, returned int64 // counters at the begin
	report           CompactReport
	done             int64
}

func (r *compactRun) run(ctx context.Context) error {
	for {
		tidyErr := r.st.tidy(ctx) // one segment that cannot be removed does not keep the others
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := r.st.compaction.lock(ctx); err != nil {
			return err
		}
		some, err := r.st.compactNext(ctx, r.dead, r.upTo, func(s *seg, n int) {
			r.done += int64(n)
			r.reportProgress(s)
		})
		r.st.compaction.unlock()
		if err != nil || !some {
			return cmp.Or(err, tidyErr)
		}
		r.report.Segments++
	}
}

func (r *compactRun) reportProgress(s *seg) {
	if r.progress == nil {
		return
	}
	p := CompactProgress{Segment: segment.Name(s.Number, s.Kind), Segments: r.report.Segments, Done: r.done, Total: r.done + r.st.bytesToCopy(r.dead, r.upTo)}
	t := time.Since(r.begin)
	if r.done > 0 {
		p.ETA = time.Duration(float64(t) * float64(p.Total-p.Done) / float64(r.done))
	}
	r.progress(p)
}

// bytesToCopy is the bytes of living records in segments up to a number that are dead
// enough, or being compacted.
func (st *Store) bytesToCopy(dead float64, upTo uint64) int64 {
	st.mu.Lock()
	defer st.mu.Unlock()
	n := int64(0)
	for _, s := range *st.segments.Load() {
		if s.compacting || (s.Number <= upTo && s.needsCompaction(dead)) {
			n += s.bytes.Load()
		}
	}
	return n
}

// lock waits for the turn.
func (c *compaction) lock(ctx context.Context) error {
	select {
	case <-c.token:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// tryLock takes the turn if nobody has it.
func (c *compaction) tryLock() bool {
	select {
	case <-c.token:
		return true
	default:
		return false
	}
}

func (c *compaction) unlock() { c.token <- struct{}{} }

// compactOne waits for the turn and compacts the segment with the largest dead share, if one has
// enough.
func (st *Store) compactOne(ctx context.Context, deadMin float64) (bool, error) {
	if err := st.compaction.lock(ctx); err != nil {
		return false, err
	}
	defer st.compaction.unlock()
	return st.compactNext(ctx, deadMin, segment.NumberMax, nil)
}

// compactNext is compactOne for segments up to a number; the caller has the turn. step, if not nil,
// is called with the bytes that were copied. Segments of which nothing can be copied are skipped.
func (st *Store) compactNext(ctx context.Context, deadMin float64, upTo uint64, step func(s *seg, n int)) (bool, error) {
	for {
		s, tooLarge := st.pickForCompaction(deadMin, upTo, st.roomForCopies())
		if s == nil && tooLarge {
			return false, errs.E("store.Compact", errs.StorageFull, "the live data in the segments does not fit into half of the free space")
		}
		if s == nil {
			return false, nil
		}
		if some, err := st.compact(ctx, s, step); some || err != nil {
			return some, err
		}
	}
}

// lowSpaceDeadRatio is the dead share from which on a segment is compacted by itself while the disk
// is full: copies cost less then than refused writes.
const lowSpaceDeadRatio = 0.1

// compactionThreshold is the dead share from which on a segment is compacted by itself.
func (st *Store) compactionThreshold() float64 {
	if st.lowSpace.Load() {
		return min(st.o.CompactDead, lowSpaceDeadRatio)
	}
	return st.o.CompactDead
}

// roomForCopies is what a compaction may take until it gives its segment back: deletes, and the
// metadata beside the volume, need the rest. Where the reserve is too small for half of it to hold
// a segment, they get only a few short segments.
func (st *Store) roomForCopies() int64 {
	u, err := st.o.FS.GetDiskUsage(st.dir)
	if err != nil {
		return math.MaxInt64
	}
	free := int64(min(u.AvailBytes, math.MaxInt64))
	if reserve := int64(st.o.reserve(u.TotalBytes)); reserve > 0 && reserve < 4*smallDiskSegment {
		return max(free/2, min(free-2*shortSegment, smallDiskSegment))
	}
	return free / 2
}

// compact is compactNext of a segment that pickForCompaction gave; false if nothing came of it.
func (st *Store) compact(ctx context.Context, s *seg, step func(s *seg, n int)) (bool, error) {
	before := s.blobs.Load()
	err := st.copyLiveBlobs(ctx, s, step)
	if err == nil && s.blobs.Load() > 0 {
		err = st.recordLeftovers(s)
	}
	st.endCompaction(s, err == nil && s.blobs.Load() >= before) // else what is left may have been unreadable for a moment
	removed := false
	if err == nil && s.blobs.Load() <= 0 {
		removed, _ = st.removeCompacted(ctx, s) // tidying tries again, and tells
	}
	if err != nil {
		return false, errs.Wrap("store.Compact", err)
	}
	if removed {
		st.counters.compacted.Add(1)
	}
	return removed || s.blobs.Load() < before, nil
}

// recordLeftovers puts what a compaction left on the list of repairs, and corrects the accounts,
// which may speak of more than there is.
func (st *Store) recordLeftovers(s *seg) error {
	was := s.snapshot()
	living, err := st.liveEntriesIn(s)
	if err != nil {
		return err
	}
	found := liveTally{}
	for i := range living {
		found.add(s, &living[i])
	}
	st.correctCounts(s, was, found)
	st.noteUnreadable(s, living)
	return nil
}

func (st *Store) removeCompacted(ctx context.Context, s *seg) (bool, error) {
	st.janitor.tidyMu.Lock()
	defer st.janitor.tidyMu.Unlock()
	if (*st.segments.Load())[uint32(s.Number)] != s {
		return true, nil // tidying came first
	}
	return st.removeIfDead(ctx, s)
}

// needsCompaction says whether a segment is sealed, at least the share dead of it is dead or a
// piece of it damaged, and something in it is alive that a compaction has not left there. It is
// called with Store.mu.
func (s *seg) needsCompaction(dead float64) bool {
	blobs, size := s.blobs.Load(), s.end-segment.HeaderLen
	return s.end > 0 && !s.compacting && blobs > 0 && size > 0 && s.leftByCompaction != blobs && (s.damaged || s.erase || s.deadShare() >= dead)
}

func (s *seg) deadShare() float64 {
	return 1 - float64(s.bytes.Load())/float64(s.end-segment.HeaderLen)
}

// pickForCompaction finds the segment to be compacted next, of those whose living blobs take so
// much room at most, and marks it: it stays until moved. tooLarge says that there are others.
func (st *Store) pickForCompaction(deadMin float64, upTo uint64, room int64) (best *seg, tooLarge bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, s := range *st.segments.Load() {
		switch {
		case s.Number > upTo || !s.needsCompaction(deadMin):
		case s.bytes.Load() > room:
			tooLarge = true
		case best == nil || s.deadShare() > best.deadShare():
			best = s
		}
	}
	if best == nil {
		return nil, tooLarge
	}
	best.compacting = true
	c := &st.compaction
	c.done.Store(0)
	c.total.Store(best.bytes.Load())
	c.began.Store(time.Now().UnixNano())
	c.segment.Store(best.Number)
	return best, tooLarge
}

// endCompaction ends the compaction of a segment; leave says that what is still alive in it is to
// be left there.
func (st *Store) endCompaction(s *seg, leave bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	s.compacting = false
	if leave {
		s.leftByCompaction = s.blobs.Load()
	}
	st.compaction.segment.Store(0)
}

// copyLiveBlobs copies what is alive in a segment; it is on disk when nil is returned, and in any
// case no copy is under way any more. What fails its checksums is left out and noted.
func (st *Store) copyLiveBlobs(ctx context.Context, s *seg, step func(s *seg, n int)) error {
	p := pace.New(nil, st.o.CompactRate)
	var groups []*group
	copied := 0
	flush := func() error {
		var failed error
		for _, g := range groups {
			if err := g.wait(context.Background()); err != nil && failed == nil {
				failed = err
			}
		}
		st.compaction.done.Add(int64(copied))
		if failed == nil && step != nil && copied > 0 {
			step(s, copied)
		}
		groups, copied = groups[:0], 0
		return failed
	}
	gaps, err := s.Scan(segment.HeaderLen, s.end, func(off int64, h record.Header, _ []byte) error {
		if h.Type != record.Blob {
			return nil
		}
		g, n, err := st.copyBlob(ctx, s, off, h)
		if err != nil {
			return err
		}
		if g != nil && (len(groups) == 0 || groups[len(groups)-1] != g) {
			groups = append(groups, g)
		}
		if copied += n; copied < compactStep {
			return nil
		}
		did := int64(copied)
		if err := flush(); err != nil {
			return err
		}
		return p.Wait(ctx, did, nil)
	})
	rest := int64(copied)
	ferr := flush()
	if err == nil {
		err = ferr
	}
	if err != nil {
		return err
	}
	if len(gaps) > 0 {
		st.noteDamaged(s, gaps)
	}
	return p.Did(ctx, rest)
}

// copyBlob appends a copy of the record at off if the blob is alive and this is the record that
// counts.
func (st *Store) copyBlob(ctx context.Context, s *seg, off int64, h record.Header) (*group, int, error) {
	for !st.inFlight.tryStart(h.ID) { // lands when the copy is in the index
	}
	e, ok, err := st.lookup(h.ID)
	if err != nil || !ok || e.State() >= index.Dropped || e.Segment != uint32(s.Number) || e.Off() != off {
		st.inFlight.finish(h.ID)
		return nil, 0, err
	}
	data, h, err := s.ReadRecord(off)
	if err != nil {
		st.inFlight.finish(e.ID)
		if errs.Is(err, errs.Corrupt) {
			st.noteBad(&e, err)
			return nil, 0, nil
		}
		return nil, 0, err
	}
	h.Flags &^= record.Committed
	if e.State() == index.Committed {
		h.Flags |= record.Committed
	}
	parts := [][]byte{data}
	n := record.Header{Type: record.Blob, Flags: h.Flags, ID: h.ID, Epochs: h.Epochs, Length: h.Length}
	g, err := st.logFor(len(data)).append(ctx, item{h: n, sums: record.Sums(nil, parts), data: parts, wait: waitSynced})
	if err != nil {
		st.inFlight.finish(h.ID)
		return nil, 0, err
	}
	st.counters.copied.Add(int64(len(data)))
	return g, s.Layout().Size(len(data)), nil
}
