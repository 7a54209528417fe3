package store

import (
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/storage/space"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// Removing a segment or punching a hole frees nothing while a snapshot of the file system, a hard
// link or a reflink keeps the data. Compaction then only fills the disk. The volume therefore
// checks that the free space rises when it frees something:
//
//  1. Freeing that shows at once is confirmed. Other writers have little time to hide it.
//  2. The rest is unconfirmed until the free space has risen by half as much. The volume's own
//     allocations are added back, and the rise counts from the lowest point, so that neither the
//     copies nor another program's earlier writes hide it.
//  3. Compaction waits while too much is unconfirmed. That bounds its copies, whatever the timing.
//  4. If that lasts longer than any file system delays freeing, compaction is paused. The pause
//     ends when the space arrives, or when a probe, the compaction of one segment, frees space.
//
// Damaged segments and those of an erasure are always compacted. A restart forgets the pause.

const (
	// freeingDelayMax is how long a file system may take to free space. btrfs commits every 30 s.
	freeingDelayMax = 45 * time.Second
	// Compaction waits once 1/unconfirmedShare of the space above the reserve is unconfirmed.
	unconfirmedShare = 8
	unconfirmedMax   = gib
	// evidenceMin is the least freeing that stands out from the small files of other writers.
	evidenceMin = mib
	// The time between probes doubles, because each one that fails takes space.
	probeEveryMin = time.Minute
	probeEveryMax = time.Hour
	// confirmationPoll is how often a waiting CompactNow measures the disk.
	confirmationPoll = 100 * time.Millisecond
)

var errCopiesHeld = errs.E("store.Compact", errs.StorageFull, "compaction is paused: %s", space.NotFreeing)

// freeingCheck compares what the volume frees with the free space of its file system.
type freeingCheck struct {
	doubt atomic.Pointer[doubt] // nil unless compaction waits or is paused; changed under mu

	// mu guards the following fields. It is held while space is freed, so that no other measurement
	// takes that for the arrival of earlier space. It must be acquired before Store.mu.
	mu          throttle.Mutex
	firstFree   int64 // the free space at Open
	varies      bool  // the free space has changed since then; some file systems report a constant
	unconfirmed unconfirmed
	probe       probe
	// settledAllocated is counters.allocated when confirmFreeing last had the usage updated.
	settledAllocated int64
}

// doubt is the state of a volume with too much unconfirmed freeing.
type doubt struct {
	since  time.Time
	bytes  int64 // unconfirmed at that time
	paused bool
}

// unconfirmed is the freeing that the file system has not shown yet.
type unconfirmed struct {
	bytes, times int64
	newest       uint64 // the highest number of its segments
	settled      bool   // vfs.SettleUsage has run since the last addition
	rise         awaitedRise
}

// probe is the state of the probes of one pause.
type probe struct {
	every   time.Duration
	next    time.Time
	copied  int64  // by all probes
	segment uint64 // the number of the segment that the last probe has compacted
	rise    awaitedRise
	until   time.Time // a later rise has another cause
}

// awaitedRise is a rise of the level (see measureLevel) above its lowest point.
type awaitedRise struct{ lowest, bytes int64 }

// reached takes a measurement, and reports whether the level has risen far enough.
func (r *awaitedRise) reached(level int64) bool {
	r.lowest = min(r.lowest, level)
	return level-r.lowest >= r.bytes
}

func (f *freeingCheck) paused() bool {
	d := f.doubt.Load()
	return d != nil && d.paused
}

// overdue reports whether compaction has waited so long that the leader should keep its history.
func (f *freeingCheck) overdue() bool {
	d := f.doubt.Load()
	return d != nil && time.Since(d.since) >= space.NoticeTime
}

// awaitedBytes returns the freed space for which compaction waits.
func (f *freeingCheck) awaitedBytes() int64 {
	if d := f.doubt.Load(); d != nil {
		return d.bytes
	}
	return 0
}

// measureLevel returns the free space plus the ballasts and all that the logs have allocated, a sum
// that their writes do not change. ok is false if it is unknown. The caller must hold freeing.mu.
func (st *Store) measureLevel() (level int64, ok bool) {
	f := &st.freeing
	free, ok := st.unusedBytes()
	if !ok {
		return 0, false
	}
	f.varies = f.varies || free != f.firstFree
	// On a full disk, the ballasts take freed space as soon as it appears.
	ballasts := st.disk.ballast.Size()
	if st.o.Space != nil {
		ballasts -= st.o.Space.MissingBallast()
	}
	return free + ballasts + st.counters.allocated.Load(), f.varies
}

// unusedBytes returns the free space including the part that only root may use, which is the first
// to come back on a full disk.
func (st *Store) unusedBytes() (bytes int64, ok bool) {
	u, err := st.o.FS.GetDiskUsage(st.dir)
	return boundedSize(u.TotalBytes) - boundedSize(u.UsedBytes), err == nil
}

// freeChecked calls free, which returns how many bytes of s it has given back to the file system,
// and records whether they have arrived.
func (st *Store) freeChecked(s *seg, free func() (int64, error)) error {
	f := &st.freeing
	f.mu.Lock()
	defer f.mu.Unlock()
	st.confirmFreeing()
	before, known := st.measureLevel()
	bytes, err := free()
	after, stillKnown := st.measureLevel()
	if bytes <= 0 || !known || !stillKnown {
		return err
	}
	if 2*(after-before) >= bytes {
		st.noteFreed(s, bytes, min(after-before, bytes))
	} else {
		f.noteUnconfirmed(s, bytes, before)
	}
	st.confirmFreeing()
	st.judgeFreeing()
	return err
}

// noteFreed records freeing that has raised the level at once. The caller must hold freeing.mu.
func (st *Store) noteFreed(s *seg, bytes, rise int64) {
	f := &st.freeing
	// A snapshot that keeps a segment keeps the older ones too, but need not keep newer ones.
	wouldBeKept := s.Number <= f.unconfirmed.newest && bytes >= evidenceMin
	if wouldBeKept || s.Number == f.probe.segment {
		st.trustFreeing()
		return
	}
	f.unconfirmed.rise.lowest += rise
	f.probe.rise.lowest += rise
}

// noteUnconfirmed records freeing that has not raised the level yet. The caller must hold f.mu.
func (f *freeingCheck) noteUnconfirmed(s *seg, bytes, level int64) {
	u := &f.unconfirmed
	if u.bytes == 0 {
		u.rise = awaitedRise{lowest: level}
	}
	u.bytes += bytes
	u.times++
	u.settled = false
	if !f.paused() {
		u.newest = max(u.newest, s.Number)
		u.rise.bytes += bytes / 2
		return
	}
	// The segment may be newer than the snapshot, so its own space must not end the pause.
	u.rise.bytes += bytes
	f.probe.rise.bytes += bytes
	if s.Number == f.probe.segment {
		f.probe.rise = awaitedRise{lowest: level, bytes: bytes / 2}
		f.probe.until = time.Now().Add(freeingDelayMax)
	}
}

// checkFreeing looks for unconfirmed space, and decides whether compaction may copy.
func (st *Store) checkFreeing() {
	f := &st.freeing
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.unconfirmed.bytes == 0 {
		return
	}
	if st.tooMuchUnconfirmed() && !f.unconfirmed.settled {
		f.unconfirmed.settled = true
		vfs.SettleUsage(st.o.FS, st.dir)
	}
	st.confirmFreeing()
	st.judgeFreeing()
}

// confirmFreeing ends all doubt if the level has risen far enough. The caller must hold freeing.mu.
func (st *Store) confirmFreeing() {
	f := &st.freeing
	if f.unconfirmed.bytes == 0 || !st.levelHasRisen() {
		return
	}
	// btrfs counts new allocations late, which looks like a rise.
	if allocated := st.counters.allocated.Load(); allocated != f.settledAllocated {
		f.settledAllocated = allocated
		vfs.SettleUsage(st.o.FS, st.dir)
	}
	if st.levelHasRisen() {
		st.trustFreeing()
	}
}

// levelHasRisen reports whether the space of the unconfirmed freeing, or of a probe, has arrived.
// The caller must hold freeing.mu.
func (st *Store) levelHasRisen() bool {
	f := &st.freeing
	level, ok := st.measureLevel()
	if !ok {
		return false
	}
	probeWorked := time.Now().Before(f.probe.until) && f.probe.rise.reached(level)
	return probeWorked || f.unconfirmed.rise.reached(level)
}

// trustFreeing forgets all evidence, and lets compaction go on. The caller must hold freeing.mu.
func (st *Store) trustFreeing() {
	f := &st.freeing
	f.unconfirmed, f.probe = unconfirmed{}, probe{}
	d := f.doubt.Swap(nil)
	if d == nil {
		return
	}
	if d.paused {
		st.o.Logf("compaction resumes")
	}
	wake(st.janitor.wakeCompactor)
}

// tooMuchUnconfirmed reports whether compaction must wait. The caller must hold freeing.mu.
func (st *Store) tooMuchUnconfirmed() bool {
	u, d := &st.freeing.unconfirmed, st.lastDisk()
	spare := d.Free - d.Reserve
	limit := max(min(spare/unconfirmedShare, unconfirmedMax), d.segment/2, evidenceMin)
	mayTryAgain := u.times < 2 && spare >= d.segment
	return u.bytes >= limit && !mayTryAgain
}

// judgeFreeing makes compaction wait, and later pauses it. The caller must hold freeing.mu.
func (st *Store) judgeFreeing() {
	f := &st.freeing
	switch d := f.doubt.Load(); {
	case d == nil:
		if st.tooMuchUnconfirmed() {
			f.doubt.Store(&doubt{since: time.Now(), bytes: f.unconfirmed.bytes})
		}
	case !d.paused && time.Since(d.since) >= freeingDelayMax:
		f.doubt.Store(&doubt{since: d.since, paused: true})
		f.probe = probe{every: probeEveryMin, next: time.Now().Add(probeEveryMin)}
		st.o.Logf("compaction is paused after freeing %d bytes in vain: %s", f.unconfirmed.bytes, space.NotFreeing)
	}
}

// pickProbe is like pickForCompaction for a paused volume. It returns nil unless a probe is due.
func (st *Store) pickProbe(deadMin float64, upTo uint64) *seg {
	f := &st.freeing
	f.mu.Lock()
	defer f.mu.Unlock()
	p := &f.probe
	if !f.paused() || time.Now().Before(p.next) {
		return nil
	}
	p.every = min(2*p.every, probeEveryMax)
	p.next = time.Now().Add(p.every)
	older := func(a, b *seg) bool { return a.Number < b.Number } // and so more likely to be kept
	s, tooLarge := st.pickForCompaction(deadMin, upTo, st.roomForProbe(), older)
	if s != nil {
		p.segment = s.Number
		p.copied += s.bytes.Load()
		return s
	}
	// Without a probe, nothing else would end a pause that another program's writes have caused.
	holdsNothingBack := !tooLarge && !st.lastDisk().low()
	if holdsNothingBack && p.every == probeEveryMax {
		st.trustFreeing()
	}
	return nil
}

// roomForProbe returns how much the next probe may copy. All probes together take at most a third
// of the room. A full volume has no writes to lose, and keeps only a part of its reserve. The
// caller must hold freeing.mu.
func (st *Store) roomForProbe() int64 {
	d := st.lastDisk()
	if st.full.Load() {
		return d.Free - d.Reserve/4
	}
	return (d.room - 2*st.freeing.probe.copied) / 3
}
