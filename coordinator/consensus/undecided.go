package consensus

import (
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"minikv/internal/throttle"
)

const (
	// groupsInFlight is the maximum number of undecided groups that an entry implies unless it states
	// a higher one. logStore.lastCertainCommit relies on it, also for the entries of older releases,
	// so it must never change.
	groupsInFlight = 2
	// undecidedBytesMax is the size of the undecided entries from which no more than groupsInFlight
	// are proposed. It bounds their memory, and the time that they need on a thin link.
	undecidedBytesMax = 1 << 20
)

// undecided counts the entries that a proposer has passed to Raft and that have no outcome yet, and
// decides when the next may follow.
type undecided struct {
	*backlog

	latency  throttle.Latency // from proposing an entry to its result
	proposed time.Time        // when the latest entry was proposed; used only by proposer.run
}

// awaitTurn waits until another entry may be proposed, and returns false if stop is closed first.
// The only member of a Raft group has one undecided entry. Other leaders have groupsInFlight, and
// more if no recent entry was quick.
func (u *undecided) awaitTurn(alone bool, stop <-chan struct{}) bool {
	for {
		n := int(u.count.Load())
		if n == 0 || (n < groupsInFlight && !alone) {
			return true
		}
		var due <-chan time.Time
		if gap, ok := u.latency.Overlap(n); ok && !alone && u.mayExceed() {
			due = time.After(gap - time.Since(u.proposed))
		}
		select {
		case <-due:
			return true
		case <-u.fell:
		case <-stop:
			return false
		}
	}
}

// mayExceed reports whether more than groupsInFlight entries may be undecided.
func (u *undecided) mayExceed() bool {
	return u.bytes.Load() < undecidedBytesMax
}

// awaitNone waits until every entry has an outcome, for at most limit.
func (u *undecided) awaitNone(limit time.Duration) {
	late := time.After(limit)
	for u.count.Load() > 0 {
		select {
		case <-u.fell:
		case <-late:
			return
		}
	}
}

// undecidedAt returns how many groups at most were undecided once the encoded metapb.Entry was
// proposed, including that entry. It skips the commands without decoding them.
func undecidedAt(entry []byte) uint64 {
	for len(entry) > 0 {
		number, kind, size := protowire.ConsumeField(entry)
		if size < 0 {
			break
		}
		if number == fieldEntryUndecided && kind == protowire.VarintType {
			stated, _ := protowire.ConsumeVarint(entry[protowire.SizeTag(number):])
			return max(stated, groupsInFlight)
		}
		entry = entry[size:]
	}
	return groupsInFlight
}
