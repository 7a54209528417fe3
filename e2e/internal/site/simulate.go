package site

import (
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"minikv/e2e/internal/inproc"
	"minikv/internal/throttle"
)

// Simulate runs a test in simulated time, so that the machine's speed cannot change its result.
// The test must use only the network in memory, and cannot call t.Run or t.Parallel.
//
// Simulated time passes only while all goroutines of the test wait for it or for each other. If a
// busy loop, a mutex or real I/O keeps it from passing, the process panics with their stacks.
func Simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	var advanced atomic.Bool
	ended := make(chan struct{})
	defer close(ended)
	go watchClock(t.Name(), &advanced, ended)
	synctest.Test(t, func(t *testing.T) {
		// Simulated time begins in 2000, which a store takes for a clock that was never set.
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		t.Cleanup(func() { time.Sleep(10 * time.Minute) }) // lets killed nodes and connections end
		go func() {
			for throttle.Sleep(t.Context(), time.Second) == nil {
				advanced.Store(true)
			}
		}()
		test(t)
	})
}

// The clock is checked at intervals of real time. Goroutines that run get far more checks than
// blocked ones, because they may only be slow.
const (
	checkInterval    = 10 * time.Second
	blockedChecksMax = 3
	stillChecksMax   = 30
)

// watchClock panics if a test's simulated time stands still. Nothing else can end such a test.
func watchClock(name string, advanced *atomic.Bool, ended <-chan struct{}) {
	for still, blocked := 0, 0; ; {
		select {
		case <-ended:
			return
		case <-time.After(checkInterval):
		}
		if advanced.Swap(false) {
			still, blocked = 0, 0
			continue
		}
		still++
		waiting, stuck := inproc.FindStalled(inproc.AllStacks())
		if stuck {
			blocked++
		} else {
			blocked = 0
		}
		if blocked == blockedChecksMax || still == stillChecksMax {
			debug.SetTraceback("all") // shows the owner of a mutex too
			panic(name + ": simulated time stands still. These goroutines wait for a mutex or for I/O, or spin:\n" + waiting)
		}
	}
}
