package store

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/throttle"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// ScrubStats describes what the background scrub has found since the volume was opened, and the
// progress of its current round.
type ScrubStats struct {
	Running        bool  // false between two rounds
	Records, Bytes int64 // records and bytes verified
	Bad            int64 // damaged records, segment ranges and segment headers
	Rounds         uint64
	LastRound      time.Time     // end of the last full round, even before a restart; zero if none
	Segment        uint64        // the current round has finished all segments below this number
	Done, Total    int64         // segment bytes that the current round has read, and its total
	ETA            time.Duration // remaining time of the round at the current rate
	Interval       time.Duration // see Options.ScrubInterval
}

type scrubber struct {
	records, bytes, bad atomic.Int64
	next, rounds        atomic.Uint64
	at                  atomic.Int64  // offset in the segment that is being read
	last                atomic.Int64  // end of the last round in Unix seconds, or 0 if there was none
	rate                atomic.Int64  // current limit in bytes per second, or 0 between two rounds
	saved               atomic.Uint64 // the position in the file SCRUB
	saving              sync.Mutex    // held while the file SCRUB is written
}

// ScrubProgress is the progress or result of a ScrubNow call.
type ScrubProgress struct {
	Segment        string
	Done, Total    int64 // bytes of segments read so far, and in total
	Records, Bytes int64 // records and bytes verified
	Bad            int64 // damaged records, ranges and headers, plus 1 for a damaged index
	ETA            time.Duration
}

// ScrubNow verifies every synced record and the index once, at Options.ScrubNowRate, while the
// store keeps serving. It returns the totals; Repairs and Damage list the details. progress, if not
// nil, is called on the caller's goroutine after each step of 1 MiB. Canceling ctx stops the scrub
// within a step. A complete pass updates ScrubStats.LastRound.
//
// It returns errs.Unavailable if the volume is closed during the call, or if a segment cannot be
// read at all.
func (st *Store) ScrubNow(ctx context.Context, progress func(ScrubProgress)) (ScrubProgress, error) {
	const op = "store.ScrubNow"
	inner, leave, err := st.janitor.beginTask(ctx)
	if err != nil {
		return ScrubProgress{}, errs.Wrap(op, err)
	}
	defer leave()
	r := scrubRun{st: st, progress: progress, begin: time.Now()}
	err = r.run(inner)
	if cause := context.Cause(inner); err != nil && cause != nil {
		err = cause
	}
	if err == nil {
		st.scrub.last.Store(time.Now().Unix())
		st.saveScrub()
	}
	return r.currentProgress(), errs.Wrap(op, err)
}

// scrubRun is the state of one call of ScrubNow.
type scrubRun struct {
	st       *Store
	progress func(ScrubProgress)
	begin    time.Time
	found    scrubber
	segment  string
	passed   int64 // bytes of the segments that are already finished
	total    int64
}

func (r *scrubRun) run(ctx context.Context) error {
	numbers := r.st.segmentNumbers(0)
	for _, n := range numbers {
		r.total += r.st.scrubSize(n)
	}
	rate := func() int64 { return r.st.o.ScrubNowRate }
	for _, n := range numbers {
		s := (*r.st.segments.Load())[n]
		if s == nil {
			continue
		}
		r.segment = segment.Name(s.Number, s.Kind)
		size := r.st.scrubSize(n)
		if err := r.st.scrubSegment(ctx, n, rate, &r.found, r.reportProgress); err != nil {
			return err
		}
		r.passed += size
		r.found.at.Store(0)
		r.reportProgress()
	}
	return r.verifyIndex(ctx)
}

// verifyIndex reads all pages of the index, because lookups verify only some of them. A damaged
// index counts as one bad item, and is rebuilt.
func (r *scrubRun) verifyIndex(ctx context.Context) error {
	err := r.st.scanLive(object.BlobID{}, func(*index.Entry) bool { return ctx.Err() == nil })
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && r.st.damagedIndex():
		r.found.bad.Add(1)
		return nil
	}
	return err
}

func (r *scrubRun) currentProgress() ScrubProgress {
	p := ScrubProgress{
		Segment: r.segment, Done: r.passed + r.found.at.Load(), Total: r.total,
		Records: r.found.records.Load(), Bytes: r.found.bytes.Load(), Bad: r.found.bad.Load(),
	}
	p.Total = max(p.Total, p.Done)
	if p.Done > 0 {
		p.ETA = time.Duration(float64(time.Since(r.begin)) * float64(p.Total-p.Done) / float64(p.Done))
	}
	return p
}

func (r *scrubRun) reportProgress() {
	if r.progress != nil {
		r.progress(r.currentProgress())
	}
}

