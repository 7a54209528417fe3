package races

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	hist "minikv/e2e/history"
	"minikv/internal/testutil/testenv"
	"minikv/proto/metapb"
)

var simHistories = flag.Int("sim.histories", 10, "how many histories of a cluster in one process are recorded and checked")

const (
	simPerCluster = 10 // histories per cluster
	simClients    = 6
	simKeys       = 4
	simOps        = 10 // operations per client and history
	simAttempts   = 20

	simClientTimeout = 2 * time.Second // the timeout of one operation
	simUnknownMax    = 8               // the limit on writes without a response, per history
	simCatchUp       = time.Minute     // the time that coordinators get to catch up after the faults
)

// TestSimulated checks that many short histories are linearizable while messages are delayed or
// lost, and while coordinators and volumes lose power and restart (I1 to I5, I7, I13). Time is
// simulated, so elections take no real time.
func TestSimulated(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(t)
	for n := 0; n < *simHistories; n += simPerCluster {
		t.Run(fmt.Sprintf("seed-%d", seed+uint64(n)), func(t *testing.T) {
			var recorded []*hist.History
			synctest.Test(t, func(t *testing.T) { recorded = simCluster(t, seed+uint64(n), min(simPerCluster, *simHistories-n)) })
			// Check outside the synctest bubble, because the time limit of a check needs real time.
			for i, h := range recorded {
				require.NoError(t, hist.Check(h, 0), "history %d", i)
			}
		})
	}
}

func simCluster(t *testing.T, seed uint64, histories int) (recorded []*hist.History) {
	s := openSim(t, seed, func(s *sim) {
		s.versions = s.rng.IntN(2) == 0
		s.encrypt = s.rng.IntN(2) == 1 // server-side encryption of all objects, or of none
	})
	defer s.close()
	gates := s.openGates()
	began, acknowledged, faults := time.Now(), 0, 0
	for i := range histories {
		h, f := simHistory(t, s, gates, seed+uint64(i))
		recorded = append(recorded, h)
		acknowledged, faults = acknowledged+h.Acknowledged(), faults+f
	}
	s.awaitUnstaged(gates[0])
	// The bound is low and applies to the sum, because one history may lack a leader for most of its
	// time if each fault hits the new leader.
	require.Greater(t, acknowledged, histories*simClients, "too little happened")
	t.Logf("%d histories, versions %t: %d operations acknowledged, %d faults, %d snapshots travelled, %v simulated", histories, s.versions,
		acknowledged, faults, s.agreement.snapshotsReceived(), time.Since(began).Round(time.Second))
	return recorded
}

func simHistory(t *testing.T, s *sim, gates []*simGate, seed uint64) (h *hist.History, faults int) {
	w := hist.Workload{
		Seed: seed, Prefix: fmt.Sprintf("%x/", seed), SizeMax: 150_000, Ops: simOps, Pause: 200 * time.Millisecond, Timeout: simClientTimeout,
		UnknownMax: simUnknownMax,
	}
	if seed%2 == 1 {
		w.Weights = hist.PerKey
	}
	var keys []string
	for i := range simKeys {
		keys = append(keys, fmt.Sprintf("%sk%d", w.Prefix, i))
	}
	r := hist.NewRecorder(keys, nil)
	var stores []hist.Store
	for i := range simClients {
		stores = append(stores, simStore{gates[i%len(gates)]})
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.Run(ctx, r, stores)
		cancel()
	}()
	faults = s.faults(ctx)
	<-done
	s.heal()
	for i, key := range keys {
		s.awaitReadable(stores[i%len(stores)], key)
	}
	w.Settle(t.Context(), r, stores[0])
	s.awaitAgreement()
	return r.History(), faults
}

// awaitUnstaged waits until no object is staged, regardless of which gateway ran the mover during
// the faults.
func (s *sim) awaitUnstaged(g *simGate) {
	for deadline := time.Now().Add(simCatchUp); ; harness.Pause(s.t.Context(), simWorkers) {
		a, err := g.meta.Read(s.t.Context(), &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{}}})
		if err == nil && a.GetWorkers().StagedObjects == 0 {
			require.Equal(s.t, s.staging.On, len(a.GetWorkers().Workers) > 0, "whether the mover has run")
			return
		}
		require.True(s.t, time.Now().Before(deadline), "objects stay staged: %v %v", a, err)
	}
}

// awaitReadable waits until a key can be read. The data that the metadata references must exist,
// whichever nodes have crashed (I1, I7).
func (s *sim) awaitReadable(st hist.Store, key string) {
	var err error
	for range simAttempts {
		ctx, cancel := context.WithTimeout(s.t.Context(), simClientTimeout)
		_, err = st.Get(ctx, key)
		cancel()
		if err == nil || errors.Is(err, hist.ErrAbsent) {
			return
		}
		harness.Pause(s.t.Context(), simClientTimeout)
	}
	s.t.Errorf("%s can't be read: %v", key, err)
}
