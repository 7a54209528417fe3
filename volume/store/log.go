package store

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/tracing"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// log is an append-only sequence of segments of one kind. The goroutine that holds the baton
// commits: it takes all records that have gathered, writes them at once, syncs once, and wakes
// their writers. This is the log's committer, which also does what is due by the clock, or a writer
// that is alone. (If the first of several writers committed, it would sync alone and split the
// group: groups of 16 writers had 9 records instead of 13.) There is no timer: while one group is
// synced, the next one gathers.
type log struct {
	st     *Store
	kind   segment.Kind
	layout record.Layout
	size   int // of a batch's buffer

	mu              sync.Mutex
	owned           bool          // somebody has the baton
	filling         *batch        // gathers
	lastGroupShared bool          // the last group was of several writers
	idleBatch       *batch        // the other one, while it is not being written
	batchTaken      chan struct{} // closed when open is replaced; nil if nobody waits for that
	closing         bool
	spare           *segment.File // made ahead
	spareDone       chan struct{} // a spare is being made, until this is closed; nil: none is
	pauseRequest    *pauseRequest // the committer is asked to rest
	awaitedGroup    *group        // the committer rests until all of its writers run again, or enough have come back; nil: it does not
	wantRecords     int           // records in open that are enough
	nextWake        time.Time     // when the committer will look; zero: when it is woken

	spareNeeded atomic.Bool // the spare that is being made is needed now
	wake        chan struct{}
	stopped     chan struct{}

	// Only the goroutine that holds the baton uses these.
	active       *seg
	pendingSeals []record.End    // seals that the next segment must begin with
	unsynced     []object.BlobID // blobs in the index that are not on disk yet (Interval, Never)
	newEntries   newEntries
	needsMark    bool // the last group is on disk but nothing says so
	lastWrite    time.Time
	lastSync     time.Time
	began        time.Time // of the active segment
}

func newLog(st *Store, kind segment.Kind, size int) *log {
	return &log{
		st: st, kind: kind, layout: record.Layout{Align: kind.Align()}, size: size,
		wake: make(chan struct{}, 1), stopped: make(chan struct{}),
	}
}

// waitLevel says what an appended record waits for.
type waitLevel uint8

const (
	waitNone    waitLevel = iota // nothing: it goes with the next group, or after a while
	waitWritten                  // to be written
	waitSynced                   // to be on disk
)

var errClosed = errs.E("store", errs.Unavailable, "the volume is closed")

// append puts a record into the gathering batch and returns its group. It waits while the batch is
// full.
func (l *log) append(ctx context.Context, it item) (*group, error) {
	b, at, err := l.reserve(ctx, &it)
	if err != nil {
		return nil, err
	}
	g := b.group()
	if b.ready || len(b.entries) == 1 {
		l.wakeUp()
	}
	l.mu.Unlock()
	b.fill(l.layout, at, &it)
	return g, nil
}

// put is append and wait; it sees to the landing of a blob. A lone writer commits itself, which
// saves two changes of threads; meanwhile it does not look at the context. What was lent to the
// group is not in use any more when put returns.
func (l *log) put(ctx context.Context, it item) (durable bool, err error) {
	it.zeroCopy, it.span = l.kind == segment.Large, tracing.Current(ctx)
	b, at, err := l.reserve(ctx, &it)
	if err != nil {
		if it.h.Type == record.Blob {
			l.st.inFlight.finish(it.h.ID)
		}
		return false, err
	}
	if !l.owned && !l.lastGroupShared && l.pauseRequest == nil {
		l.owned = true
		l.mu.Unlock()
		b.fill(l.layout, at, &it)
		return l.commitAsWriter()
	}
	g := b.group()
	b.writers++
	g.sleepers.Add(1)
	defer l.writerResumed(g)
	if !l.notifyWaitingCommitter() {
		l.wakeUp()
	}
	l.mu.Unlock()
	b.fill(l.layout, at, &it)
	err = g.wait(ctx)
	if err != nil && it.zeroCopy && !l.returnBorrowed(b, g, at) {
		err = g.wait(context.Background())
	}
	if err != nil {
		return false, err
	}
	return g.durable, nil
}

