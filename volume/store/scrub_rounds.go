package store

import (
	"context"
	"encoding/binary"
	"math"
	"time"

	"minikv/internal/throttle"
	"minikv/internal/vfs"
	"minikv/volume/record"
	"minikv/volume/segment"
)

const (
	// scrubRateAdaptive is the default of Options.ScrubRate, which sets no fixed rate.
	scrubRateAdaptive = math.MaxInt64
	// scrubIdleRate is the rate of the background scrub, in bytes per second, on a disk that has
	// little else to do. A spinning disk sustains it, and reads 20 TB in two days.
	scrubIdleRate = 128 * mib
	// scrubBusyRate is the lowest rate on a busy disk.
	scrubBusyRate = 4 * mib
	// scrubBusyShare is the share of the time with other reads or writes from which a disk is busy.
	scrubBusyShare = 0.1
)

// scrubForever starts a round of the scrub once in every Options.ScrubInterval, until ctx is
// canceled. It first finishes a round that a restart has interrupted.
func (st *Store) scrubForever(ctx context.Context) {
	began := st.estimateLastScrubStart()
	for ctx.Err() == nil {
		interrupted := st.scrub.next.Load() > 0
		if rest := throttle.UntilDue(time.Now(), began, st.o.ScrubInterval); rest > 0 && !interrupted {
			_ = throttle.Sleep(ctx, rest) // the loop checks ctx
			continue
		}
		began = time.Now()
		st.scrubRound(ctx)
	}
	if st.positionAfterRestart() != st.scrub.saved.Load() {
		st.saveScrub()
	}
}

// estimateLastScrubStart returns the latest time at which the last round can have started, or zero
// if there was none. The file SCRUB has only its end.
func (st *Store) estimateLastScrubStart() time.Time {
	s := st.ScrubStats()
	if s.LastRound.IsZero() {
		return time.Time{}
	}
	return s.LastRound.Add(-timeToRead(s.Total, st.o.scrubRate(s.Total, false)))
}

func timeToRead(bytes, rate int64) time.Duration {
	return time.Duration(float64(bytes) / float64(rate) * float64(time.Second))
}

// scrubRound verifies the segments from the saved position on, and saves the position after each.
// It leaves new segments to the next round, or it would never end while clients write.
func (st *Store) scrubRound(ctx context.Context) {
	defer st.scrub.rate.Store(0)
	rate := st.adaptiveScrubRate()
	for _, number := range st.segmentNumbers(uint32(st.scrub.next.Load())) {
		st.scrub.next.Store(uint64(number))
		err := st.scrubSegment(ctx, number, rate, &st.scrub, nil)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			st.o.Logf("scrub of segment %d: %v", number, err)
		}
		st.scrub.next.Store(uint64(number) + 1)
		st.scrub.at.Store(0)
		st.saveScrub()
	}
	st.scrub.next.Store(0)
	st.scrub.last.Store(time.Now().Unix())
	st.scrub.rounds.Add(1)
	st.saveScrub()
}

// adaptiveScrubRate returns a function that chooses the rate by the disk's load since its last
// call. The scrub's own reads are not part of that load.
func (st *Store) adaptiveScrubRate() func() int64 {
	total := st.ScrubStats().Total
	before := st.Load()
	return func() int64 {
		now := st.Load()
		busy := float64(now.Busy-before.Busy) > scrubBusyShare*float64(now.Open-before.Open)
		before = now
		rate := st.o.scrubRate(total, busy)
		st.scrub.rate.Store(rate)
		return rate
	}
}

// scrubRate returns the bytes per second for a round over total bytes. Even on a busy disk, that
// is enough to finish in half of the interval.
func (o *Options) scrubRate(total int64, busy bool) int64 {
	if o.ScrubRate != scrubRateAdaptive {
		return o.ScrubRate
	}
	needed := int64(2 * float64(total) / o.ScrubInterval.Seconds())
	if busy {
		return max(needed, scrubBusyRate)
	}
	return max(needed, scrubIdleRate)
}

// ScrubStats returns the findings and progress of the background scrub.
func (st *Store) ScrubStats() ScrubStats {
	c := &st.scrub
	s := ScrubStats{
		Records: c.records.Load(), Bytes: c.bytes.Load(), Bad: c.bad.Load(),
		Rounds: c.rounds.Load(), Segment: c.next.Load(), Interval: st.o.ScrubInterval,
	}
	if t := c.last.Load(); t > 0 {
		s.LastRound = time.Unix(t, 0)
	}
	for n := range *st.segments.Load() {
		size := st.scrubSize(n)
		s.Total += size
		if uint64(n) < s.Segment {
			s.Done += size
		}
	}
	s.Done = min(s.Done+c.at.Load(), s.Total)
	if rate := c.rate.Load(); rate > 0 {
		s.Running = true
		s.ETA = timeToRead(s.Total-s.Done, rate)
	}
	return s
}

// scrubName is the name of the file that stores the position of the background scrub:
//
//	0 16B preamble | 16 u64 next segment to scrub | 24 u64 rounds | 32 u64 end of the last round, Unix seconds | 40 u32 CRC32C
//
// Early releases wrote no time, and had the CRC32C at offset 32.
const scrubName = "SCRUB"

const (
	scrubLen    = 44
	scrubLenOld = 36
)

// positionAfterRestart returns the segment at which the scrub continues after a restart, or 0 if it
// rests. The repair list is not stored, so a volume with damaged blobs has to find them again.
func (st *Store) positionAfterRestart() uint64 {
	next := st.scrub.next.Load()
	if next == 0 && st.badCount.Load() > 0 {
		return 1
	}
	return next
}

func (st *Store) saveScrub() {
	st.scrub.saving.Lock()
	defer st.scrub.saving.Unlock()
	next := st.positionAfterRestart()
	st.scrub.saved.Store(next)
	b := make([]byte, segment.PreambleLen, scrubLen)
	segment.PutPreamble(b, segment.MagicScrub)
	for _, v := range []uint64{next, st.scrub.rounds.Load(), uint64(st.scrub.last.Load())} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	b = binary.LittleEndian.AppendUint32(b, record.CRC(b))
	if err := vfs.AtomicWriteFile(st.o.FS, st.o.FS.PathJoin(st.dir, scrubName), b, 0o600); err != nil {
		st.o.Logf("cannot save the scrub position: %v", err)
	}
}

// loadScrub loads the saved position of the background scrub. If the file is missing or invalid,
// the round starts from the beginning.
func (st *Store) loadScrub() {
	b, err := vfs.ReadFile(st.o.FS, st.o.FS.PathJoin(st.dir, scrubName), 4096)
	knownLength := len(b) == scrubLen || len(b) == scrubLenOld
	if err != nil || !knownLength {
		return
	}
	intact := binary.LittleEndian.Uint32(b[len(b)-4:]) == record.CRC(b[:len(b)-4])
	if !intact || segment.CheckPreamble(b, segment.MagicScrub, scrubName) != nil {
		return
	}
	st.scrub.next.Store(binary.LittleEndian.Uint64(b[16:]))
	st.scrub.saved.Store(st.scrub.next.Load())
	st.scrub.rounds.Store(binary.LittleEndian.Uint64(b[24:]))
	if len(b) == scrubLen {
		st.scrub.last.Store(int64(binary.LittleEndian.Uint64(b[32:])))
	}
}
