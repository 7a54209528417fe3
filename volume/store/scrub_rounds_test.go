package store

import (
	"testing"
	"testing/synctest"
	"time"

	"minikv/internal/vfs"
)

const scrubMonth = 30 * 24 * time.Hour

// openScrubbing returns a store with 6 MB of blobs whose first round, still empty, has just ended.
func openScrubbing(t *testing.T, mem *vfs.Mem, rate int64) *Store {
	o := tinyOptions(mem)
	o.ScrubRate = rate
	st, err := Open("/v", o)
	must(t, err)
	synctest.Wait()
	for n := range 100 {
		put(t, st, n, 60000)
	}
	return st
}

func TestScrubRestsForItsIntervalAcrossRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openScrubbing(t, vfs.NewMem(), 0)
		defer func() { must(t, st.Close()) }()
		for round := uint64(1); round <= 3; round++ {
			time.Sleep(scrubMonth / 2)
			st = reopen(t, st)
			time.Sleep(scrubMonth/2 - time.Minute)
			if s := st.ScrubStats(); s.Rounds != round || s.Bytes != 0 || s.Running {
				t.Fatalf("before the end of interval %d: %+v", round, s)
			}
			time.Sleep(time.Minute + time.Second)
			if s := st.ScrubStats(); s.Rounds != round+1 || s.Bytes < 6e6 || s.Running {
				t.Fatalf("after the end of interval %d: %+v", round, s)
			}
		}
	})
}

func TestInterruptedScrubContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openScrubbing(t, vfs.NewMem(), 100_000)
		defer func() { must(t, st.Close()) }()
		time.Sleep(scrubMonth + 40*time.Second)
		st = reopen(t, st)
		time.Sleep(time.Hour)
		if s := st.ScrubStats(); s.Rounds != 2 || s.Bytes < s.Total/4 || s.Bytes > s.Total*2/3 {
			t.Fatalf("%+v", s)
		}
	})
}

func TestScrubEndsWhileClientsWriteFaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openScrubbing(t, vfs.NewMem(), 100_000)
		defer func() { must(t, st.Close()) }()
		time.Sleep(scrubMonth)
		for n := range 200 {
			put(t, st, 100+n, 60000)
			time.Sleep(time.Second / 2)
		}
		if s := st.ScrubStats(); s.Rounds != 2 {
			t.Fatalf("%+v", s)
		}
	})
}

func TestUnrepairedDamageIsFoundAgainAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := vfs.NewMem()
		st := openScrubbing(t, mem, 0)
		defer func() { must(t, st.Close()) }()
		put(t, st, 100, 4000)
		flip(t, st, mem, 100)
		time.Sleep(scrubMonth + time.Minute)
		st = reopen(t, st)
		time.Sleep(time.Minute)
		if bad := st.Repairs(); len(bad) != 1 {
			t.Fatalf("%+v", bad)
		}
	})
}

func TestScrubOf20TBFitsItsInterval(t *testing.T) {
	const size = 20e12
	o := Options{}.withDefaults()
	if took := timeToRead(size, o.scrubRate(size, false)); took > 48*time.Hour {
		t.Errorf("an idle disk takes %v", took)
	}
	if took := timeToRead(size, o.scrubRate(size, true)); took.Round(time.Hour) != scrubMonth/2 {
		t.Errorf("a busy disk takes %v", took)
	}
}

func TestScrubYieldsToClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := openScrubbing(t, vfs.NewMem(), 0)
		defer func() { must(t, st.Close()) }()
		rate := st.adaptiveScrubRate()
		st.meter.begin(&st.meter.Reads)
		time.Sleep(time.Second)
		st.meter.end(&st.meter.Reads, 1)
		busy := rate()
		time.Sleep(time.Second)
		if idle := rate(); busy != scrubBusyRate || idle != scrubIdleRate {
			t.Fatalf("%d bytes per second when busy, %d when idle", busy, idle)
		}
	})
}

func TestScrubLeavesARemovedSegment(t *testing.T) {
	o := tinyOptions(vfs.NewMem())
	o.LargeSegment, o.CompactDead = 8*mib, -1
	st, err := Open("/v", o)
	must(t, err)
	const blobs = 200
	for n := range blobs {
		put(t, st, n, 60000)
	}
	e, _, err := st.lookup(testID(blobs / 2))
	must(t, err)
	var found scrubber
	must(t, st.scrubSegment(ctx, e.Segment, func() int64 { return -1 }, &found, func() {
		for n := range blobs {
			must(t, st.Delete(ctx, testID(n)))
		}
		must(t, st.Tidy(ctx))
	}))
	if read := found.bytes.Load(); read < compactStep || read > 2*compactStep {
		t.Fatalf("the scrub read %d bytes of a segment that was removed after the first step", read)
	}
	must(t, st.Close())
}
