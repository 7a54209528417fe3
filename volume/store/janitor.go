package store

import (
	"cmp"
	"context"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/throttle"
)

// janitor runs the store's background work. Its tidying task watches the free space, removes dead
// segments and writes checkpoints. Compaction and the scrub run on their own goroutines, and do not
// hold tidyMu during their slow work.
type janitor struct {
	st            *Store
	wake          chan struct{} // wakes the tidying task
	wakeCompactor chan struct{} // wakes the compaction task
	wakeRebuilder chan struct{} // wakes the task that rebuilds a damaged index
	ctx           context.Context
	cancel        context.CancelFunc
	done          sync.WaitGroup // counts the background goroutines

	mu      sync.Mutex // guards stopped and additions to tasks
	stopped bool
	tasks   sync.WaitGroup // counts running calls such as CompactNow and ScrubNow

	// rebuildMu is held during an index rebuild, and guards rebuildNext. It must be acquired before
	// tidyMu.
	rebuildMu   throttle.Mutex
	rebuildNext time.Time // earliest time to retry a failed rebuild

	// tidyMu serializes tidying, segment removal and checkpoints. It guards removals, closed and
	// indexNext.
	tidyMu    throttle.Mutex
	removals  int64
	closed    bool
	indexNext time.Time // earliest time to retry a failed automatic checkpoint

	unlinkedNext time.Time // when findUnlinked next lists the directory; guarded by tidyMu
	probedHoles  bool      // probeHoles has run; guarded by tidyMu
}

// indexPause is the delay after a failed automatic checkpoint, because each attempt may write the
// whole index.
const indexPause = time.Minute

func (j *janitor) init(st *Store) {
	j.st = st
	j.wake = make(chan struct{}, 1)
	j.wakeCompactor = make(chan struct{}, 1)
	j.wakeRebuilder = make(chan struct{}, 1)
	j.ctx, j.cancel = context.WithCancel(context.Background())
}

func (j *janitor) wakeUp() { wake(j.wake) }

func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (j *janitor) start() {
	j.st.loadScrub()
	j.st.loadLost()
	j.done.Go(func() { j.st.runChecksumHelper(j.ctx) })
	if j.st.o.ScrubRate > 0 {
		j.done.Go(func() { j.st.scrubForever(j.ctx) })
	}
	if j.st.o.Tidy < 0 {
		return
	}
	if base := j.st.index.Base(); base != nil {
		generation := j.st.lastCheckpoint.generation
		j.done.Go(func() {
			if err := j.st.fetchFilter(j.ctx, base, generation); err != nil && j.ctx.Err() == nil {
				j.st.o.Logf("the filter of the index: %v", err)
			}
		})
	}
	ticks := []chan struct{}{
		j.runPeriodically("tidying", j.wake, j.st.tidy),
		j.runPeriodically("rebuilding the index", j.wakeRebuilder, j.st.rebuildIndex),
	}
	if j.st.o.CompactDead > 0 {
		ticks = append(ticks, j.runPeriodically("compaction", j.wakeCompactor, j.st.reclaimStep))
	}
	j.done.Go(func() { j.tick(ticks) })
}

// tick wakes all tasks in each interval of Options.Tidy, until the volume is closed.
func (j *janitor) tick(tasks []chan struct{}) {
	t := throttle.NewTicker(j.st.o.Tidy)
	defer t.Stop()
	for {
		select {
		case <-j.ctx.Done():
			return
		case <-t.C:
		}
		for _, task := range tasks {
			wake(task)
		}
	}
}

// reclaimStep frees the garbage of one segment, by holes if possible, and otherwise by compaction.
func (st *Store) reclaimStep(ctx context.Context) error {
	threshold := st.compactionThreshold()
	some, err := st.searchHoles(ctx, min(threshold, lowSpaceDeadRatio))
	if !some && err == nil {
		some, err = st.compactOne(ctx, threshold)
	}
	if !some && err == nil && st.full.Load() { // a file system that compresses makes garbage look like holes
		some, err = st.searchHoles(ctx, 0)
	}
	if some {
		wake(st.janitor.wakeCompactor)
	}
	return err
}

// runPeriodically starts a goroutine that calls do whenever tick or woken receives a value, until
// the volume is closed. After a failure it waits for the next tick, because the failure itself may
// wake the task.
func (j *janitor) runPeriodically(name string, woken <-chan struct{}, do func(context.Context) error) (tick chan struct{}) {
	tick = make(chan struct{}, 1)
	j.done.Go(func() {
		lastLogged, wakeups := "", woken
		for {
			select {
			case <-j.ctx.Done():
				return
			case <-tick:
			case <-wakeups:
			}
			err := do(j.ctx)
			if j.ctx.Err() != nil {
				return
			}
			if err == nil {
				lastLogged, wakeups = "", woken
				continue
			}
			wakeups = nil
			if now := err.Error(); now != lastLogged { // log a repeated error only once
				lastLogged = now
				j.st.o.Logf("%s: %v", name, err)
			}
		}
	})
	return tick
}

