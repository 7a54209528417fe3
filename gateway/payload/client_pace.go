package payload

import "time"

// A client is slow once it has fallen slowAfter behind fastRate, and until it has caught up. Such a
// client gives up its large buffers while memory is in demand.
const (
	fastRate  = 4 << 20 // bytes per second
	slowAfter = 500 * time.Millisecond
	// lagMax limits how long a client that has paused counts as slow afterward.
	lagMax = 2 * slowAfter
)

// clientPace follows the time that a transfer waits for its client. The zero value is a fast
// client.
type clientPace struct {
	lag  time.Duration
	slow bool
}

// add records that the transfer has waited for its client to send or to receive some bytes.
func (p *clientPace) add(bytes int, waited time.Duration) {
	allowed := time.Duration(bytes) * time.Second / fastRate
	p.lag = min(max(p.lag+waited-allowed, 0), lagMax)
	p.slow = p.lag >= slowAfter || (p.slow && p.lag > 0)
}
