package store

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/throttle"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// Compaction copies the live blobs of a mostly dead segment to the active segments, verifying their
// checksums. When the copies are durable, it removes the segment like any other dead segment
// (invariant 5 of the package). A blob whose state rises while it is copied keeps the higher state.
//
// A crash before the removal leaves identical duplicates. Until the old segment is removed, it is
// marked as holding stale copies, so that the tombstones of its blobs are kept. A record that fails
// its checksums is not copied, and keeps its segment from being removed; see Repairs.

// compactStep is the number of bytes that compaction or the scrub processes between two checks of
// its rate limit.
const compactStep = 1 << 20

// compaction is the lock that allows one compaction at a time, and the progress of that compaction.
type compaction struct {
	throttle.Mutex

	segment     atomic.Uint64 // number of the segment being compacted, or 0
	done, total atomic.Int64  // bytes of live records copied so far, and in total
	began       atomic.Int64  // start time in Unix nanoseconds
}

// copiesInFlight returns the bytes that the running compaction has written, and has yet to free.
func (c *compaction) copiesInFlight() int64 {
	if c.segment.Load() == 0 {
		return 0
	}
	return c.done.Load()
}

// CompactStats describes the running compaction and the remaining work.
type CompactStats struct {
	Running   bool
	Segment   uint64 // number of the segment being compacted
	Done      int64  // bytes of that segment's records copied so far
	Total     int64  // bytes of live records in that segment when its compaction began
	Rate      int64  // bytes per second since this segment's compaction began
	Dead      int64  // bytes in all sealed segments that belong to no live blob
	Candidate int    // number of sealed segments that qualify for compaction
}

// CompactStats returns the progress of the running compaction and the remaining work.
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
		s.Dead += max(0, x.end-segment.HeaderLen-x.holeBytes-x.bytes.Load())
		if st.o.CompactDead > 0 && st.needsCompaction(x, st.o.CompactDead) {
			s.Candidate++
		}
	}
	return s
}

// CompactProgress is the progress of a CompactNow call.
type CompactProgress struct {
	Segment     string        // file name of the segment being compacted
	Segments    int           // number of segments compacted so far
	Done, Total int64         // bytes of records copied so far, and the estimated total
	ETA         time.Duration // remaining time at the rate so far, or 0 if unknown
}

// CompactReport is the result of a CompactNow call.
type CompactReport struct {
	Segments int   // number of segments compacted
	Copied   int64 // bytes of blob data copied
	Returned int64 // bytes returned to the file system during the call
	Freed    int64 // Returned, less the space that the copies take
}

// CompactNow compacts every segment whose fraction of dead bytes is at least dead (from 0 to 1),
// and removes entirely dead segments. It copies at Options.CompactRate while the store keeps
// serving. progress, if not nil, is called on the caller's goroutine after each step of 1 MiB.
// Canceling ctx stops the work within a step, and a later call does not repeat the finished copies.
//
// It returns errs.Invalid if dead is out of range, errs.Unavailable if the volume is closed during
// the call, and errs.StorageFull if there is no room for the copies or they would free nothing.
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
	if err := st.sealForCompaction(r.dead); err != nil {
		return CompactReport{}, errs.Wrap(op, err)
	}
	err = r.run(inner)
	if cause := context.Cause(inner); err != nil && cause != nil {
		err = cause
	}
	r.report.Copied = st.counters.copied.Load() - r.copied
	r.report.Returned = st.counters.returned.Load() - r.returned
	r.report.Freed = max(0, r.report.Returned-max(r.done, r.report.Copied))
	return r.report, errs.Wrap(op, err)
}

// sealForCompaction seals the active segments that have at least the given dead fraction.
func (st *Store) sealForCompaction(dead float64) error {
	st.janitor.tidyMu.Lock()
	defer st.janitor.tidyMu.Unlock()
	return st.sealActive(func(s *seg) bool {
		garbage := s.activeGarbage()
		return garbage >= stepMin && float64(garbage) >= dead*float64(garbage+s.bytes.Load())
	})
}

// compactRun is the state of one call of CompactNow or Erase.
type compactRun struct {
	st               *Store
	dead             float64
	upTo             uint64 // highest segment number to compact; later ones hold the copies
	progress         func(CompactProgress)
	begin            time.Time
	copied, returned int64 // values of the store's counters when the call began
	report           CompactReport
	done             int64
}

