package volume

import (
	"time"

	"minikv/volume/store"
)

const (
	// sweepIdleAfter is the time without reads and writes after which a volume is idle.
	sweepIdleAfter = time.Minute
	// sweepPagesMax limits the pages of one round. It is the number of rounds in a default epoch.
	sweepPagesMax = 120
)

// sweepSchedule gives each round of garbage collection one page of committed blobs. The pages of
// the index and their rows in the metadata are often not cached, so an idle volume postpones them
// until a new epoch has woken the disks.
type sweepSchedule struct {
	operations int64 // reads and writes at usedAt
	usedAt     time.Time
	horizon    uint64
	owed       int
}

// pagesDue returns the number of pages for a round.
func (s *sweepSchedule) pagesDue(load store.Load, horizon uint64, now time.Time) int {
	if operations := load.Reads.Count + load.Writes.Count; operations != s.operations {
		s.operations, s.usedAt = operations, now
	}
	s.owed = min(s.owed+1, sweepPagesMax)
	if horizon != s.horizon {
		due := s.owed
		s.horizon, s.owed = horizon, 0
		return due
	}
	if now.Sub(s.usedAt) >= sweepIdleAfter {
		return 0
	}
	s.owed--
	return 1
}
