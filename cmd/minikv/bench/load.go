package bench

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/throttle"
)

// load describes the requests that one store receives during one turn or warm-up.
type load struct {
	op     Op
	length time.Duration // duration; if 0, the load runs until left is used up
	left   atomic.Int64  // requests that may still start, if limit is true
	limit  bool
	rate   float64  // requests per second; 0 for a closed loop (see Config.Rate)
	set    []uint64 // objects to read; if nil, each client reads its own

	begin time.Time
}

// run applies the load l to the store, records the results in m, and waits for the last response.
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

// loop sends requests one after another until the load ends. i is the index of the client.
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
			return // do not count a request that was canceled
		}
		m.add(l, op, d, at, time.Now())
		failed++
		if d.err == nil {
			failed = 0
		} else {
			_ = clientBackoff.Wait(ctx, failed) // avoid flooding a server that is down
		}
	}
}

// clientBackoff sets how long a client waits after consecutive failures.
var clientBackoff = throttle.Backoff{First: 10 * time.Millisecond, Max: time.Second}

// next waits until the nth request is due, and returns the time from which its latency is measured.
// ok is false if the load has ended.
//
// If the request is already overdue, the server has kept the client busy, so latency counts from
// the scheduled time. A stall is thus charged to every request that it delayed, which avoids
// coordinated omission. If the client had to wait, any lateness is due to the local timers, so
// latency counts from the end of the wait.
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
	err := throttle.Sleep(ctx, wait)
	return time.Now(), err == nil
}

// choose returns the client's next operation, and false if the client has no objects left for a
// Delete load. For Mixed, it picks a random operation, but substitutes Put if the client has too
// few objects to read or delete.
func (c *client) choose(l *load) (Op, bool) {
	op := l.op
	if op == Mixed {
		op = c.store.cfg.Mix.draw(c.rng)
		deletesLast := op == Delete && len(c.live) == 1
		if len(c.live) == 0 || deletesLast {
			op = Put
		}
		return op, true
	}
	return op, op != Delete || len(c.live) > 0
}