func (r *compactRun) run(ctx context.Context) error {
	for {
		tidyErr := r.st.tidy(ctx) // a segment that cannot be removed must not stop the compaction
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := r.st.compaction.LockContext(ctx); err != nil {
			return err
		}
		some, err := r.st.compactNext(ctx, r.dead, r.upTo, func(s *seg, n int) {
			r.done += int64(n)
			r.reportProgress(s)
		})
		r.st.compaction.Unlock()
		if errors.Is(err, errCopiesHeld) && !r.st.freeing.paused() {
			if err := throttle.Sleep(ctx, confirmationPoll); err != nil {
				return err
			}
			continue
		}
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
	left := r.st.bytesToCopy(r.dead, r.upTo)
	p := CompactProgress{Segment: segment.Name(s.Number, s.Kind), Segments: r.report.Segments, Done: r.done, Total: r.done + left}
	t := time.Since(r.begin)
	if r.done > 0 {
		p.ETA = time.Duration(float64(t) * float64(p.Total-p.Done) / float64(r.done))
	}
	r.progress(p)
}

// bytesToCopy returns the size of the live records in the segment being compacted and in the
// segments up to number upTo that need compaction.
func (st *Store) bytesToCopy(dead float64, upTo uint64) int64 {
	st.mu.Lock()
	defer st.mu.Unlock()
	n := int64(0)
	for _, s := range *st.segments.Load() {
		if s.compacting || (s.Number <= upTo && st.needsCompaction(s, dead)) {
			n += s.bytes.Load()
		}
	}
	return n
}

// compactOne acquires the compaction lock and compacts the segment with the largest dead fraction,
// if any segment qualifies under deadMin. It reports whether it made progress.
func (st *Store) compactOne(ctx context.Context, deadMin float64) (bool, error) {
	if err := st.compaction.LockContext(ctx); err != nil {
		return false, err
	}
	defer st.compaction.Unlock()
	return st.compactUnlessHeld(ctx, deadMin)
}

// compactUnlessHeld is like compactOne, but the caller must hold the compaction lock.
func (st *Store) compactUnlessHeld(ctx context.Context, deadMin float64) (bool, error) {
	some, err := st.compactNext(ctx, deadMin, segment.NumberMax, nil)
	if errors.Is(err, errCopiesHeld) {
		return false, nil
	}
	return some, err
}

// compactNext is like compactOne, but considers only segments up to number upTo, and the caller
// must hold the compaction lock. step, if not nil, is called with the size of each copied step.
// Segments from which nothing can be copied are skipped. It returns errCopiesHeld if segments are
// left only because earlier freeing is unconfirmed.
func (st *Store) compactNext(ctx context.Context, deadMin float64, upTo uint64, step func(s *seg, n int)) (bool, error) {
	for {
		_ = st.checkSpace() // the last measurement will do, and tidy reports the failure
		st.checkFreeing()
		s, err := st.pickNext(deadMin, upTo)
		if s == nil {
			return false, err
		}
		if some, err := st.compact(ctx, s, step); some || err != nil {
			return some, err
		}
	}
}

// pickNext returns the segment for compactNext, or nil and the error that compactNext returns.
func (st *Store) pickNext(deadMin float64, upTo uint64) (*seg, error) {
	held, dead := st.freeing.doubt.Load() != nil, deadMin
	if held {
		dead = onlyDamaged
	}
	gainsMore := func(a, b *seg) bool { return st.gain(a) > st.gain(b) }
	s, tooLarge := st.pickForCompaction(dead, upTo, st.lastDisk().roomForCopies(), gainsMore)
	switch {
	case s != nil:
		return s, nil
	case tooLarge:
		return nil, errs.E("store.Compact", errs.StorageFull, "the live data in the segments does not fit into the free space")
	case !held || deadMin == onlyDamaged:
		return nil, nil
	}
	if s := st.pickProbe(deadMin, upTo); s != nil {
		return s, nil
	}
	if st.bytesToCopy(deadMin, upTo) > 0 {
		return nil, errCopiesHeld
	}
	return nil, nil
}

// roomForCopies returns the number of bytes that a compaction may use before it frees its segment.
// That is normally half of the free space, because deletes and the metadata on the same disk need
// the rest. Near the reserve, nothing else may be able to free space, so it may use all but 2 MiB,
// and the ballast. Under a quota, only the space of the released ballast is known to be free.
func (d *diskState) roomForCopies() int64 {
	if d.Quota {
		return max(d.Ballast, d.segment/2)
	}
	if d.room < d.margin() {
		return max(d.Free/2, d.Free+d.ballastFile-2*mib)
	}
	return d.Free / 2
}

// compact compacts a segment that pickForCompaction returned. It reports whether it removed the
// segment or reduced its live blobs.
func (st *Store) compact(ctx context.Context, s *seg, step func(s *seg, n int)) (bool, error) {
	defer st.compaction.segment.Store(0)
	before := s.blobs.Load()
	err := st.copyLiveBlobs(ctx, s, step)
	if err == nil && s.blobs.Load() > 0 {
		err = st.recordLeftovers(s)
	}
	// Give up on the remaining blobs only if this pass moved none of them. After a pass that made
	// progress they are tried again, because the read error may be transient.
	st.endCompaction(s, err == nil && s.blobs.Load() >= before)
	removed := false
	if err == nil && s.blobs.Load() <= 0 {
		removed, _ = st.removeCompacted(ctx, s) // if the removal fails, tidy retries it and reports the error
	}
	if err != nil {
		return false, errs.Wrap("store.Compact", err)
	}
	if removed {
		st.counters.compacted.Add(1)
	}
	return removed || s.blobs.Load() < before, nil
}

// recordLeftovers adds the unreadable blobs that a compaction left in s to the repair list. It also
// corrects the segment's live counts, which may be too high.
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
		return true, nil // tidy has already removed the segment
	}
	return st.removeIfDead(ctx, s)
}

