package payload

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
)

// Fairness between accounts (P6). The last quarter of a budget's common part (the memory outside
// the reserve) is headroom: an account may use it only while it holds no more than a fair share.
// For reads, which use smaller buffers when memory is short, the headroom is the last eighth. A
// fair share is the common part divided by the number of active accounts plus one, which leaves
// room for the next account. It is never less than a sixteenth.
const (
	headroomDivisor     = 4
	readHeadroomDivisor = 8
	fairSharesMax       = 16
)

// Budget limits the total number of bytes of buffer memory. It serves waiting accounts round-robin,
// and the requests of one account in the order in which their holders first asked for memory. It
// consists of a common part and a reserve; see the package comment.
type Budget struct {
	wait   time.Duration
	stalls atomic.Uint64 // number of holders that were interrupted for stalling
	// slowReleases counts the blobs that slow links have delivered; see noteSlowRelease.
	slowReleases atomic.Uint64
	// spare is the part of the limit that is only for small buffers. slowBytes is the memory of the
	// readers that keep to one such buffer.
	spare     int64
	slowBytes atomic.Int64

	mu          sync.Mutex
	free        int64 // free bytes in the common part
	reserveFree int64 // free bytes in the reserve
	limit       int64 // size of the common part and the reserve together
	// headroom is the divisor of the common part that yields the amount reserved for accounts within
	// their fair share. For example, 4 reserves a quarter.
	headroom int64
	// reserveSize is the size of the reserve in bytes.
	reserveSize  int64
	reserveOwner *holder           // the only holder that may use the reserve, or nil
	shares       map[string]*share // by account; entries are never removed
	active       int               // number of accounts that hold memory or wait for it
	queue        []*share          // the shares that have waiters; the first is served next
	holders      holderList        // the holders that sweep checks for stalls
	lastSweep    time.Time
	tickets      uint64 // the last ticket that was given out
}

// share tracks the memory that one account holds and waits for.
type share struct {
	bounded bool      // limited to a fair share; false for requests without an account
	active  bool      // counted in Budget.active
	held    int64     // bytes held from the common part
	waiting []*waiter // sorted by ticket
}

// waiter is a queued request for n bytes. ready is closed when the request is granted.
type waiter struct {
	n       int64
	ticket  uint64
	holder  *holder
	share   *share
	ready   chan struct{}
	granted bool
	got     grant
}

// grant is memory acquired from a Budget. It must be released exactly once.
type grant struct {
	b        *Budget
	share    *share
	n        int64
	reserved bool    // taken from the reserve
	holder   *holder // nil if the memory was acquired without a holder
}

// NewBudget returns a budget of limit bytes. Of those, reserve bytes (at most half of limit) are
// set aside for one upload at a time. wait is the longest time that a request waits for memory.
func NewBudget(limit, reserve int64, wait time.Duration) *Budget {
	reserve = min(reserve, limit/2)
	return &Budget{
		wait: wait, limit: limit, free: limit - reserve, headroom: headroomDivisor,
		reserveFree: reserve, reserveSize: reserve,
		shares: map[string]*share{"": {}},
	}
}

// Used returns the number of bytes in use. It exceeds the limit only through forceAcquire.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.limit - b.free - b.reserveFree
}

// acquire takes n bytes for the holder who, which may be nil. It returns errs.SlowDown if the
// memory does not become available within b.wait.
func (b *Budget) acquire(ctx context.Context, who *holder, n int64) (grant, error) {
	b.mu.Lock()
	sh, ticket := b.shareOf(who), b.ticketOf(who)
	// The reserve's owner may pass waiting requests, because they depend on its progress.
	if b.ownsReserve(who, n) || (len(sh.waiting) == 0 && !b.contended()) {
		if g, ok := b.allocate(who, sh, n); ok {
			b.mu.Unlock()
			return g, nil
		}
	}
	w := &waiter{n: n, ticket: ticket, holder: who, share: sh, ready: make(chan struct{})}
	if len(sh.waiting) == 0 {
		b.queue = append(b.queue, sh)
	}
	at, _ := slices.BinarySearchFunc(sh.waiting, ticket, func(o *waiter, t uint64) int { return cmp.Compare(o.ticket, t) })
	sh.waiting = slices.Insert(sh.waiting, at, w)
	b.updateActive(sh)
	if who != nil {
		who.awaitsMemory = true
	}
	if at == 0 && len(sh.waiting) > 1 { // w may fit where the request that it has passed does not
		b.serveWaiters()
	}
	b.mu.Unlock()

	_, span := tracing.Start(ctx, "memory.wait")
	began := time.Now()
	err := b.await(ctx, w)
	if who != nil {
		who.memoryWait += time.Since(began)
	}
	span.Int("minikv.bytes", n).End(err)
	if err != nil && !b.cancelWait(w) {
		return grant{}, err
	}
	return w.got, nil
}

// ticketOf returns the position of a holder's request in the queue of its account. A holder keeps
// its ticket while it has memory, so a blob that has begun is filled before later ones begin.
// Otherwise, under overload, every upload would hold a part of its blob and wait for the rest. The
// caller must hold b.mu.
func (b *Budget) ticketOf(who *holder) uint64 {
	b.tickets++
	if who == nil {
		return b.tickets
	}
	if who.held == 0 {
		who.ticket = b.tickets
	}
	return who.ticket
}

