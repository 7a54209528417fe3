package payload

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/tracing"
)

// The last quarter of the common part (of the memory for answers, which begin small when it is
// short: the last eighth) is for accounts that hold no more than an equal part each, of which one
// is kept for the next account to come; an equal part is a sixteenth at least.
const (
	headroomDivisor     = 4
	readHeadroomDivisor = 8
	fairSharesMax       = 16
)

// Budget is a bounded number of bytes, given out in turn to the accounts that wait, and first come,
// first served within one. See the package comment for the reserve.
type Budget struct {
	wait   time.Duration
	stalls atomic.Uint64 // fillers that were ended

	mu          sync.Mutex
	free        int64 // of the common part
	reserveFree int64 // free of the reserve
	limit       int64 // of both parts together
	headroom    int64 // one part of so many is for accounts that hold no more than an equal part
	// reserveSize is the size of the reserve.
	reserveSize  int64
	reserveOwner *holder           // the one filler that may use the reserve
	shares       map[string]*share // by account; as many as there are accounts
	active       int               // of them hold or wait
	queue        []*share          // those with waiters; the first is served next
	holders      holderList        // fillers that hold memory
	lastSweep    time.Time
}

// share is what one account holds and waits for.
type share struct {
	bounded bool      // the share of nobody in particular is not: readers have it
	active  bool      // counted
	held    int64     // of the common part
	waiting []*waiter // in the order they came
}

type waiter struct {
	n       int64
	holder  *holder
	share   *share
	ready   chan struct{}
	granted bool
	got     grant
}

// grant is memory that was given, to be released once.
type grant struct {
	b        *Budget
	share    *share
	n        int64
	reserved bool    // from the reserve
	holder   *holder // that has it; nil: nobody in particular
}

// NewBudget makes a budget of limit bytes, of which reserve (at most half) are kept for
// one filler at a time.
func NewBudget(limit, reserve int64, wait time.Duration) *Budget {
	reserve = min(reserve, limit/2)
	b := &Budget{wait: wait, free: limit - reserve, reserveFree: reserve, reserveSize: reserve, limit: limit, headroom: headroomDivisor, shares: map[string]*share{}}
	b.shares[""] = &share{}
	return b
}

// Used is how many bytes are out; more than the limit only by force.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.limit - b.free - b.reserveFree
}

// acquire takes n bytes for who (nil: for nobody in particular). It waits at most the budget's
// wait, then errs.SlowDown.
func (b *Budget) acquire(ctx context.Context, who *holder, n int64) (grant, error) {
	b.mu.Lock()
	sh := b.shareOf(who)
	if b.ownsReserve(who, n) || len(sh.waiting) == 0 && !b.contended() {
		if g, ok := b.allocate(who, sh, n); ok {
			b.mu.Unlock()
			return g, nil
		}
	}
	w := &waiter{n: n, holder: who, share: sh, ready: make(chan struct{})}
	if len(sh.waiting) == 0 {
		b.queue = append(b.queue, sh)
	}
	sh.waiting = append(sh.waiting, w)
	b.updateActive(sh)
	if who != nil {
		who.awaitsMemory = true
	}
	b.mu.Unlock()

	_, span := tracing.Start(ctx, "memory.wait")
	err := b.await(ctx, w)
	span.Int("minikv.bytes", n).End(err)
	if err != nil && !b.cancelWait(w) {
		return grant{}, err
	}
	return w.got, nil
}

// await waits for a grant. A write that waits a while drops the replicas whose lag holds memory,
// and whoever waits looks now and then for uploads that hold memory and stand still.
func (b *Budget) await(ctx context.Context, w *waiter) error {
	const op = "payload.Budget"
	end := time.NewTimer(b.wait)
	defer end.Stop()
	relief := time.NewTimer(stragglerWait)
	defer relief.Stop()
	sweep := time.NewTicker(sweepEvery)
	defer sweep.Stop()
	for {
		select {
		case <-w.ready:
			return nil
		case <-ctx.Done():
			return errs.Wrap(op, ctx.Err())
		case <-end.C:
			return errs.E(op, errs.SlowDown, "timed out after %v waiting for buffer memory for the body", b.wait)
		case now := <-sweep.C:
			b.sweep(now)
		case <-relief.C:
			if w.holder != nil && w.holder.w != nil {
				w.holder.w.dropLagging()
			}
		}
	}
}

// shareOf finds the share of an account. The caller holds mu.
func (b *Budget) shareOf(who *holder) *share {
	account := ""
	if who != nil {
		account = who.account
	}
	sh := b.shares[account]
	if sh == nil {
		sh = &share{bounded: true}
		b.shares[account] = sh
	}
	return sh
}

// contended says that somebody waits for memory that all may have, not only for what its own
// account holds. The caller holds mu.
func (b *Budget) contended() bool {
	for _, sh := range b.queue {
		if b.withinShare(sh, sh.waiting[0].n) {
			return true
		}
	}
	return false
}

// withinShare says that n more bytes are within an account's share. The caller holds mu.
func (b *Budget) withinShare(sh *share, n int64) bool {
	if !sh.bounded {
		return true
	}
	common, parts := b.limit-b.reserveSize, b.active+1
	if !sh.active {
		parts++
	}
	equal := common / int64(min(parts, fairSharesMax))
	return sh.held == 0 || sh.held+n <= equal || b.free-n >= common/b.headroom
}

