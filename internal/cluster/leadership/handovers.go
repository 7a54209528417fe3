// Package leadership decides when a Raft leader should hand over to another voter, and records the
// handovers. Begin reading at [Choose], which compares the voters, and at [Watch], which keeps
// leadership from flapping.
package leadership

import (
	"sync"
	"time"
)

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

// Handover is an attempt to transfer leadership. The zero value stands for none.
type Handover struct {
	Term   uint64 // the term that it was to end
	Reason Reason
	At     time.Time
}

// IsRecent reports whether h may still delay another handover.
func (h Handover) IsRecent(now time.Time) bool { return now.Sub(h.At) < pause }

// Handovers records the handovers that one coordinator has begun since its start. It is safe for
// concurrent use.
type Handovers struct {
	mu     sync.Mutex
	counts map[Reason]uint64
	latest Handover
}

// Add records a handover that begins now.
func (h *Handovers) Add(reason Reason, term uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.counts == nil {
		h.counts = map[Reason]uint64{}
	}
	h.counts[reason]++
	h.latest = Handover{term, reason, time.Now()}
}

// Latest returns the latest handover.
func (h *Handovers) Latest() Handover {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.latest
}

// Count returns the number of handovers for a reason.
func (h *Handovers) Count(reason Reason) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.counts[reason]
}
