package replication

import (
	"errors"
	"sync"
	"time"

	"minikv/internal/throttle"
)

// costlyBytes is how much an upload must have sent before a refusal for its retries to be rationed.
const costlyBytes = 4 << 20

// costlyError wraps the refusal of an upload that has sent at least costlyBytes.
type costlyError struct {
	error
	took time.Duration
}

func (e costlyError) Unwrap() error { return e.error }

// The pause after a costlyError follows costlyBackoff, but is at least costlyShare times as long as
// the upload, so that a key that is always refused uses only a small share of the link.
var costlyBackoff = throttle.Backoff{First: 15 * time.Second, Max: 30 * time.Minute}

const costlyShare = 10

// costlyKeys holds the pauses of the parked keys whose last attempt ended with a costlyError.
type costlyKeys struct {
	mu     sync.Mutex
	pauses map[string]costlyPause
}

type costlyPause struct {
	backoff time.Duration
	until   time.Time
}

// note records the result of an attempt to send a key.
func (c *costlyKeys) note(key string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	refusal, isCostly := errors.AsType[costlyError](err)
	if !isCostly {
		if err == nil {
			delete(c.pauses, key)
		}
		return
	}
	if c.pauses == nil {
		c.pauses = map[string]costlyPause{}
	}
	backoff := costlyBackoff.Next(c.pauses[key].backoff)
	c.pauses[key] = costlyPause{backoff, time.Now().Add(max(backoff, costlyShare*refusal.took))}
}

func (c *costlyKeys) waits(key string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.pauses[key].until)
}

// reset ends all pauses, because something has changed that may have removed their cause.
func (c *costlyKeys) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pauses = nil
}