// updateActive keeps active. The caller holds mu.
func (b *Budget) updateActive(sh *share) {
	if now := sh.bounded && (sh.held > 0 || len(sh.waiting) > 0); now != sh.active {
		sh.active = now
		if now {
			b.active++
		} else {
			b.active--
		}
	}
}

// ownsReserve says that the reserve's owner asks for what the reserve has: it never queues.
func (b *Budget) ownsReserve(who *holder, n int64) bool {
	return who != nil && b.reserveOwner == who && b.reserveFree >= n
}

// allocate takes n bytes if there are any for who. The caller holds mu.
func (b *Budget) allocate(who *holder, sh *share, n int64) (grant, bool) {
	g := grant{b: b, share: sh, n: n, holder: who}
	switch {
	case b.ownsReserve(who, n):
		g.reserved = true
	case b.free >= n && b.withinShare(sh, n):
		b.free -= n
		sh.held += n
		b.updateActive(sh)
	case who != nil && b.reserveOwner == nil && b.reserveFree == b.reserveSize && b.reserveFree >= n:
		b.reserveOwner = who // only of the whole reserve: then it never waits again
		g.reserved = true
	default:
		return g, false
	}
	if g.reserved {
		b.reserveFree -= n
	}
	if who != nil {
		who.held += n
		who.awaitsMemory = false
		b.holders.add(who)
	}
	return g, true
}

// cancelWait takes a waiter out of the queue; true if it had been granted in the same moment.
func (b *Budget) cancelWait(w *waiter) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w.granted {
		return true
	}
	if w.holder != nil {
		w.holder.awaitsMemory = false
	}
	for i, q := range w.share.waiting {
		if q == w {
			w.share.waiting = append(w.share.waiting[:i], w.share.waiting[i+1:]...)
			break
		}
	}
	b.updateActive(w.share)
	if len(w.share.waiting) == 0 {
		for i, sh := range b.queue {
			if sh == w.share {
				b.queue = append(b.queue[:i], b.queue[i+1:]...)
				break
			}
		}
	}
	b.serveWaiters()
	return false
}

// tryAcquire takes n bytes if they are free and nobody waits.
func (b *Budget) tryAcquire(who *holder, n int64) (grant, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	sh := b.shareOf(who)
	if len(b.queue) > 0 || b.free < n || !b.withinShare(sh, n) {
		return grant{}, false
	}
	return b.allocate(who, sh, n)
}

// forceAcquire takes n bytes even if they are not there: for the rare second buffer of a read
// whose replica hangs.
func (b *Budget) forceAcquire(n int64) grant {
	b.mu.Lock()
	defer b.mu.Unlock()
	sh := b.shares[""]
	b.free -= n
	sh.held += n
	return grant{b: b, share: sh, n: n}
}

// growReserve makes the reserve at least n bytes, and the limit at least twice that.
func (b *Budget) growReserve(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if more := n - b.reserveSize; more > 0 {
		limit := max(b.limit, 2*n)
		b.free += limit - b.limit - more
		b.limit, b.reserveFree, b.reserveSize = limit, b.reserveFree+more, n
		b.serveWaiters()
	}
}

// commonSize is the size of the budget without its reserve.
func (b *Budget) commonSize() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.limit - b.reserveSize
}

// release gives the bytes back. The zero grant has none.
func (g grant) release() {
	b := g.b
	if b == nil {
		return
	}
	b.mu.Lock()
	if g.holder != nil {
		g.holder.held -= g.n
	}
	if g.reserved {
		b.reserveFree += g.n
	} else {
		b.free += g.n
		g.share.held -= g.n
		b.updateActive(g.share)
	}
	b.serveWaiters()
	b.mu.Unlock()
}

// shrink keeps n bytes of a grant and gives the rest back.
func (g grant) shrink(n int64) grant {
	rest := g
	rest.n = g.n - n
	rest.release()
	g.n = n
	return g
}

// unregister ends the filling of a blob, or a reader: its claim to the reserve, which gives it no
// more, and its being watched. What it holds comes back by release.
func (b *Budget) unregister(who *holder) {
	b.mu.Lock()
	b.holders.remove(who)
	if b.reserveOwner == who {
		b.reserveOwner = nil
		b.serveWaiters()
	}
	b.mu.Unlock()
}

// serveWaiters serves the accounts that wait, one grant each in turn, until memory is short for the
// next. An account that holds its share is passed over. The caller holds mu.
func (b *Budget) serveWaiters() {
	for i := 0; i < len(b.queue); {
		sh := b.queue[i]
		w := sh.waiting[0]
		got, ok := b.allocate(w.holder, sh, w.n)
		switch {
		case ok:
			w.granted, w.got = true, got
			close(w.ready)
			sh.waiting[0] = nil
			sh.waiting = sh.waiting[1:]
			b.queue = append(b.queue[:i], b.queue[i+1:]...)
			if len(sh.waiting) > 0 {
				b.queue = append(b.queue, sh)
			}
			b.updateActive(sh)
			i = 0
		case b.withinShare(sh, w.n):
			return
		default:
			i++
		}
	}
}

// pressure is how much is out, in quarters: 0 to 4.
func (b *Budget) pressure() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.limit == 0 {
		return 4
	}
	return int(max(0, min(4, 4*(b.limit-b.free-b.reserveFree)/b.limit)))
}
