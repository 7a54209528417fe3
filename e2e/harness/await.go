package harness

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// The pause between two polls is a tenth of the time that has passed, within these limits. Many
// conditions start a process, so polling them at a fixed rate would take the processor away from
// the servers that the test is waiting for.
const pollPauseMin, pollPauseMax = 10 * time.Millisecond, 500 * time.Millisecond

// Eventually polls until ok returns nil, and fails the test if that takes longer than within. It
// tries once more after the deadline, because the machine may have stalled.
func Eventually(t testing.TB, within time.Duration, what string, ok func() error) {
	t.Helper()
	began := time.Now()
	for {
		waited := time.Since(began)
		err := ok()
		if err == nil {
			return
		}
		if waited > within {
			t.Fatalf("%s: not within %v: %v", what, within, err)
		}
		time.Sleep(min(max(waited/10, pollPauseMin), pollPauseMax))
	}
}

// AwaitLog waits until the node has logged all the texts. A line can arrive after the response that
// it belongs to, because the log is read from a pipe.
func AwaitLog(t testing.TB, n *Node, texts ...string) {
	t.Helper()
	AwaitText(t, n.Log, texts...)
}

// AwaitText waits until the result of read contains all the texts.
func AwaitText(t testing.TB, read func() string, texts ...string) {
	t.Helper()
	Eventually(t, 2*time.Minute, "the expected output", func() error {
		output := read()
		for _, text := range texts {
			if !strings.Contains(output, text) {
				return fmt.Errorf("%q is not in\n%s", text, tail(output, 4000))
			}
		}
		return nil
	})
}

// AwaitMetric waits until a series of Metric has the wanted value.
func AwaitMetric(t *testing.T, n *Node, name string, want float64) {
	t.Helper()
	Eventually(t, 2*time.Minute, name, func() error {
		if got := Metric(t, n, name); got != want {
			return fmt.Errorf("it is %v instead of %v", got, want)
		}
		return nil
	})
}
