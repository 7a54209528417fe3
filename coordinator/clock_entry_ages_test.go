package coordinator

import (
	"testing"
	"time"

	"minikv/coordinator/upkeep"
)

// TestEntryAgesTrackDelayWithFewSamples checks that an entry counts as old soon after the delay has
// passed, and never before, and that only a few samples are kept.
func TestEntryAgesTrackDelayWithFewSamples(t *testing.T) {
	const delay = 15 * time.Minute
	a := &entryAges{delay: delay}
	applied := map[uint64]time.Duration{}
	index := uint64(0)
	for now := time.Duration(0); now < 10*delay; now += 10 * time.Second {
		index++
		applied[index] = now
		a.record(index, now)
		old := a.newestOldEnough(now)
		if old > 0 && now-applied[old] < delay {
			t.Fatalf("at %v the entry of %v is old", now, applied[old])
		}
		if now > 2*delay && now-applied[old] > delay+2*a.sampleInterval() {
			t.Fatalf("at %v only the entry of %v is old", now, applied[old])
		}
		if len(a.samples) > 2*samplesPerDelay {
			t.Fatalf("%d are remembered", len(a.samples))
		}
	}
}

// TestCollectPauseIsShortWithBacklog checks that collection steps follow each other quickly while
// the deletion queue has a backlog, but not while its rows only wait for a volume.
func TestCollectPauseIsShortWithBacklog(t *testing.T) {
	for _, x := range []struct {
		delay  time.Duration
		did    upkeep.Collected
		midway bool
		pause  time.Duration
	}{
		{15 * time.Minute, upkeep.Collected{}, false, time.Minute},
		{15 * time.Minute, upkeep.Collected{Runs: 16384}, true, time.Second},
		{15 * time.Minute, upkeep.Collected{Parts: 64000}, true, time.Second},
		{15 * time.Minute, upkeep.Collected{Runs: 16000}, false, time.Minute},
		{15 * time.Minute, upkeep.Collected{Runs: 1000, Waited: 15384}, true, time.Minute},
		{15 * time.Minute, upkeep.Collected{}, true, time.Minute},
		{0, upkeep.Collected{Runs: 16384}, true, 100 * time.Millisecond},
	} {
		if got := collectPause(x.delay, x.did, x.midway); got != x.pause {
			t.Errorf("%+v: %v", x, got)
		}
	}
}
