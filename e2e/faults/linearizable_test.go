//go:build e2e

package faults

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	hist "minikv/e2e/history"
	"minikv/e2e/history/s3store"
	"minikv/internal/testutil/testenv"
)

var (
	linearizableHistories = flag.Int("linearizable.histories", 3, "how many histories are recorded and checked")
	linearizableDuration  = flag.Duration("linearizable.duration", 3*time.Second, "how long each history is")
	linearizableSeed      = flag.Uint64("linearizable.seed", 0, "seed of the first history; 0: that of MINIKV_TEST_SEED")
)

const (
	linearizableClients = 6
	linearizableKeys    = 5
	// unknownMax limits the writes without a response in one history. Histories of real processes
	// seldom reach it, and it is low enough for the check to finish in time.
	unknownMax = 16
	// linearizableAcknowledgedMin is the number of acknowledged operations that a history must exceed
	// to be meaningful.
	linearizableAcknowledgedMin = 100
	// linearizablePause keeps a history short enough to be checked in time.
	linearizablePause = 4 * time.Millisecond
)

// TestLinearizable checks that a history of concurrent reads, writes, conditional writes, deletes,
// copies, listings and batches is linearizable while the server is killed with SIGKILL and
// restarted (I2 to I5).
func TestLinearizable(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	seed := *linearizableSeed
	if seed == 0 {
		seed = testenv.Seed(t)
	}
	for i := range *linearizableHistories {
		weights := hist.Weights{}
		if i%2 == 1 {
			weights = hist.PerKey
		}
		t.Run(fmt.Sprint(i), func(t *testing.T) { oneHistory(t, n, seed+uint64(i), weights) })
	}
}

// oneHistory records and checks one history. It uses its own key prefix, so that none of its keys
// exists at the start.
func oneHistory(t *testing.T, n *harness.Node, seed uint64, weights hist.Weights) {
	w := hist.Workload{
		Seed: seed, Weights: weights, Prefix: fmt.Sprintf("linearizable/%x/", seed), SizeMax: 300_000, Pause: linearizablePause,
		UnknownMax: unknownMax,
	}
	var keys []string
	for i := range linearizableKeys {
		keys = append(keys, fmt.Sprintf("%sk%d", w.Prefix, i))
	}
	r := hist.NewRecorder(keys, nil)
	var stores []hist.Store
	for range linearizableClients {
		stores = append(stores, storeAt(t, n, false))
	}
	ctx, cancel := runUntilEnough(t.Context(), *linearizableDuration, func() bool { return r.History().Acknowledged() > linearizableAcknowledgedMin })
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.Run(ctx, r, stores)
	}()
	checkLeases := startLeases(ctx, t, seed, []*harness.Node{n}, true)
	kills := killRepeatedly(ctx, n, rand.New(rand.NewPCG(seed, 1)))
	<-done
	checkLeases()
	w.Settle(t.Context(), r, stores[0])
	h := r.History()
	require.Greater(t, h.Acknowledged(), linearizableAcknowledgedMin, "too little happened: %v", h.Stats())
	start := time.Now()
	err := hist.Check(h, 4*time.Minute) // a generous limit, for busy machines
	require.NoError(t, err, "seed %d", seed)
	t.Logf("seed %d: %d operations, %d acknowledged, %d kills, checked in %v; done, absent, precondition, refused after unknown: %v",
		seed, len(h.Entries), h.Acknowledged(), kills, time.Since(start).Round(time.Millisecond), h.Stats())
}

// killRepeatedly kills and restarts the server at random intervals until ctx is done. The server is
// running when it returns.
func killRepeatedly(ctx context.Context, n *harness.Node, random *rand.Rand) (kills int) {
	for {
		timer := time.NewTimer(*linearizableDuration/8 + durationBelow(random, *linearizableDuration/4))
		select {
		case <-timer.C:
			n.Restart()
			kills++
		case <-ctx.Done():
			timer.Stop()
			return kills
		}
	}
}

// extensionMax is how far runUntilEnough may extend the requested duration.
const extensionMax = time.Minute

// runUntilEnough returns a context that is canceled after d, or later if enough still returns false
// by then. The extension is needed because faults can take up nearly all of a short run on a busy
// machine.
func runUntilEnough(parent context.Context, d time.Duration, enough func() bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(parent, d+extensionMax)
	go func() {
		defer cancel()
		for harness.Pause(ctx, d); ctx.Err() == nil && !enough(); {
			harness.Pause(ctx, 100*time.Millisecond)
		}
	}()
	return ctx, cancel
}

// restBucket is the bucket that the REST API serves.
const restBucket = "minikv"

// storeAt returns a history.Store for a gateway. clocks says whether the gateway's clock may be
// wrong.
func storeAt(t *testing.T, n *harness.Node, clocks bool) *s3store.Store {
	return &s3store.Store{
		S3: n.AWS(), HTTP: n.HTTPClient(), REST: n.REST, Bucket: restBucket,
		AccessKey: harness.RootUser, SecretKey: harness.RootPassword, Clocks: clocks, Surprise: t.Errorf,
	}
}
