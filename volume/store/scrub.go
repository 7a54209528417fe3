package store

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/internal/vfs"
	"minikv/volume/index"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// scrubName is the name of the file that stores the position of the background scrub:
//
//	0 16B preamble | 16 u64 next segment to scrub | 24 u64 rounds | 32 u64 end of the last round, Unix seconds | 40 u32 CRC32C
//
// Early releases wrote no time, and had the CRC32C at offset 32.
const scrubName = "SCRUB"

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
	ETA            time.Duration // remaining time of the round at the configured rate
}

type scrubber struct {
	records, bytes, bad atomic.Int64
	next, rounds        atomic.Uint64
	at                  atomic.Int64 // offset in the segment that is being read
	last                atomic.Int64 // end of the last round in Unix seconds, or 0 if there was none
	resting             atomic.Bool
	saving              sync.Mutex // held while the file SCRUB is written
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
	for _, n := range numbers {
		s := (*r.st.segments.Load())[n]
		if s == nil {
			continue
		}
		r.segment = segment.Name(s.Number, s.Kind)
		size := r.st.scrubSize(n)
		if err := r.st.scrubSegment(ctx, n, r.st.o.ScrubNowRate, &r.found, r.reportProgress); err != nil {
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

// ScrubStats returns the findings and progress of the background scrub.
func (st *Store) ScrubStats() ScrubStats {
	c := &st.scrub
	s := ScrubStats{
		Running: st.o.ScrubRate > 0 && !c.resting.Load(), Records: c.records.Load(), Bytes: c.bytes.Load(), Bad: c.bad.Load(),
		Rounds: c.rounds.Load(), Segment: c.next.Load(),
	}
	if t := c.last.Load(); t > 0 {
		s.LastRound = time.Unix(t, 0)
	}
	for _, n := range st.segmentNumbers(0) {
		size := st.scrubSize(n)
		s.Total += size
		if uint64(n) < s.Segment {
			s.Done += size
		}
	}
	s.Done = min(s.Done+c.at.Load(), s.Total)
	if st.o.ScrubRate > 0 {
		s.ETA = time.Duration(float64(s.Total-s.Done) / float64(st.o.ScrubRate) * float64(time.Second))
	}
	return s
}

func (st *Store) segmentNumbers(from uint32) []uint32 {
	all := slices.Sorted(maps.Keys(*st.segments.Load()))
	at, _ := slices.BinarySearch(all, from)
	return all[at:]
}

// scrubSegment verifies the synced part of one segment. It does nothing if the segment no longer
// exists.
func (st *Store) scrubSegment(ctx context.Context, number uint32, rate int64, found *scrubber, progress func()) error {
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
	p := pace.New(nil, rate)
	step := int64(0)
	gaps, err := s.Scan(segment.HeaderLen, end, func(off int64, h record.Header, _ []byte) error {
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
		return p.Wait(ctx, did, nil)
	})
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

// scrubForever scrubs all segments in repeated rounds until ctx is canceled. It saves its position
// after each segment.
func (st *Store) scrubForever(ctx context.Context) {
	for ctx.Err() == nil {
		left := st.segmentNumbers(uint32(st.scrub.next.Load()))
		if len(left) == 0 {
			if !st.endRound(ctx) {
				return
			}
			continue
		}
		if err := st.scrubSegment(ctx, left[0], st.o.ScrubRate, &st.scrub, nil); err != nil {
			if ctx.Err() == nil {
				st.o.Logf("scrub of segment %d: %v", left[0], err)
			} else {
				return
			}
		}
		st.scrub.next.Store(uint64(left[0]) + 1)
		st.scrub.at.Store(0)
		st.saveScrub()
	}
}

// scrubPause is the pause between two rounds of the background scrub.
const scrubPause = time.Hour

// endRound records the end of a scrub round and pauses before the next. It returns false if ctx is
// canceled.
func (st *Store) endRound(ctx context.Context) bool {
	st.scrub.rounds.Add(1)
	st.scrub.next.Store(0)
	st.scrub.last.Store(time.Now().Unix())
	st.saveScrub()
	st.scrub.resting.Store(true)
	defer st.scrub.resting.Store(false)
	return pace.Sleep(ctx, scrubPause) == nil
}

const (
	scrubLen    = 44
	scrubLenOld = 36
)

func (st *Store) saveScrub() {
	b := make([]byte, segment.PreambleLen, scrubLen)
	segment.PutPreamble(b, segment.MagicScrub)
	for _, v := range []uint64{st.scrub.next.Load(), st.scrub.rounds.Load(), uint64(st.scrub.last.Load())} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	b = binary.LittleEndian.AppendUint32(b, record.CRC(b))
	st.scrub.saving.Lock()
	defer st.scrub.saving.Unlock()
	if err := vfs.AtomicWriteFile(st.o.FS, st.o.FS.PathJoin(st.dir, scrubName), b, 0o600); err != nil {
		st.o.Logf("cannot save the scrub position: %v", err)
	}
}

// loadScrub loads the saved position of the background scrub. If the file is missing or invalid,
// the round starts from the beginning.
func (st *Store) loadScrub() {
	b, err := vfs.ReadFile(st.o.FS, st.o.FS.PathJoin(st.dir, scrubName), 4096)
	if err != nil || (len(b) != scrubLen && len(b) != scrubLenOld) || segment.CheckPreamble(b, segment.MagicScrub, scrubName) != nil ||
		binary.LittleEndian.Uint32(b[len(b)-4:]) != record.CRC(b[:len(b)-4]) {
		return
	}
	st.scrub.next.Store(binary.LittleEndian.Uint64(b[16:]))
	st.scrub.rounds.Store(binary.LittleEndian.Uint64(b[24:]))
	if len(b) == scrubLen {
		st.scrub.last.Store(int64(binary.LittleEndian.Uint64(b[32:])))
	}
}
