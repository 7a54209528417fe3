//go:build e2e

package faults

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

var (
	failoverKills = flag.Int("failover.kills", 1, "how often the leader is killed")
	failoverCuts  = flag.Int("failover.cuts", -1, "how often it is frozen, and cut off; -1: a quarter as often")
)

const (
	failoverMax  = 5 * time.Second // the limit that I13 promises
	failoverSlow = 3 * time.Second // a slower failover prints the nodes' logs
	// failoverRetries is how many measurements of each kind may be repeated because the test machine
	// stalled.
	failoverRetries = 8
	// With at least failoverMany measurements, their median must be within failoverMax even if the
	// test machine stalled.
	failoverMany = 4
	// Once the retries are used up, a stalled measurement may exceed failoverMax by the stall plus
	// failoverGrace, which allows for one more election.
	failoverGrace = 5 * time.Second
)

// TestFailover checks that writes and reads succeed again within 5 s after each loss of the leader
// (I13), and logs the distribution of those times. A slower measurement is repeated if the test
// machine stalled during it.
func TestFailover(t *testing.T) {
	t.Parallel() // the test mostly waits
	cuts := *failoverCuts
	if cuts < 0 {
		cuts = *failoverKills / 4
	}
	r := newFaultRun(t, harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 1})
	for _, way := range []struct {
		name       string
		lose, back func(*harness.Node)
		times      int
	}{
		{"kill", (*harness.Node).Kill, (*harness.Node).Run, *failoverKills},
		{"freeze", (*harness.Node).Freeze, (*harness.Node).Thaw, cuts},
		{"isolate", func(n *harness.Node) { r.f.Isolate(n.Name) }, func(*harness.Node) { r.f.Net.Heal() }, cuts},
	} {
		var resumed, longest, excused []time.Duration
		for retries := failoverRetries; len(resumed) < way.times; {
			marks := r.logLengths()
			first, last, stalled := r.failover(way.lose, way.back)
			if first > failoverMax && stalled > 0 {
				t.Logf("%s: resumed after %v; the machine stood still for %v", way.name, first, stalled)
				if retries--; retries >= 0 {
					continue
				}
				require.LessOrEqual(t, first, failoverMax+failoverGrace+stalled)
				excused = append(excused, first)
			}
			if first > failoverSlow {
				t.Logf("%s: resumed after %v, the longest took %v", way.name, first, last)
				r.printLogs(marks)
			}
			resumed, longest = append(resumed, first), append(longest, last)
		}
		if way.times == 0 {
			continue
		}
		t.Logf("%s: service resumed after: %s", way.name, distribution(resumed))
		t.Logf("%s: the longest request took: %s", way.name, distribution(longest))
		for _, took := range resumed { // distribution has sorted the slice
			require.True(t, took <= failoverMax || slices.Contains(excused, took), "%s: %v", way.name, resumed)
		}
		if len(resumed) >= failoverMany {
			require.LessOrEqual(t, resumed[len(resumed)/2], failoverMax, "%s: %v", way.name, resumed)
		}
	}
	require.NoError(t, r.check(nil))
}

const (
	failoverProbe  = 50 * time.Millisecond // the interval between two probe requests
	failoverProbes = 400                   // the most probes per failover, which take 20 s
)

// failover takes the leader down with lose, measures the outage, and brings the node back with
// back. It starts a probe, which is a write and a read of the same key, at each interval without
// waiting for earlier probes. resumed is the time until the first probe succeeded, longest is the
// duration of the slowest successful probe, and stalled is how long the test machine stalled during
// the measurement.
func (r *faultRun) failover(lose, back func(*harness.Node)) (resumed, longest, stalled time.Duration) {
	leader, gateway := r.f.Leader(), r.f.Gateways()[0]
	// Check that the cluster works, and make sure that the gateway knows the leader.
	require.NoError(r.t, r.store(r.t.Context(), r.newKey(), content{1, 1000}))
	client := r.clients[gateway]
	type answer struct{ began, took time.Duration }
	answers := make(chan answer, failoverProbes)
	ctx, enough := context.WithCancel(r.t.Context())
	lose(leader)
	start := time.Now()
	var probes sync.WaitGroup
	for range failoverProbes {
		probes.Go(func() {
			began := time.Since(start)
			key, v := r.newKey(), content{1, 1000}
			r.mayContain(key, v)
			err := r.put(r.t.Context(), client, key, v)
			if err == nil {
				r.setContent(key, v)
				err = r.read(r.t.Context(), gateway, key)
			}
			if err == nil {
				answers <- answer{began, time.Since(start) - began}
				enough()
			}
		})
		harness.Pause(ctx, failoverProbe)
		if ctx.Err() != nil {
			break
		}
	}
	probes.Wait()
	stalled = r.stalls.Since(start)
	close(answers)
	enough()
	resumed = time.Hour
	for a := range answers {
		resumed, longest = min(resumed, a.began+a.took), max(longest, a.took)
	}
	back(leader)
	harness.Eventually(r.t, 2*time.Minute, "it follows", func() error {
		st, err := gateway.Status()
		if err != nil {
			return err
		}
		if s := st.Coordinators[leader.Name].State; s != "Follower" && s != "Leader" {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
	return resumed, longest, stalled
}

// distribution sorts the durations, and formats their minimum, median, 90th percentile and maximum.
func distribution(all []time.Duration) string {
	slices.Sort(all)
	at := func(share float64) time.Duration {
		return all[int(share*float64(len(all)-1))].Round(time.Millisecond)
	}
	return fmt.Sprintf("%d times: min %v, median %v, 90 %% %v, max %v", len(all), at(0), at(0.5), at(0.9), at(1))
}

// logLengths returns the current length of each node's log.
func (r *faultRun) logLengths() map[string]int {
	lengths := map[string]int{}
	for name, n := range r.f.Nodes {
		lengths[name] = len(n.Log())
	}
	return lengths
}

// printLogs prints what the coordinators and gateways have logged after the offsets in since,
// except for the lines about requests.
func (r *faultRun) printLogs(since map[string]int) {
	for _, n := range append(r.f.Coordinators(), r.f.Gateways()...) {
		for line := range strings.Lines(n.Log()[since[n.Name]:]) {
			if !strings.Contains(line, "\trequest\t") {
				r.t.Logf("%s: %s", n.Name, strings.TrimSpace(line))
			}
		}
	}
}
