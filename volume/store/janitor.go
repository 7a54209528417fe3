package store

import (
	"cmp"
	"context"
	"sync"
	"time"

	"minikv/internal/errs"
	"minikv/internal/pace"
	"minikv/volume/segment"
)

// janitor watches free space, removes dead segments and writes the index down; beside it run
// compaction and the scrub, which may take their time and hold none of its locks meanwhile.
type janitor struct {
	st            *Store
	wake          chan struct{} // of the janitor
	wakeCompactor chan struct{} // of the compactor
	wakeRebuilder chan struct{} // of who builds a damaged index again
	ctx           context.Context
	cancel        context.CancelFunc
	done          sync.WaitGroup // background work

	mu      sync.Mutex // guards below
	stopped bool
	tasks   sync.WaitGroup // of callers: compaction, scrub

	rebuildMu   pace.Mutex // held, before tidy, while the index is built again; guards below
	rebuildNext time.Time  // when that may be tried again, after a failure

	tidyMu    pace.Mutex // one at a time; guards below
	removals  int64
	closed    bool
	indexNext time.Time // when the index may be written down again by itself, after a failure

	unlinkedNext time.Time // when findUnlinked lists the directory again; guarded by tidy

	ballastMu  sync.Mutex // guards the ballast
	hasBallast bool       // it is there
}

// indexPause is the time between attempts to write the index that fail: each may write all of it.
const indexPause = time.Minute

func (j *janitor) init(st *Store) {
	j.st, j.wake, j.wakeCompactor, j.wakeRebuilder = st, make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{}, 1)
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
	j.runPeriodically("tidying", j.wake, j.st.tidy)
	j.runPeriodically("rebuilding the index", j.wakeRebuilder, j.st.rebuildIndex)
	if j.st.o.CompactDead > 0 {
		j.runPeriodically("compaction", j.wakeCompactor, func(ctx context.Context) error {
			some, err := j.st.compactOne(ctx, j.st.compactionThreshold())
			if some {
				wake(j.wakeCompactor)
			}
			return err
		})
	}
}

// runPeriodically runs a background task on every tick and when it is woken, until the volume is
// closed. After a failure it waits for the next tick, because the failure itself may wake the task.
func (j *janitor) runPeriodically(name string, woken <-chan struct{}, do func(context.Context) error) {
	j.done.Go(func() {
		t := time.NewTicker(j.st.o.Tidy)
		defer t.Stop()
		lastLogged, wakeups := "", woken
		for {
			select {
			case <-j.ctx.Done():
				return
			case <-t.C:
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
			if now := err.Error(); now != lastLogged { // once, not every second
				lastLogged = now
				j.st.o.Logf("%s: %v", name, err)
			}
		}
	})
}

// beginTask lets a caller do something that takes long: its context ends when the volume is closed,
// which waits for leave.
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

// Tidy builds a damaged index again, looks at free space, makes the ballast again if there is room,
// removes segments without a living blob, compacts one that is mostly dead unless that is being
// done already, and writes the index down when much is newer than its file. All of it is done now
// and then in the background.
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
	if st.o.CompactDead <= 0 || !st.compaction.tryLock() {
		return nil
	}
	some, err := st.compactNext(inner, st.compactionThreshold(), segment.NumberMax, nil)
	st.compaction.unlock()
	if err != nil {
		return err
	}
	if some {
		wake(st.janitor.wakeCompactor)
	}
	return st.tidy(inner)
}

// tidy is Tidy without compaction and the index: it waits for nothing that takes long.
func (st *Store) tidy(ctx context.Context) error {
	j := &st.janitor
	j.tidyMu.Lock()
	defer j.tidyMu.Unlock()
	if j.closed {
		return errClosed
	}
	failed := j.checkSpace() // the first error; nothing keeps the rest from being done
	st.findUnlinked()
	failed = cmp.Or(failed, st.small.sealIfDamaged(), st.large.sealIfDamaged())
	for _, s := range *st.segments.Load() {
		if err := ctx.Err(); err != nil {
			return err
		}
		s.Cool()
		removed, err := st.removeIfDead(ctx, s)
		if removed { // there may be many more, each of which is read before it goes
			err = j.checkSpace()
		}
		if err != nil && failed == nil {
			failed = errs.Wrap("store.Tidy", err)
		}
	}
	if st.checkpointIsDue() && !time.Now().Before(j.indexNext) {
		err := st.checkpoint()
		if err != nil {
			j.indexNext = time.Now().Add(indexPause)
		}
		failed = cmp.Or(failed, err)
	}
	return cmp.Or(failed, j.checkSpace())
}
