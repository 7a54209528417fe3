//go:build e2e

package faults

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	hist "minikv/e2e/history"
	"minikv/internal/testutil/testenv"
)

var (
	faultHistories = flag.Int("fault.histories", 3, "how many histories of a cluster under faults are recorded and checked")
	faultClusters  = flag.Int("fault.clusters", 1, "how many clusters record histories at the same time")
	faultDuration  = flag.Duration("fault.duration", 4*time.Second, "how long each history is")
	faultMachines  = flag.Bool("fault.machines", false, "in histories wall clocks jump and disks are slow, too: with the binary of the fault suite")
	faultSeed      = flag.Uint64("fault.seed", 0, "seed of the first history; 0: that of MINIKV_TEST_SEED")
)

// TestClusterLinearizable checks that the history of the clients of three gateways is linearizable
// (I2 to I5, I13, I14). The clients read, write, compare and swap, delete, copy, list and send
// batches, while nodes are killed, frozen, and cut off in one or both directions. With
// -fault.machines, clocks also jump and disks are slow.
func TestClusterLinearizable(t *testing.T) {
	t.Parallel() // the test mostly waits
	seed := *faultSeed
	if seed == 0 {
		seed = testenv.Seed(t)
	}
	clusters := min(*faultClusters, *faultHistories)
	for c := range clusters {
		t.Run(fmt.Sprint("cluster", c), func(t *testing.T) {
			t.Parallel()
			// With --inline.max 128B, most values are staged and moved during the histories. With 0, none
			// are.
			f := harness.StartFleet(t, harness.Plan{Nodes: 3, Args: append(slices.Concat(faultArgs, softDeleteArgs), "--inline.max", []string{"128B", "0"}[c%2]), Faults: *faultMachines})
			for i := c; i < *faultHistories; i += clusters {
				weights := []hist.Weights{{}, hist.PerKey, rareWrites}[i/clusters%3]
				t.Run(fmt.Sprint(i), func(t *testing.T) { clusterHistory(t, f, seed+uint64(i), weights) })
			}
		})
	}
}

// rareWrites is a mix in which followers often have the leader's state, so that they answer the
// batches of gets themselves.
var rareWrites = hist.Weights{Get: 150, List: 50, Put: 4, Move: 1, Batch: 1}

// clusterTimeout is how long a client waits for a response. After that, the outcome of its
// operation is unknown.
const clusterTimeout = 3 * time.Second

// clusterAcknowledgedMin is the number of acknowledged operations that a history must exceed to be
// meaningful.
const clusterAcknowledgedMin = 20

func clusterHistory(t *testing.T, f *harness.Fleet, seed uint64, weights hist.Weights) {
	awaitService(t, f)
	w := hist.Workload{
		Seed: seed, Weights: weights, Prefix: fmt.Sprintf("cluster/%x/", seed), SizeMax: 300_000, Pause: linearizablePause,
		Timeout: clusterTimeout, UnknownMax: unknownMax, ReadBack: weights == rareWrites,
	}
	var keys []string
	for i := range linearizableKeys {
		keys = append(keys, fmt.Sprintf("%sk%d", w.Prefix, i))
	}
	r := hist.NewRecorder(keys, nil)
	var stores []hist.Store
	gateways := f.Gateways()
	for i := range linearizableClients {
		n := gateways[i%len(gateways)]
		stores = append(stores, storeAt(t, n, *faultMachines))
	}
	ctx, cancel := runUntilEnough(t.Context(), *faultDuration, func() bool { return r.History().Acknowledged() > clusterAcknowledgedMin })
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		w.Run(ctx, r, stores)
	}()
	checkLeases := func() {}
	if weights != rareWrites {
		checkLeases = startLeases(ctx, t, seed, gateways, !*faultMachines)
	}
	faults := newNemesis(t, f, seed).run(ctx)
	<-done
	checkLeases()
	awaitService(t, f)
	w.Settle(t.Context(), r, stores[0])
	h := r.History()
	require.Greater(t, h.Acknowledged(), clusterAcknowledgedMin, "too little happened: %v", h.Stats())
	require.NotZero(t, faults)
	began := time.Now()
	require.NoError(t, hist.Check(h, 0), "seed %d", seed)
	t.Logf("seed %d: %d operations, %d acknowledged, %d faults, checked in %v; done, absent, precondition, refused after unknown: %v",
		seed, len(h.Entries), h.Acknowledged(), faults, time.Since(began).Round(time.Millisecond), h.Stats())
}

// awaitService waits until every gateway accepts a write.
func awaitService(t *testing.T, f *harness.Fleet) {
	t.Helper()
	for _, g := range f.Gateways() {
		g.WaitReady()
		harness.Eventually(t, 2*time.Minute, g.Name+" serves", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), clusterTimeout)
			defer cancel()
			return harness.PutKey(ctx, g.AWS(), restBucket, "service", []byte(g.Name))
		})
	}
}

