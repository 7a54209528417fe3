package coalesce

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"minikv/internal/throttle"
)

type call struct {
	n int
	Waiter
}

// The first queued request leads the next call, with as many requests as fit. The first request
// that did not fit leads the call after that.
func TestFirstWaiterLeadsNextBatch(t *testing.T) {
	var turns Turns[*call]
	if !turns.Enter(&call{}) {
		t.Fatal("the first call waits for others")
	}
	all := []*call{{n: 1}, {n: 2}, {n: 3}, {n: 4}}
	for _, c := range all {
		if turns.Enter(c) {
			t.Fatalf("%d does not wait", c.n)
		}
	}
	turns.Ended(nil, context.Canceled)
	if w := <-all[0].Told(); w != Lead {
		t.Fatal("the first who waits does not lead")
	}
	taken := turns.Take(&all[0].Waiter, 9, func(c *call) bool { return c.n < 4 })
	if waiting, calls := turns.Count(); len(taken) != 2 || waiting != 1 || calls != 1 {
		t.Fatalf("%d were taken along, %d wait, %d calls", len(taken), waiting, calls)
	}
	ctx, end := all[0].Begin(t.Context())
	defer end()
	for i, c := range all[:3] {
		if ctx.Err() != nil {
			t.Fatalf("the call ended when %d of 3 had gone", i)
		}
		if turns.Leave(c) {
			t.Fatal("a call on its way was given up")
		}
	}
	if ctx.Err() != context.Canceled {
		t.Fatal("nobody waits for it any more, and it goes on")
	}
	turns.Ended(nil, context.Canceled)
	if !turns.Leave(all[3]) { // all[3] was sent Lead, but leaves without making a call
		t.Fatal("it was on its way")
	}
	if waiting, calls := turns.Count(); waiting != 0 || calls != 0 {
		t.Fatalf("%d wait, %d calls", waiting, calls)
	}
}

// Requests to a slow peer wait for a small part of a call, and still share calls. Those to a quick
// peer wait for the end of the running call.
func TestCallsOverlapOnlyToASlowPeer(t *testing.T) {
	for latency, want := range map[time.Duration]struct {
		wait  time.Duration
		calls int
	}{
		4 * time.Millisecond:   {4 * time.Millisecond, Max},
		100 * time.Millisecond: {throttle.OverlapGap, 21},
	} {
		synctest.Test(t, func(t *testing.T) {
			var turns Turns[*call]
			request := func(measured bool) {
				c, arrived := new(call), time.Now()
				if turns.Enter(c) || <-c.Told() == Lead {
					others := turns.Take(&c.Waiter, 1000, func(*call) bool { return true })
					time.Sleep(latency)
					turns.Ended(&c.Waiter, nil)
					for _, o := range others {
						o.Tell(Lead + 1)
					}
				}
				_, calls := turns.Count()
				if wait := time.Since(arrived) - latency; measured && (wait > want.wait || calls > want.calls) {
					t.Errorf("a latency of %v: waited for %v, with %d calls in flight", latency, wait, calls)
				}
			}
			var wg sync.WaitGroup
			for ms := range 2000 {
				wg.Go(func() { request(ms > 1500) })
				time.Sleep(time.Millisecond)
			}
			wg.Wait()
		})
	}
}
