package site

import (
	"testing"
	"testing/synctest"
	"time"
)

// Simulate runs a test in simulated time, so that the machine's speed cannot change its result.
// The test must use only the network in memory.
func Simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		// Simulated time begins in 2000, which a store takes for a clock that was never set.
		time.Sleep(time.Until(time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)))
		t.Cleanup(func() { time.Sleep(10 * time.Minute) }) // lets killed nodes and connections end
		test(t)
	})
}
