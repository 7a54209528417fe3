package rpc

import (
	"sync"
	"time"

	"minikv/internal/throttle"
)

// Limits of the circuit breaker. It stays open only briefly, so that it does not delay a failover.
const (
	// circuitFailures is the number of consecutive failures that opens the circuit.
	circuitFailures = 3
	circuitMin      = 50 * time.Millisecond
	circuitMax      = time.Second
	// A call that times out in less than slowMin does not count as a failure of the peer.
	slowMin = 500 * time.Millisecond
)

// circuit is the circuit breaker of one peer. It opens when the peer stops responding, so that
// calls fail immediately and callers can try another peer. After a pause it lets one probe call
// through, which either closes the circuit or opens it for longer.
type circuit struct {
	now func() time.Time

	mu       sync.Mutex // guards the fields below
	failures int        // consecutive failures
	until    time.Time  // end of the open period; zero while the circuit is closed
	probing  bool
}

// allow reports whether a call may be made. If it returns true, the caller must call done.
func (c *circuit) allow() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.until.IsZero() {
		return true
	}
	if c.probing || c.now().Before(c.until) {
		return false
	}
	c.probing = true
	return true
}

// outcome is what the end of a call shows about the health of the peer.
type outcome int

const (
	answered     outcome = iota // the peer responded, possibly with an error
	unanswered                  // the connection failed or was refused, or the call timed out
	inconclusive                // the caller gave up, or a stale data connection failed
)

func (c *circuit) done(o outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probing = false
	switch o {
	case answered:
		c.failures, c.until = 0, time.Time{}
	case unanswered:
		c.failures++
		if c.failures >= circuitFailures {
			pause := throttle.Backoff{First: circuitMin, Max: circuitMax}.After(c.failures - circuitFailures + 1)
			c.until = c.now().Add(pause)
		}
	}
}

// isOpen reports whether the circuit is open, so that calls fail immediately.
func (c *circuit) isOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.until.IsZero() && c.now().Before(c.until)
}
