package volume

import (
	"testing"
	"time"

	"minikv/volume/store"
)

func TestIdleVolumePostponesItsSweepToTheNextEpoch(t *testing.T) {
	now := time.Now()
	s := sweepSchedule{usedAt: now}
	for i, round := range []struct {
		writes  int64
		horizon uint64
		pages   int
	}{{1, 7, 1}, {1, 7, 1}, {1, 7, 0}, {1, 7, 0}, {1, 8, 3}, {1, 8, 0}, {2, 8, 1}} {
		now = now.Add(sweepIdleAfter / 2)
		load := store.Load{Writes: store.Operations{Count: round.writes}}
		if got := s.pagesDue(load, round.horizon, now); got != round.pages {
			t.Errorf("round %d has %d pages, want %d", i, got, round.pages)
		}
	}
}
