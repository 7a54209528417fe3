package races

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"minikv/e2e/harness"
	hist "minikv/e2e/history"
	"minikv/internal/testutil/testenv"
	"minikv/internal/vfs"
)

const (
	// historiesPerRun divides -sim.histories to give the number of runs of the tests that roll back or
	// damage a directory.
	historiesPerRun = 5
	simElections    = 3               // the most restarts in one call of forceElections
	simNoted        = 3 * time.Second // long enough for coordinators to save which entries are committed
)

// TestSimulatedFolderPutBack rolls one coordinator's directory back to an older copy while a second
// coordinator is down. These two may then continue without the third. Each acknowledged write must
// survive, unless it was acknowledged after the copy and a coordinator reports that writes were
// lost. The two diverged logs must never be mixed.
func TestSimulatedFolderPutBack(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(t)
	var lossReported, whole int
	for n := range uint64(*simHistories / historiesPerRun) {
		t.Run(fmt.Sprintf("seed-%d", seed+n), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if simPutBack(t, seed+n) {
					lossReported++
				} else {
					whole++
				}
			})
		})
	}
	t.Logf("%d times writes were lost and a coordinator said so, %d times nothing was lost", lossReported, whole)
}

func simPutBack(t *testing.T, seed uint64) (lossReported bool) {
	s := openSim(t, seed)
	defer s.close()
	g := s.openGate("g1")
	order := s.shuffled()
	back, away, full := order[0], order[1], order[2]
	w := &simWriter{s: s, st: simStore{g}}

	w.write("before", 1+s.random(4))
	copied := back.copy()
	w.write("copied", s.random(3))
	away.crash()
	s.forceElections(back, full)
	w.write("lost", 1+s.random(12))
	harness.Pause(t.Context(), simNoted)

	// The logs may diverge after the rollback, so start a new agreement check.
	s.agreement = newAgreementChecker(t)
	back.crash()
	full.crash()
	back.putBack(copied)
	back.restart()
	away.restart()
	if s.random(4) > 0 {
		s.forceElections(back, away)
		w.write("after", 1+s.random(12))
	}
	full.restart()
	w.write("end", 1)
	harness.Pause(t.Context(), simCatchUp)
	w.write("end", 1)

	for _, c := range order {
		lossReported = lossReported || c.current().Status().KeptFrom > 0
	}
	for _, key := range w.acked {
		if there := w.exists(key); !there && (!lossReported || key[0] != 'l' && key[0] != 'c') {
			t.Errorf("%s was acknowledged and is gone; a coordinator says so: %v", key, lossReported)
		}
	}
	for _, c := range order {
		if c.current().Status().KeptFrom == 0 {
			s.hash(c)
		}
	}
	return lossReported
}

// simWriter writes objects and records the keys that were acknowledged.
type simWriter struct {
	s     *sim
	st    simStore
	acked []string
}

// write puts new keys until n writes have been acknowledged.
func (w *simWriter) write(name string, n int) {
	w.s.t.Helper()
	for try, done := 0, 0; done < n; try++ {
		if try > n+simAttempts {
			w.s.t.Errorf("%s: no write was acknowledged for long", name)
			return
		}
		key := fmt.Sprintf("%s-%d-%d", name, len(w.acked), try)
		ctx, cancel := context.WithTimeout(w.s.t.Context(), simClientTimeout)
		err := w.st.Put(ctx, key, []byte(key), hist.Condition{})
		cancel()
		if err == nil {
			w.acked = append(w.acked, key)
			done++
		}
	}
}

func (w *simWriter) exists(key string) bool {
	var err error
	for range simAttempts {
		ctx, cancel := context.WithTimeout(w.s.t.Context(), simClientTimeout)
		_, err = w.st.Head(ctx, key)
		cancel()
		if err == nil || errors.Is(err, hist.ErrAbsent) {
			return err == nil
		}
	}
	w.s.t.Errorf("%s can't be looked up: %v", key, err)
	return true
}

func (s *sim) shuffled() (all []*simCoord) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range s.rng.Perm(simNodes) {
		all = append(all, s.coords[simName("c", i)])
	}
	return all
}

// forceElections crashes and restarts some of the given coordinators a few times, which starts new
// Raft terms.
func (s *sim) forceElections(among ...*simCoord) {
	for range s.random(simElections + 1) {
		c := among[s.random(len(among))]
		c.crash()
		harness.Pause(context.Background(), time.Duration(s.random(int(simFaultMax))))
		c.restart()
		harness.Pause(context.Background(), time.Duration(s.random(int(simFaultMax))))
	}
}

// copy returns a crash clone of the disk of a running coordinator.
func (c *simCoord) copy() *vfs.Mem {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fs.CrashClone(c.s.survival())
}

func (c *simCoord) putBack(disk *vfs.Mem) {
	c.mu.Lock()
	c.fs = disk
	c.mu.Unlock()
}