// nemesis injects one random fault after another into a cluster.
type nemesis struct {
	t   *testing.T
	f   *harness.Fleet
	rng *rand.Rand
}

func newNemesis(t *testing.T, f *harness.Fleet, seed uint64) *nemesis {
	return &nemesis{t, f, rand.New(rand.NewPCG(seed, 1))}
}

// Faults last for about the election timeout of 1 s. Freezes last about as long as a new leader
// needs to be elected and to accept a write, so that a thawed leader can wrongly believe that it
// still leads.
const (
	faultLengthMin, faultLengthMax   = 200 * time.Millisecond, 2500 * time.Millisecond
	freezeLengthMin, freezeLengthMax = 1500 * time.Millisecond, 4 * time.Second
	calmLengthMin, calmLengthMax     = 300 * time.Millisecond, 2 * time.Second
)

// run injects faults until ctx is done, and returns their number. By then all faults are undone,
// and the killed processes are running again, but may not be ready yet.
func (n *nemesis) run(ctx context.Context) (faults int) {
	for ctx.Err() == nil {
		harness.Pause(ctx, n.between(calmLengthMin, calmLengthMax))
		if ctx.Err() != nil {
			break
		}
		name, undo := n.fault()
		length := n.between(faultLengthMin, faultLengthMax)
		if strings.HasPrefix(name, "freeze") {
			length = n.between(freezeLengthMin, freezeLengthMax)
		}
		harness.Pause(ctx, length)
		undo()
		n.t.Logf("%s for %v", name, length.Round(time.Millisecond))
		faults++
	}
	return faults
}

func (n *nemesis) between(least, most time.Duration) time.Duration {
	return least + durationBelow(n.rng, most-least)
}

// victim chooses the leader half of the time, and otherwise a random coordinator.
func (n *nemesis) victim() *harness.Node {
	if n.rng.IntN(2) == 0 {
		if l, err := n.f.FindLeader(); err == nil {
			return l
		}
	}
	all := n.f.Coordinators()
	return all[n.rng.IntN(len(all))]
}

// other returns a random coordinator other than x.
func (n *nemesis) other(x *harness.Node) *harness.Node {
	all := n.f.Coordinators()
	for {
		if y := all[n.rng.IntN(len(all))]; y != x {
			return y
		}
	}
}

// fault injects a random fault, and returns its description and a function that undoes it.
func (n *nemesis) fault() (name string, undo func()) {
	x := n.victim()
	y := n.other(x)
	launch := func(all ...*harness.Node) func() {
		return func() {
			for _, x := range all {
				if err := x.Launch(); err != nil {
					n.t.Errorf("start %s: %v", x.Name, err)
				}
			}
		}
	}
	kinds := 10
	if *faultMachines {
		kinds = 14
	}
	switch n.rng.IntN(kinds) {
	case 0, 1:
		x.Kill()
		return "kill " + x.Name, launch(x)
	case 2:
		all := n.f.Coordinators()
		for _, x := range all {
			x.Kill()
		}
		return "kill all", launch(all...)
	case 3, 4:
		x.Freeze()
		return "freeze " + x.Name, x.Thaw
	case 5, 6:
		n.f.Isolate(x.Name)
		return "isolate " + x.Name, n.f.Net.Heal
	case 7:
		n.f.Net.Set(x.Name, y.Name, harness.Fault{Cut: true})
		return "cut " + x.Name + " -> " + y.Name, n.f.Net.Heal
	case 8:
		n.f.Net.Between(x.Name, y.Name, harness.Fault{Cut: true})
		return "cut " + x.Name + " " + y.Name, n.f.Net.Heal
	case 9:
		for _, name := range n.f.Names() {
			if name != x.Name {
				n.f.Net.Set(name, x.Name, harness.Fault{Cut: true})
			}
		}
		return x.Name + " hears no one", n.f.Net.Heal
	}
	return n.machine(x)
}

// machine injects a clock jump or a slow disk, and returns its description and a function that
// undoes it.
func (n *nemesis) machine(x *harness.Node) (name string, undo func()) {
	jumps := []time.Duration{72 * time.Hour, -72 * time.Hour, 20 * time.Minute, -20 * time.Minute, 5 * time.Minute}
	switch jump := jumps[n.rng.IntN(len(jumps))]; n.rng.IntN(4) {
	case 0, 1:
		x.SetClock(jump)
		return fmt.Sprintf("clock of %s by %v", x.Name, jump), func() { x.SetClock(0) }
	case 2:
		all := n.f.Coordinators()
		set := func(d time.Duration) {
			for _, x := range all {
				x.SetClock(d)
			}
		}
		set(jump)
		return fmt.Sprintf("all clocks by %v", jump), func() { set(0) }
	}
	x.SetDisk("/", "sync", 50*time.Millisecond, 500*time.Millisecond)
	return "slow disk of " + x.Name, func() { x.SetDisk("", "", 0, 0) }
}