// needsCompaction reports whether s is sealed, has live blobs, and is damaged, marked for erasure,
// or dead to at least the fraction dead. A segment whose remaining blobs an earlier compaction
// could not copy does not qualify. The caller must hold Store.mu.
func (st *Store) needsCompaction(s *seg, dead float64) bool {
	blobs := s.blobs.Load()
	if s.end <= segment.HeaderLen || s.compacting || blobs <= 0 || s.leftByCompaction == blobs {
		return false
	}
	return s.damaged || s.erase || st.gain(s) >= dead
}

// pickForCompaction returns the best candidate segment, in the order of better, whose live records
// fit in room bytes. It marks the segment as being compacted, which prevents its removal until
// endCompaction. tooLarge reports whether a candidate was skipped for lack of room.
func (st *Store) pickForCompaction(deadMin float64, upTo uint64, room int64, better func(a, b *seg) bool) (best *seg, tooLarge bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, s := range *st.segments.Load() {
		switch {
		case s.Number > upTo || !st.needsCompaction(s, deadMin):
		case s.bytes.Load() > room:
			tooLarge = true
		case best == nil || better(s, best):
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

// endCompaction ends the compaction of s. If leave is true, s is not compacted again until its
// number of live blobs changes.
func (st *Store) endCompaction(s *seg, leave bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	s.compacting = false
	if leave {
		s.leftByCompaction = s.blobs.Load()
	}
}

// copyLiveBlobs copies the live blobs of s to the active segments. If it returns nil, the copies
// are durable; in any case, no copy is still in flight. Blobs that fail their checksums are skipped
// and added to the repair list.
func (st *Store) copyLiveBlobs(ctx context.Context, s *seg, step func(s *seg, n int)) error {
	p := throttle.New(nil, st.o.CompactRate)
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
		if st.lastDisk().low() { // writes depend on this compaction
			p.Set(0)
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

// copyBlob appends a copy of the blob record at off, if the blob is live and the index points to
// this record. It returns the group of the copy and the size of the record.
func (st *Store) copyBlob(ctx context.Context, s *seg, off int64, h record.Header) (*group, int, error) {
	for !st.inFlight.tryStart(h.ID) { // the blob stays in flight until its copy is in the index
	}
	e, ok, err := st.lookup(h.ID)
	live := ok && e.State() < index.Dropped
	indexedHere := e.Segment == uint32(s.Number) && e.Off() == off
	if err != nil || !live || !indexedHere {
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
	to := st.logForNew(len(data))
	if s.Kind == segment.Small { // it may be from a higher LargeBlob, and the copy must not need more space
		to = st.small
	}
	g, err := to.append(ctx, item{h: n, sums: record.Sums(nil, parts), data: parts, wait: waitSynced})
	if err != nil {
		st.inFlight.finish(h.ID)
		return nil, 0, err
	}
	st.counters.copied.Add(int64(len(data)))
	return g, s.Layout().Size(len(data)), nil
}