// writerResumed notes that a writer of the group runs again. The last one wakes a committer
// that rests until then.
func (l *log) writerResumed(g *group) {
	if g.sleepers.Add(-1) > 0 {
		return
	}
	l.mu.Lock()
	if l.awaitedGroup == g {
		wake(l.wake)
	}
	l.mu.Unlock()
}

// notifyWaitingCommitter wakes a committer that rests when as many have come as it waits for, or no
// more can; false if it does not rest. It is called with the lock.
func (l *log) notifyWaitingCommitter() bool {
	if l.awaitedGroup == nil {
		return false
	}
	if len(l.filling.entries) >= l.wantRecords || l.batchTaken != nil {
		wake(l.wake)
	}
	return true
}

// returnBorrowed copies what was lent, so that its owner may go; false if it is too late for that:
// the batch is being written.
func (l *log) returnBorrowed(b *batch, g *group, at int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.filling != b || b.waiters != g {
		return false
	}
	b.copyBorrowed(l.layout, at)
	return true
}

// reserve finds a place for a record and returns with the lock held, unless it fails.
func (l *log) reserve(ctx context.Context, it *item) (b *batch, at int, err error) {
	size := l.layout.Size(int(it.h.Length))
	l.mu.Lock()
	for {
		if l.closing {
			l.mu.Unlock()
			return nil, 0, errClosed
		}
		if l.filling == nil {
			l.filling = newBatch(l.size, l.st.o.zeroCopyMin)
		}
		if l.filling.used+size <= len(l.filling.buf) {
			break
		}
		if err := l.waitRoom(ctx); err != nil {
			return nil, 0, err
		}
	}
	b = l.filling
	if b.used == 0 && it.wait == waitNone {
		b.began = time.Now()
	}
	at = b.reserve(l.layout, it)
	b.trace.add(it.span)
	b.sync = b.sync || it.wait == waitSynced
	b.ready = b.ready || it.wait != waitNone
	return b, at, nil
}

// waitRoom waits until the full batch is taken. It is called, and returns unless it
// fails, with the lock held.
func (l *log) waitRoom(ctx context.Context) error {
	l.filling.ready = true
	if l.batchTaken == nil {
		l.batchTaken = make(chan struct{})
	}
	room := l.batchTaken
	if !l.notifyWaitingCommitter() {
		l.wakeUp()
	}
	l.mu.Unlock()
	select {
	case <-room:
	case <-ctx.Done():
		return ctx.Err()
	}
	l.mu.Lock()
	return nil
}

// wakeUp lets the committer look for work, unless someone has the baton: who gives it back sees to
// that. It is called with the lock.
func (l *log) wakeUp() {
	if !l.owned {
		wake(l.wake)
	}
}

// commitAsWriter commits the gathering batch for a writer that took the baton, and gives it back.
func (l *log) commitAsWriter() (durable bool, err error) {
	l.mu.Lock()
	b := l.takeFilling()
	l.mu.Unlock()
	durable, err = l.commit(b)
	l.maybeMakeSpare()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recycle(b)
	l.owned = false
	if o := l.filling; l.pauseRequest != nil || l.closing || (o != nil && o.ready) {
		wake(l.wake)
	} else if due := l.nextDeadline(); !due.IsZero() && (l.nextWake.IsZero() || due.Before(l.nextWake)) {
		wake(l.wake)
	}
	return durable, err
}

// takeFilling takes the gathering batch. The caller holds the lock and the baton.
func (l *log) takeFilling() *batch {
	b := l.filling
	l.filling, l.idleBatch = l.idleBatch, nil
	if l.batchTaken != nil {
		close(l.batchTaken)
		l.batchTaken = nil
	}
	return b
}

// recycle keeps the buffers of a committed batch for another group. It is called with the lock.
func (l *log) recycle(b *batch) {
	l.lastGroupShared = len(b.entries) > 1
	b.reset()
	if l.filling == nil {
		l.filling = b
	} else {
		l.idleBatch = b
	}
}

