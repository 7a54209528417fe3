package consensus

import (
	"sync/atomic"
	"time"
)

// shortest holds the shortest of some durations in nanoseconds, or 0 if there was none.
type shortest struct{ atomic.Int64 }

// add records a duration. Raft appends from one goroutine, and a race with TakeSyncTime loses at
// most this sample.
func (s *shortest) add(d time.Duration) {
	if was := s.Load(); was == 0 || int64(d) < was {
		s.Store(max(1, int64(d)))
	}
}

// TakeSyncTime returns the shortest time that an append to the log has taken, including its sync,
// since the previous call. It returns 0 if there was no append.
func (n *Node) TakeSyncTime() time.Duration { return time.Duration(n.log.syncTime.Swap(0)) }
