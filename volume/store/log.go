package store

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/telemetry/tracing"
	"minikv/volume/record"
	"minikv/volume/segment"
)

// log is an append-only sequence of segments of one kind, written with group commit. Writers add
// their records to the filling batch. The goroutine that currently owns the log commits that batch:
// it writes all records together, syncs once, and wakes the writers.
//
// The owner is normally the log's committer goroutine (see run), which also does the timed work. A
// lone writer takes ownership and commits its own record. With several writers it does not, because
// the first writer would sync alone and make the groups smaller. No timer delays a group: the next
// one fills while the previous one is synced.
type log struct {
	st     *Store
	kind   segment.Kind
	layout record.Layout
	// size is the size in bytes up to which a batch takes further records. A batch is larger only if
	// its first record needs that. While the disk is slow, longSize replaces it; see group_size.go.
	size, longSize int

	mu              sync.Mutex
	owned           bool          // a goroutine owns the log and may write to it
	filling         *batch        // the batch to which new records are added
	lastGroupShared bool          // the last committed batch had more than one record
	idleBatch       *batch        // the second batch, while it is not being written
	batchTaken      chan struct{} // closed when the filling batch is taken; nil if nobody waits
	closing         bool
	spare           *segment.File // the next segment, created in advance
	spareDone       chan struct{} // closed when the spare is created; nil if none is being created
	pauseRequest    *pauseRequest // a request that the committer has not picked up yet
	// awaitedGroup is the committed group whose writers the committer is waiting for in
	// waitForWriters. It is nil at other times.
	awaitedGroup *group
	// wantRecords is the number of records in the filling batch at which the committer stops waiting
	// for more writers.
	wantRecords int
	nextWake    time.Time // when the committer's timer fires; zero if none is set
	neededLong  time.Time // when a group last needed more than size; zero without long buffers

	spareNeeded  atomic.Bool  // a write is waiting for the spare that is being created
	capacity     atomic.Int64 // size in bytes of the segment that became active last
	slowness     atomic.Int32 // see slownessUsual
	largestGroup atomic.Int64 // size in bytes of the largest group above usualBlob, or 0
	health       writeHealth
	wake         chan struct{}
	stopped      chan struct{}

	// Only the goroutine that owns the log uses the following fields.
	active       *seg
	pendingSeals []record.End    // segment ends whose seal record is not durable yet
	unsynced     []object.BlobID // blobs that are in the index but not synced yet
	newEntries   newEntries
	needsMark    bool // the last group is synced, but no later record proves that
	lastWrite    time.Time
	lastSync     time.Time
	began        time.Time // when the active segment became active
}

func newLog(st *Store, kind segment.Kind, size int) *log {
	return &log{
		st: st, kind: kind, layout: record.Layout{Align: kind.Align()}, size: int(st.o.memoryCap(int64(size), 64)),
		longSize: int(st.o.memoryCap(longGroupFactor*int64(size), 64)),
		wake:     make(chan struct{}, 1), stopped: make(chan struct{}),
	}
}

// waitLevel specifies how far a record must get before its append counts as done.
type waitLevel uint8

const (
	waitNone    waitLevel = iota // written with the next group, or after Options.LazyFlush
	waitWritten                  // written immediately, but not necessarily synced
	waitSynced                   // written and synced immediately
)

var errClosed = errs.E("store", errs.Unavailable, "the volume is closed")

// append adds a record to the filling batch and returns its group, without waiting for the commit.
// It blocks while the batch is full.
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

// put appends a record and waits until it is committed. It makes sure that a blob leaves the
// in-flight set, even after an error. A lone writer commits the batch itself, which saves two
// goroutine switches, and ignores ctx while it does so. The caller may reuse the record's buffers
// when put returns.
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

// writerResumed records that a writer of g is running again. The last such writer wakes the
// committer if it is sleeping in waitForWriters.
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

// notifyWaitingCommitter reports whether the committer is sleeping in waitForWriters. If so, it
// wakes the committer once the filling batch has enough records or is full. The caller must hold
// l.mu.
func (l *log) notifyWaitingCommitter() bool {
	if l.awaitedGroup == nil {
		return false
	}
	if len(l.filling.entries) >= l.wantRecords || l.batchTaken != nil {
		wake(l.wake)
	}
	return true
}

// returnBorrowed copies a record's zero-copy buffers into the batch, so that their owner may reuse
// them. It returns false if the batch is already being written.
func (l *log) returnBorrowed(b *batch, g *group, at int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.filling != b || b.waiters != g {
		return false
	}
	b.copyBorrowed(l.layout, at)
	return true
}

