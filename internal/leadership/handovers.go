// Package leadership decides when a Raft leader should hand over to another voter, and records the
// handovers.
package leadership

import "sync"

// Reason says why a leader hands over. Its values appear in the log and as metric labels.
type Reason string

// The values of Reason.
const (
	Operator    Reason = "operator"    // minikv raft transfer, or the removal of the leader
	DiskFull    Reason = "disk-full"   // the leader refuses writes
	WrongClock  Reason = "clock"       // the clocks of most nodes differ from the leader's
	Slow        Reason = "slow"        // writes would be much faster with another leader
	Unreachable Reason = "unreachable" // more gateways reach another voter
	Witness     Reason = "witness"     // the leader's node has only the coordinator role
)

// Reasons lists all values of Reason.
var Reasons = []Reason{Operator, DiskFull, WrongClock, Slow, Unreachable, Witness}

// Handovers records the handovers that one coordinator has begun since its start. It is safe for
// concurrent use.
type Handovers struct {
	mu     sync.Mutex
	counts map[Reason]uint64
}

// Add records a handover that begins now.
func (h *Handovers) Add(reason Reason) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.counts == nil {
		h.counts = map[Reason]uint64{}
	}
	h.counts[reason]++
}

// Count returns the number of handovers for a reason.
func (h *Handovers) Count(reason Reason) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.counts[reason]
}