// beginTask registers a long-running call. The returned context is canceled when the volume is
// closed, and Close waits until the caller calls leave.
func (j *janitor) beginTask(ctx context.Context) (inner context.Context, leave func(), err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.stopped {
		return nil, nil, errClosed
	}
	j.tasks.Add(1)
	inner, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(j.ctx, func() { cancel(errClosed) })
	return inner, func() {
		stop()
		cancel(nil)
		j.tasks.Done()
	}, nil
}

func (j *janitor) stop() {
	j.mu.Lock()
	j.stopped = true
	j.mu.Unlock()
	j.cancel()
	j.done.Wait()
	j.tasks.Wait()
	j.tidyMu.Lock()
	defer j.tidyMu.Unlock()
	j.closed = true
}

// Tidy runs one round of the maintenance that otherwise runs in the background. It rebuilds a
// damaged index, checks the free space, recreates the ballast if there is room, and removes
// segments without live blobs. It also compacts one mostly dead segment unless a compaction is
// already running, and writes a checkpoint if one is due.
func (st *Store) Tidy(ctx context.Context) error {
	inner, leave, err := st.janitor.beginTask(ctx)
	if err != nil {
		return err
	}
	defer leave()
	if err := st.rebuildIndex(inner); err != nil {
		return err
	}
	if err := st.tidy(inner); err != nil {
		return err
	}
	if st.o.CompactDead <= 0 || !st.compaction.TryLock() {
		return nil
	}
	some, err := st.compactUnlessHeld(inner, st.compactionThreshold())
	st.compaction.Unlock()
	if err != nil {
		return err
	}
	if some {
		wake(st.janitor.wakeCompactor)
	}
	return st.tidy(inner)
}

// tidy is like Tidy, but skips the slow steps: compaction and rebuilding a damaged index.
func (st *Store) tidy(ctx context.Context) error {
	j := &st.janitor
	j.tidyMu.Lock()
	defer j.tidyMu.Unlock()
	if j.closed {
		return errClosed
	}
	// Every step runs even after an error, because it may free the space that an earlier one lacked.
	st.testQuota()
	spaceErr := st.checkSpace()
	st.probeHoles()
	st.findUnlinked(false)
	st.retryFailingLogs(ctx)
	st.large.dropLongBatches()
	smallSpareErr := st.small.dropOversizedSpare()
	largeSpareErr := st.large.dropOversizedSpare()
	// Only sealed segments are compacted, trimmed and punched.
	sealErr := st.sealActive(func(s *seg) bool {
		return s.damaged || st.worthSealing(s) || st.oversized(s.File, s.bytes.Load())
	})
	garbageErr := st.freeGarbage(ctx)
	st.checkFreeing()
	failed := cmp.Or(spaceErr, smallSpareErr, largeSpareErr, sealErr, garbageErr)
	if err := ctx.Err(); err != nil {
		return err
	}
	if st.lastDisk().low() {
		wake(j.wakeCompactor)
	}
	if st.checkpointIsDue() && !time.Now().Before(j.indexNext) {
		err := st.checkpoint()
		if err != nil {
			j.indexNext = time.Now().Add(indexPause)
		}
		failed = cmp.Or(failed, err)
	}
	recheckErr := st.checkSpace()
	return cmp.Or(failed, recheckErr)
}

// trimsPerRound keeps the many untrimmed segments of an upgraded volume from delaying other work.
const trimsPerRound = 16

// freeGarbage frees the space that needs no compaction: dead segments, unused ends and queued
// holes. It goes on after an error, and returns the first. The caller must hold janitor.tidyMu.
func (st *Store) freeGarbage(ctx context.Context) (failed error) {
	trims := 0
	for _, s := range *st.segments.Load() {
		if ctx.Err() != nil {
			break
		}
		s.Cool()
		removed, err := st.removeIfDead(ctx, s)
		failed = cmp.Or(failed, err)
		if removed {
			// Many more segments may follow, and each is read before it is removed.
			spaceErr := st.checkSpace()
			failed = cmp.Or(failed, spaceErr)
			continue
		}
		if trims < trimsPerRound {
			tried, err := st.trim(s)
			failed = cmp.Or(failed, err)
			if tried {
				trims++
			}
		}
		punchErr := st.punchQueued(s)
		failed = cmp.Or(failed, punchErr)
	}
	return errs.Wrap("store.Tidy", failed)
}