// scrubSize returns the number of bytes of a segment that a scrub would read, or 0 if the segment
// no longer exists.
func (st *Store) scrubSize(number uint32) int64 {
	s := (*st.segments.Load())[number]
	if s == nil {
		return 0
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	if s.end > 0 {
		return s.end
	}
	return s.Synced()
}

func (st *Store) segmentNumbers(from uint32) []uint32 {
	all := slices.Sorted(maps.Keys(*st.segments.Load()))
	at, _ := slices.BinarySearch(all, from)
	return all[at:]
}

var errSegmentRemoved = errors.New("the segment was removed")

// scrubSegment verifies the synced part of one segment, and calls rate before each step. It stops
// early if the segment is removed, because an open file keeps its disk space.
func (st *Store) scrubSegment(ctx context.Context, number uint32, rate func() int64, found *scrubber, progress func()) error {
	s := st.segment(number)
	if s == nil {
		return nil
	}
	defer s.Release()
	st.mu.Lock()
	end := s.end
	st.mu.Unlock()
	if end == 0 {
		end = s.Synced()
	}
	if repaired, err := st.repairHeader(s.File); repaired || err != nil { // the records can be verified even if the header is damaged
		found.bad.Add(1)
	}
	stopIfRemoved := func() error {
		if (*st.segments.Load())[number] == nil {
			return errSegmentRemoved
		}
		return nil
	}
	p := throttle.New(nil, rate())
	step := int64(0)
	gaps, err := s.Scan(segment.HeaderLen, end, func(off int64, h record.Header, _ []byte) error {
		if st.mayHaveHole(s, off, &h) {
			return ctx.Err()
		}
		n := int64(s.Layout().Size(int(h.Length)))
		found.records.Add(1)
		found.bytes.Add(n)
		if err := st.scrubRecord(s, off, &h, found); err != nil {
			return err
		}
		if step += n; step < compactStep {
			return nil
		}
		did := step
		step = 0
		found.at.Store(off + n)
		if progress != nil {
			progress()
		}
		p.Set(rate())
		return p.Wait(ctx, did, stopIfRemoved)
	})
	if errors.Is(err, errSegmentRemoved) {
		return nil
	}
	if err != nil {
		return err
	}
	found.bad.Add(int64(len(gaps)))
	if len(gaps) > 0 {
		st.noteDamaged(s, gaps)
		// List the blobs of already reported gaps too, because the repair list does not survive a
		// restart.
		if living, err := st.liveEntriesIn(s); err == nil {
			st.noteUnreadable(s, living)
		}
		wake(st.janitor.wakeCompactor)
	}
	return p.Did(ctx, step)
}

// RepairHeaders verifies the headers of the segments that hold the given blobs, and of the active
// and spare segments, and rewrites the damaged ones. An error means that blobs in those segments
// may be lost when the volume is next opened.
func (st *Store) RepairHeaders(ids []object.BlobID) error {
	files := st.writableSegments()
	segments := *st.segments.Load()
	for _, id := range ids {
		e, ok, _ := st.lookup(id) // a later read of the blob returns any index error
		if s := segments[e.Segment]; ok && s != nil {
			files[s.File] = true
		}
	}
	for f := range files {
		if !f.Acquire() {
			continue
		}
		_, err := st.repairHeader(f)
		f.Release()
		if err != nil {
			return err
		}
	}
	return nil
}

// writableSegments returns the set of the spare segments and those that are being appended to.
func (st *Store) writableSegments() map[*segment.File]bool {
	files := map[*segment.File]bool{}
	for _, l := range []*log{st.small, st.large} {
		l.mu.Lock()
		if l.spare != nil {
			files[l.spare] = true
		}
		l.mu.Unlock()
	}
	st.mu.Lock()
	defer st.mu.Unlock()
	for _, s := range *st.segments.Load() {
		if s.end == 0 {
			files[s.File] = true
		}
	}
	return files
}

func (st *Store) repairHeader(s *segment.File) (bool, error) {
	repaired, err := s.RepairHeader(st.o.FS)
	if err != nil {
		st.o.Logf("cannot verify or repair the header of %s: %v", s.Path(), err)
	} else if repaired {
		st.o.Logf("the header of %s was damaged, and has been repaired", s.Path())
	}
	return repaired, err
}

// scrubRecord verifies the data of a blob; other records were verified by the scan.
func (st *Store) scrubRecord(s *seg, off int64, h *record.Header, found *scrubber) error {
	if h.Type != record.Blob {
		return nil
	}
	_, _, err := s.ReadRecord(off)
	if err == nil || !errs.Is(err, errs.Corrupt) {
		return err
	}
	if st.mayHaveHole(s, off, h) { // the blob was deleted during the read
		return nil
	}
	found.bad.Add(1)
	e, ok, ierr := st.lookup(h.ID)
	if ok && e.Segment == uint32(s.Number) && e.Off() == off && e.State() < index.Dropped {
		st.noteBad(&e, err)
		// Only ScrubNow logs the damaged record. The background scrub would repeat the message in every
		// round.
	} else if ierr == nil && found != &st.scrub {
		st.o.Logf("a record that no live blob needs is damaged: %v", err)
	}
	return ierr
}
