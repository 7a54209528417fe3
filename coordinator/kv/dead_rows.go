package kv

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/throttle"
)

// Deleted and overwritten rows stay in memtables and tables until a compaction drops them, and
// iterators have to step over them. Pebble schedules compactions by size, so the head of a queue
// gathers far more dead rows than its readers can afford.
//
// The sweeper compacts a range once readers have lost about as much time there as the compaction
// takes. It also uses a pause after many writes, so that the next reader finds few dead rows.
const (
	// An iteration is wasteful if it skips wastefulRowsMin rows, and wastefulFactor for each of its
	// steps.
	wastefulRowsMin = 256
	wastefulFactor  = 4
	// sweepRowsMin is how many rows wasteful iterations skip in total before a compaction.
	sweepRowsMin = 500_000
	// skipTime is roughly the time to skip one row, in which a compaction rewrites skipBytes.
	skipTime  = 100 * time.Nanosecond
	skipBytes = 4

	// writePause is how long no batch must be committed for a burst of writes to be over.
	writePause = 250 * time.Millisecond
	// rewriteBytesPerRow limits the bytes of tables that are rewritten after a burst, for each of its
	// rows.
	rewriteBytesPerRow = 2048
	// sweepAllBytesMax is the size of the largest store that is swept after a burst. Compacting more
	// would hold up the compactions that new writes need.
	sweepAllBytesMax = 64 << 20
)

// keyRange includes both of its ends.
type keyRange struct{ first, last []byte }

// allKeys ends after the prefix of every table of the metadata.
var allKeys = keyRange{[]byte{}, []byte{0xff, 0xff}}

// sweeper is the state of the goroutine that removes dead rows.
type sweeper struct {
	skipped  atomic.Int64      // rows that wasteful iterations have skipped since the last compaction
	deleted  atomic.Int64      // rows deleted since the last compaction of all keys
	lastCost atomic.Int64      // duration of the last compaction, in units of skipTime
	wasteful chan keyRange     // unbuffered, so that a range is dropped while the sweeper is busy
	burst    chan struct{}     // has capacity 1
	requests chan chan<- error // the calls of CompactAll
	written  atomic.Int64      // see UncompactedBytes

	cancel *context.CancelFunc // nil if the sweeper does not run; a pointer keeps DB comparable
	done   sync.WaitGroup
}

func (d *DB) startSweeper() {
	s := &d.sweeper
	s.wasteful, s.burst = make(chan keyRange), make(chan struct{}, 1)
	s.requests = make(chan chan<- error)
	s.written.Store(int64(d.Metrics().TableBytes)) // how much of it is dead is unknown
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = &cancel
	s.done.Go(func() { d.sweep(ctx) })
}

func (s *sweeper) stop() {
	if s.cancel != nil {
		(*s.cancel)()
		s.done.Wait()
	}
}

// noteWrites counts the rows of a batch, of which some are deletions.
func (d *DB) noteWrites(rows, deleted int64) {
	d.sweeper.deleted.Add(deleted)
	if !d.worthRewriting(d.rowsSinceTidy.Add(rows)) {
		return
	}
	select {
	case d.sweeper.burst <- struct{}{}:
	default:
	}
}

func (d *DB) worthRewriting(rows int64) bool {
	size := d.diskBytes.Load()
	return size <= sweepAllBytesMax && rows >= max(skippedRowsMax, size/rewriteBytesPerRow)
}

// noteSkipped counts the dead rows of an iteration that is about to be closed.
func (s *sweeper) noteSkipped(i *Iter, skipped, steps int64) {
	if skipped < max(wastefulRowsMin, wastefulFactor*steps) {
		return
	}
	if s.skipped.Add(skipped) < max(sweepRowsMin, s.lastCost.Load()) {
		return
	}
	select {
	case s.wasteful <- i.covered():
	default:
	}
}

func (d *DB) sweep(ctx context.Context) {
	s := &d.sweeper
	burst := s.burst
	var pause <-chan time.Time
	var commits uint64
	for {
		select {
		case r := <-s.wasteful:
			d.sweepRange(ctx, r)
		case result := <-s.requests:
			written := s.written.Load()
			err := d.compact(ctx, allKeys)
			if err == nil {
				s.written.Add(-written)
			}
			result <- err
		case <-burst:
			commits = d.commits.Load()
			burst, pause = nil, time.After(writePause)
		case <-pause:
			burst, pause = s.burst, nil
			if d.commits.Load() == commits {
				d.sweepAfterBurst(ctx)
			} else {
				d.noteWrites(0, 0) // waits for another pause
			}
		case <-ctx.Done():
			return
		}
	}
}

func (d *DB) sweepRange(ctx context.Context, r keyRange) {
	if bytes.Compare(r.first, r.last) >= 0 {
		return
	}
	size, err := d.p.EstimateDiskUsage(r.first, r.last)
	if err == nil && int64(size) <= skipBytes*d.sweeper.skipped.Load() {
		d.compact(ctx, r)
		_ = throttle.Sleep(ctx, tidyIntervalMin) // the caller checks ctx
	}
}

// sweepAfterBurst flushes the memtable, which drops overwritten values. If the deleted rows are a
// large part of the store, it also compacts the tables.
func (d *DB) sweepAfterBurst(ctx context.Context) {
	if !d.worthRewriting(d.rowsSinceTidy.Load()) {
		return
	}
	if !d.worthRewriting(d.sweeper.deleted.Load()) {
		d.flushEarly()
		return
	}
	d.rowsSinceTidy.Store(0)
	d.sweeper.deleted.Store(0)
	d.compact(ctx, allKeys)
}

// compact flushes and compacts a range. It first waits for a running flush, because a second one
// could block all writes.
func (d *DB) compact(ctx context.Context, r keyRange) error {
	for d.flushMayStall(d.p.Metrics()) {
		if err := throttle.Sleep(ctx, writePause); err != nil {
			return err
		}
	}
	began := time.Now()
	err := d.p.Compact(ctx, r.first, r.last, false) // a failure is also reported to Options.OnBackgroundError
	d.sweeper.lastCost.Store(int64(time.Since(began) / skipTime))
	d.sweeper.skipped.Store(0)
	return err
}

// CompactAll removes all dead rows from the tables. It may be called concurrently with Close.
func (d *DB) CompactAll(ctx context.Context) error {
	result := make(chan error, 1)
	select {
	case d.sweeper.requests <- result:
	case <-d.backoff.closed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// UncompactedBytes returns the size of what was written since the last successful CompactAll.
func (d *DB) UncompactedBytes() int64 { return d.sweeper.written.Load() }