// noteSlowRelease records that a slow link has delivered a blob. The waiters then get another
// b.wait, so that such a link slows their clients instead of refusing them.
func (b *Budget) noteSlowRelease() { b.slowReleases.Add(1) }

// await blocks until w is granted, ctx is done, or b.wait has passed without progress on a slow
// link. A waiting upload drops the late calls, which hold memory. Every waiter also periodically
// calls sweep to interrupt stalled clients.
func (b *Budget) await(ctx context.Context, w *waiter) error {
	const op = "payload.Budget"
	end := time.NewTimer(b.wait)
	defer end.Stop()
	releases := b.slowReleases.Load()
	relief := time.NewTicker(stragglerWait)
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
			if now := b.slowReleases.Load(); now != releases {
				releases = now
				end.Reset(b.wait)
				continue
			}
			return errs.E(op, errs.SlowDown, "timed out after %v waiting for buffer memory for the body", b.wait)
		case now := <-sweep.C:
			b.sweep(now)
		case <-relief.C:
			if w.holder != nil && w.holder.w != nil {
				w.holder.w.s.late.dropOlder(stragglerWait)
			}
		}
	}
}

// shareOf returns the share of a holder's account, and creates it if necessary. The caller must
// hold b.mu.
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

// contended reports whether some account is waiting because memory is short, and not merely because
// it has exceeded its fair share. The caller must hold b.mu.
func (b *Budget) contended() bool {
	for _, sh := range b.queue {
		if b.withinShare(sh, sh.waiting[0].n) {
			return true
		}
	}
	return false
}

// withinShare reports whether fairness allows an account to take n more bytes: it holds nothing
// yet, it stays within its fair share, or the headroom stays free. The caller must hold b.mu.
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

// updateActive updates the count of active accounts after sh has changed. The caller must hold
// b.mu.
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

// ownsReserve reports whether who owns the reserve and the reserve has n bytes free. Such a request
// bypasses the queue.
func (b *Budget) ownsReserve(who *holder, n int64) bool {
	return who != nil && b.reserveOwner == who && b.reserveFree >= n
}

// allocate takes n bytes for who from the common part or the reserve, and reports whether that was
// possible. It does not wait. The caller must hold b.mu.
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
		// Only a completely free reserve gets a new owner, so that the owner never has to wait for memory
		// again.
		b.reserveOwner = who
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

// cancelWait removes a waiter from the queue. It returns true if the waiter has already been
// granted its memory.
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

// tryAcquire takes n bytes without waiting, if they are free, fairness allows it, and no other
// request is waiting.
func (b *Budget) tryAcquire(who *holder, n int64) (grant, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	sh := b.shareOf(who)
	if len(b.queue) > 0 || b.free < n || !b.withinShare(sh, n) {
		return grant{}, false
	}
	return b.allocate(who, sh, n)
}

// forceAcquire takes n bytes even if that exceeds the limit. It is for rare cases: the extra buffer
// of a read whose replica is slow, and a blob that is copied because its shard has moved.
func (b *Budget) forceAcquire(n int64) grant {
	b.mu.Lock()
	defer b.mu.Unlock()
	sh := b.shares[""]
	b.free -= n
	sh.held += n
	return grant{b: b, share: sh, n: n}
}

// growReserve enlarges the reserve to n bytes if it is smaller, and raises the limit to 2*n if
// necessary.
func (b *Budget) growReserve(n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if more := n - b.reserveSize; more > 0 {
		limit := max(b.limit, 2*n)
		b.free += limit - b.limit - more
		b.limit = limit
		b.reserveFree += more
		b.reserveSize = n
		b.serveWaiters()
	}
}

// commonSize returns the size of the budget without its reserve.
func (b *Budget) commonSize() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.limit - b.reserveSize
}

// release returns the memory to the budget. It does nothing for the zero grant.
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

// shrink returns a grant for n of g's bytes, and releases the rest.
func (g grant) shrink(n int64) grant {
	rest := g
	rest.n = g.n - n
	rest.release()
	g.n = n
	return g
}

// unregister is called when a blob is full or a reader is closed. The holder gives up its ownership
// of the reserve, and is no longer checked for stalls. Its grants must still be released.
func (b *Budget) unregister(who *holder) {
	b.mu.Lock()
	b.holders.remove(who)
	if b.reserveOwner == who {
		b.reserveOwner = nil
		b.serveWaiters()
	}
	b.mu.Unlock()
}

// serveWaiters grants memory to the waiting accounts round-robin, one request at a time, until the
// next request does not fit. It skips accounts that have exceeded their fair share. The caller must
// hold b.mu.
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

// pressure returns how much of the budget is in use, in whole quarters from 0 to 4.
func (b *Budget) pressure() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.limit == 0 {
		return 4
	}
	return int(max(0, min(4, 4*b.contestedBytes()/(b.limit-b.spare))))
}

// inDemand reports whether half of the common part would be in use with more bytes.
func (b *Budget) inDemand(more int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.contestedBytes()+more >= (b.limit-b.spare-b.reserveSize)/2
}

// contestedBytes returns the bytes in use, without those of the slow readers that fit into the
// spare part. The caller must hold b.mu.
func (b *Budget) contestedBytes() int64 {
	return b.limit - b.free - b.reserveFree - min(b.slowBytes.Load(), b.spare)
}
