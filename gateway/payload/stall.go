package payload

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

// While any request waits for memory, the client of an upload or download that holds memory must
// transfer at least stallBytes in every stallAfter, or it is interrupted. Slow clients are allowed,
// but not at the expense of others.
const (
	stallAfter = 5 * time.Second
	stallBytes = 64 << 10
	sweepEvery = time.Second
	sweepLate  = 3 * sweepEvery // a longer gap between sweeps restarts all stall timers
)

// holder is a user of Budget memory whose progress depends on a client: a blob that is being
// filled, a framer, a Reader or a Held. The Budget interrupts a holder whose client stalls.
type holder struct {
	w           *Write // the write that a blob belongs to; nil for other holders
	budget      *Budget
	account     string       // the account that is charged for the memory; may be empty
	interrupt   func()       // aborts the wait for the client; if nil, the holder is never interrupted
	transferred atomic.Int64 // bytes received from or sent to the client
	// unsent, if not nil, returns how many of the transferred bytes are still in the socket's send
	// buffer.
	unsent     func() int64
	busy       atomic.Bool   // true while the holder is not waiting for its client
	watchState               // guarded by Budget.mu
	ticket     uint64        // see Budget.ticketOf; guarded by Budget.mu
	memoryWait time.Duration // how long the holder has waited for memory
}

// watchState is the state that a Budget keeps for each holder to detect stalls.
type watchState struct {
	prev, next     *holder // links in Budget.holders
	in             *holderList
	held           int64 // bytes of memory that the holder has
	awaitsMemory   bool  // waiting for memory, so a lack of progress is not a stall
	baseline       int64 // bytes transferred when the stall timer started, at since
	since          time.Time
	wasInterrupted bool // the holder's interrupt function has been called
}

// holderList is a doubly linked list of holders, oldest first.
type holderList struct{ first, last *holder }

func (l *holderList) add(b *holder) {
	if b.in != nil {
		return
	}
	b.in = l
	b.prev, b.next = l.last, nil
	if l.last == nil {
		l.first = b
	} else {
		l.last.next = b
	}
	l.last = b
}

func (l *holderList) remove(b *holder) {
	if b.in != l {
		return
	}
	if b.prev == nil {
		l.first = b.next
	} else {
		b.prev.next = b.next
	}
	if b.next == nil {
		l.last = b.prev
	} else {
		b.next.prev = b.prev
	}
	b.in = nil
	b.prev, b.next = nil, nil
}

// sweep interrupts stalled holders until their memory adds up to the amount that the waiters need.
// It begins with the accounts that hold the most memory.
func (b *Budget) sweep(now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.lastSweep) < sweepEvery/2 {
		return // another waiter has just swept
	}
	unwatched := now.Sub(b.lastSweep) > sweepLate
	b.lastSweep = now
	var wanted int64
	for _, sh := range b.queue {
		for _, w := range sh.waiting {
			wanted += w.n
		}
	}
	idle := b.stalled(now, unwatched)
	slices.SortStableFunc(idle, func(x, y *holder) int { return cmp.Compare(b.shareOf(y).held, b.shareOf(x).held) })
	for _, who := range idle {
		if wanted <= 0 {
			return
		}
		// Call interrupt with b.mu held, so that the holder is still registered. Afterward, its
		// connection may be serving another request.
		who.interrupt()
		if !who.wasInterrupted {
			who.wasInterrupted = true
			b.stalls.Add(1)
		}
		wanted -= who.held
	}
}

// stalled returns the holders whose clients have transferred less than stallBytes in stallAfter. If
// unwatched is true, no sweep has run for a while, because no request was waiting or the process
// was paused. That time does not count, so all stall timers restart. The caller must hold b.mu.
func (b *Budget) stalled(now time.Time, unwatched bool) (idle []*holder) {
	for who := b.holders.first; who != nil; who = who.next {
		got := who.transferred.Load()
		if who.unsent != nil && !who.busy.Load() {
			got -= who.unsent()
		}
		untimed := unwatched || who.since.IsZero()
		waitsForServer := who.awaitsMemory || who.busy.Load()
		progressed := got-who.baseline >= stallBytes
		switch {
		case untimed || waitsForServer || progressed:
			who.baseline, who.since = got, now
		case now.Sub(who.since) >= stallAfter && who.interrupt != nil:
			idle = append(idle, who)
		}
	}
	return idle
}

// interrupted reports whether sweep has interrupted a holder.
func (b *Budget) interrupted(who *holder) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return who.wasInterrupted
}