// run is the committer.
func (l *log) run() {
	defer close(l.stopped)
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		switch j := l.nextJob(); {
		case j.pause != nil:
			l.servePause(j.pause)
			l.releaseOwnership()
		case j.batch != nil:
			l.commit(j.batch)
			l.maybeMakeSpare()
			l.waitForWriters(j.batch)
			l.releaseOwnership()
		case j.tick:
			l.certify(0)
			l.releaseOwnership()
		case j.closing:
			l.finish()
			return
		case j.nextWake.IsZero():
			<-l.wake
		default:
			timer.Reset(time.Until(j.nextWake))
			select {
			case <-l.wake:
			case <-timer.C:
			}
		}
	}
}

// job is what the committer has to do. It has the baton but for the last.
type job struct {
	pause    *pauseRequest
	batch    *batch
	tick     bool // sync, certify
	closing  bool
	nextWake time.Time // nothing until then, or, if zero, until it is woken
}

// nextJob finds out what is to be done.
func (l *log) nextJob() (j job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nextWake = time.Time{}
	if l.owned {
		return j
	}
	l.owned = true
	if j.pause = l.pauseRequest; j.pause != nil {
		l.pauseRequest = nil
		return j
	}
	o, due := l.filling, l.nextDeadline()
	now := !due.IsZero() && !time.Now().Before(due)
	switch {
	case o != nil && o.used > 0 && (o.ready || l.closing || now):
		j.batch = l.takeFilling()
	case l.closing:
		j.closing = true
	case now:
		j.tick = true
	default:
		l.owned = false
		l.nextWake, j.nextWake = due, due
	}
	return j
}

// releaseOwnership gives the baton back; the committer looks for more.
func (l *log) releaseOwnership() {
	l.mu.Lock()
	l.owned = false
	l.mu.Unlock()
}

// waitForWriters gives a committed batch back and waits for the writers that were woken with it to
// come again. Otherwise they would split into two halves that wait for each other. First it sleeps,
// so that all cores serve the writers, until each has run or as many records are here again. Then
// it looks a few times whether more are coming. A stalled writer delays no one.
func (l *log) waitForWriters(b *batch) {
	woken, g := b.writers, b.waiters
	l.mu.Lock()
	l.recycle(b)
	want, seen := len(l.filling.entries)+woken, 0
	l.wantRecords = want
	for g != nil && g.sleepers.Load() > 0 && !l.enoughGathered(want) {
		l.awaitedGroup = g
		l.mu.Unlock()
		<-l.wake
		l.mu.Lock()
	}
	l.awaitedGroup = nil
	l.mu.Unlock()
	for idle := 0; idle < maxIdlePolls; idle++ {
		l.mu.Lock()
		have, enough := len(l.filling.entries), l.enoughGathered(want)
		l.mu.Unlock()
		if enough {
			return
		}
		if have > seen {
			seen, idle = have, 0
		}
		runtime.Gosched()
	}
}

// enoughGathered says that so many records have gathered, or that no more fit. It is called with
// the lock.
func (l *log) enoughGathered(want int) bool {
	return len(l.filling.entries) >= want || l.batchTaken != nil || l.closing
}

// maxIdlePolls is how often the committer looks in vain: where others wait to run, each look lets
// all of them run; where they run on another core and nobody waits here, all of it takes four
// microseconds, in which a writer that was woken last comes again.
const maxIdlePolls = 16

// nextDeadline is when the log has something to do by the clock: write hints, sync, certify; zero:
// never. It is called with the lock while nobody else has the baton.
func (l *log) nextDeadline() time.Time {
	o := &l.st.o
	switch {
	case l.filling != nil && l.filling.used > 0:
		return l.filling.began.Add(o.LazyFlush)
	case l.active == nil:
	case o.Fsync == Interval && l.active.Pos() > l.active.Synced():
		return l.lastSync.Add(o.FsyncInterval)
	case (l.needsMark || l.active.Pos() > l.active.Synced()) && o.Certify > 0 && o.Fsync != Never:
		return l.lastWrite.Add(o.Certify)
	}
	return time.Time{}
}

// finish ends the log: what it wrote is certified, unless that was done, and nothing follows.
func (l *log) finish() {
	if l.active != nil && (l.needsMark || l.active.Synced() < l.active.Pos()) {
		l.certify(record.Clean)
	}
}

// close stops the committer after it has written what gathered.
func (l *log) close() {
	l.mu.Lock()
	l.closing = true
	l.wakeUp()
	l.mu.Unlock()
	<-l.stopped
}
