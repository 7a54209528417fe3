package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"minikv/e2e/harness"
	hist "minikv/e2e/history"
	"minikv/internal/vfs"
)

const (
	historiesPerRun = 5               // histories without for one with a folder that is put back
	simElections    = 3               // at most, before and after that
	simNoted        = 3 * time.Second // in which coordinators note what was decided
)

// TestSimulatedFolderPutBack: while one coordinator is away, another one's folder is put back from
// a copy, and these two may go on without the third. An acknowledged write is there, or it was
// acknowledged since the copy and a coordinator says that such are lost. States are never mixed.
//
//ci:part simulated
func TestSimulatedFolderPutBack(t *testing.T) {
	t.Parallel()
	seed := *simSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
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

	// Nobody applies anything of the one history where others apply the other.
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

// simWriter remembers what was acknowledged.
type simWriter struct {
	s     *sim
	st    simStore
	acked []string
}

// write goes on until so many writes are acknowledged.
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

// forceElections has some of them crash and come back a few times, which makes new terms.
func (s *sim) forceElections(among ...*simCoord) {
	for range s.random(simElections + 1) {
		c := among[s.random(len(among))]
		c.crash()
		harness.Pause(context.Background(), time.Duration(s.random(int(simFaultMax))))
		c.restart()
		harness.Pause(context.Background(), time.Duration(s.random(int(simFaultMax))))
	}
}

// copy is a snapshot of the disk of a running coordinator.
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