// reserve allocates space for a record in the filling batch. On success, it returns with l.mu held.
func (l *log) reserve(ctx context.Context, it *item) (b *batch, at int, err error) {
	size := l.layout.Size(int(it.h.Length))
	l.mu.Lock()
	for {
		if l.closing {
			l.mu.Unlock()
			return nil, 0, errClosed
		}
		// An empty batch takes a record of any size, so it is replaced if its buffer is too small.
		if wanted := max(l.batchBytes(), size); l.filling == nil || (l.filling.used == 0 && wanted > len(l.filling.buf)) {
			l.filling = newBatch(wanted, l.st.o.zeroCopyMin)
		}
		if l.filling.used == 0 {
			break
		}
		l.noteGroupBytes(l.filling.used + size)
		if l.filling.used+size <= min(l.groupMax(), len(l.filling.buf)) {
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

// waitRoom waits until the full batch has been taken for a commit. The caller must hold l.mu, which
// is held again on success but not after an error.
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

// wakeUp wakes the committer goroutine, unless the log has an owner, which checks for new work when
// it gives up ownership. The caller must hold l.mu.
func (l *log) wakeUp() {
	if !l.owned {
		wake(l.wake)
	}
}

// commitAsWriter commits the filling batch on the goroutine of a lone writer that owns the log, and
// then gives up ownership.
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

// takeFilling removes and returns the filling batch. The caller must hold l.mu and own the log.
func (l *log) takeFilling() *batch {
	b := l.filling
	l.filling, l.idleBatch = l.idleBatch, nil
	if l.batchTaken != nil {
		close(l.batchTaken)
		l.batchTaken = nil
	}
	return b
}

// recycle keeps a committed batch for reuse. The caller must hold l.mu.
func (l *log) recycle(b *batch) {
	l.lastGroupShared = len(b.entries) > 1
	b.reset()
	if l.filling == nil {
		l.filling = b
	} else {
		l.idleBatch = b
	}
}

// run is the main loop of the log's committer goroutine.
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

// job is the next action of the committer goroutine. The committer owns the log for every kind of
// job except waiting.
type job struct {
	pause    *pauseRequest
	batch    *batch
	tick     bool // a timed sync or mark record is due
	closing  bool
	nextWake time.Time // with no other job, sleep until this time; if zero, until woken
}

// nextJob returns the committer's next job, and takes ownership of the log if there is work.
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
	due := l.nextDeadline()
	isDue := !due.IsZero() && !time.Now().Before(due)
	hasRecords := l.filling != nil && l.filling.used > 0
	switch {
	case hasRecords && (l.filling.ready || l.closing || isDue):
		j.batch = l.takeFilling()
	case l.closing:
		j.closing = true
	case isDue:
		j.tick = true
	default:
		l.owned = false
		l.nextWake, j.nextWake = due, due
	}
	return j
}

// releaseOwnership gives up the committer's ownership of the log after a job.
func (l *log) releaseOwnership() {
	l.mu.Lock()
	l.owned = false
	l.mu.Unlock()
}

// waitForWriters recycles a committed batch and briefly waits for its writers to append their next
// records. Otherwise, the writers would split into two halves that alternate and wait for each
// other.
//
// It first sleeps, leaving all cores to the writers, until all of them have run or as many new
// records have arrived. It then polls only a few times for more records, so a stalled writer delays
// no one.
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

// enoughGathered reports whether the filling batch has want records or is full, or the log is
// closing. The caller must hold l.mu.
func (l *log) enoughGathered(want int) bool {
	return len(l.filling.entries) >= want || l.batchTaken != nil || l.closing
}

// maxIdlePolls is the number of consecutive polls without a new record after which the committer
// stops waiting for writers. Each poll yields to all runnable goroutines. On an idle core, all
// polls together take about four microseconds, which is enough for the last woken writer to return.
const maxIdlePolls = 16

// nextDeadline returns when the log must next flush lazy records, sync, or write a mark record. It
// returns the zero time if nothing is scheduled. The caller must hold l.mu, and no other goroutine
// may own the log.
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

// finish writes a final mark record when the log is closed, unless all its records are already
// proven durable.
func (l *log) finish() {
	if l.active != nil && (l.needsMark || l.active.Synced() < l.active.Pos()) {
		l.certify(record.Clean)
	}
}

// close stops the committer goroutine after it has written the remaining records.
func (l *log) close() {
	l.mu.Lock()
	l.closing = true
	l.wakeUp()
	l.mu.Unlock()
	<-l.stopped
}
