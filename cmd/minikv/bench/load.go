package bench

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/pace"
)

// load is what one store gets for a while.
type load struct {
	op     Op
	length time.Duration // 0: until left is used up
	left   atomic.Int64  // requests that may still begin, if limited
	limit  bool
	rate   float64  // requests a second on a schedule; 0: each client sends when it has its answer
	set    []uint64 // what is read; nil: each client reads what it wrote

	begin time.Time
}

// run puts a load on the store and waits for the last answer.
func (s *store) run(ctx context.Context, l *load, m *samples) {
	cpu, theirs := cpuTime(), cpuOf(s.processes)
	l.begin = time.Now()
	var wg sync.WaitGroup
	for i, c := range s.clients {
		wg.Go(func() { c.loop(ctx, l, m, i) })
	}
	wg.Wait()
	m.endSlice(time.Since(l.begin), cpuTime()-cpu, cpuOf(s.processes)-theirs)
}

// loop sends one request after another.
func (c *client) loop(ctx context.Context, l *load, m *samples, i int) {
	failed := 0
	for sent := 0; ctx.Err() == nil; sent++ {
		err := c.connect(ctx)
		at, ok := l.next(ctx, i+sent*len(c.store.clients))
		if !ok {
			return
		}
		op, ok := c.choose(l)
		if !ok {
			return
		}
		var d outcome
		d.err = err
		if err == nil {
			d = c.do(op, l.set)
		}
		if ctx.Err() != nil {
			return // the request was cut off
		}
		m.add(l, op, d, at, time.Now())
		failed++
		if d.err == nil {
			failed = 0
		} else {
			_ = clientBackoff.Wait(ctx, failed) // a server that is gone is not stormed
		}
	}
}

// clientBackoff is how long a client waits after failures in a row.
var clientBackoff = pace.Backoff{First: 10 * time.Millisecond, Max: time.Second}

// next waits until a request is due, and gives the time from which it counts. A client that was
// busy when it was due is late because of the server, and its request counts from then on: so one
// stall is felt by all requests that it held up (coordinated omission). One that was idle is late
// only because of this machine's timers.
func (l *load) next(ctx context.Context, nth int) (at time.Time, ok bool) {
	if l.limit && l.left.Add(-1) < 0 {
		return at, false
	}
	at = time.Now()
	due := at
	if l.rate > 0 {
		due = l.begin.Add(time.Duration(float64(nth) / l.rate * float64(time.Second)))
	}
	wait := due.Sub(at)
	if l.length > 0 && max(wait, 0)+at.Sub(l.begin) >= l.length {
		return at, false
	}
	if wait <= 0 {
		return due, true
	}
	err := pace.Sleep(ctx, wait)
	return time.Now(), err == nil
}

// choose draws an operation of a mix. A client that has nothing left to read or delete puts;
// outside of a mix it is done.
func (c *client) choose(l *load) (Op, bool) {
	op := l.op
	if op == Mixed {
		if op = c.store.cfg.Mix.draw(c.rng); len(c.live) < 2 && op == Delete || len(c.live) == 0 {
			op = Put
		}
		return op, true
	}
	return op, op != Delete || len(c.live) > 0
}
