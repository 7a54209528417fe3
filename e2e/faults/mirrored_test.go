//go:build e2e

package faults

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	hist "minikv/e2e/history"
	"minikv/internal/ops"
	"minikv/internal/testutil/testenv"
)

// mirror is a cluster of two sides and a witness.
type mirror struct {
	t         *testing.T
	f         *harness.Fleet
	zones     [3][]*harness.Node // the sides, whose first node is a gateway, and the witness
	roundTrip time.Duration
	seed      uint64

	large     []string // the keys of the large objects, whose position is their seed
	histories []mirrorHistory
}

type mirrorHistory struct {
	hist.Workload
	recorder *hist.Recorder
}

const witness = 2

func startMirror(t *testing.T, perSide int, roundTrip time.Duration) *mirror {
	zoneOf := map[string]int{"n1": 0, "v1": 0, "n2": 1, "v2": 1, "c1": witness}
	m := &mirror{t: t, roundTrip: roundTrip, seed: testenv.Seed(t)}
	m.f = harness.StartFleet(t, harness.Plan{
		Nodes: 2, Coordinators: 1, Volumes: 2 * (perSide - 1),
		Args:   slices.Concat(faultArgs, softDeleteArgs, []string{fmt.Sprint("--replication=", 2*perSide), "--shards=8", "--down-after=3s"}),
		Change: func(name string, o *harness.Options) { o.Args = append(o.Args, fmt.Sprint("--zone=z", zoneOf[name])) },
	})
	for _, name := range m.f.Names() {
		m.zones[zoneOf[name]] = append(m.zones[zoneOf[name]], m.f.Nodes[name])
	}
	for zone := range m.zones {
		m.link(zone, false)
	}
	awaitService(t, m.f)
	return m
}

func (m *mirror) run() {
	for _, cut := range []bool{false, true} {
		m.record(func() {
			back := m.fail(witness, cut)
			m.putLarge(m.zones[0][0])
			back()
			m.awaitHealthy(m.zones[0][0])
		})
		m.failSide(0, cut)
		m.failSide(1, cut)
	}
	m.failSide(0, false)
	m.fail(1, false)
	m.requireAll(m.zones[0][0])
}

// failSide takes one side through a failure, the lowering of the factor, its return and the raise.
func (m *mirror) failSide(side int, cut bool) {
	t, other := m.t, m.zones[1-side][0]
	lower, full := fmt.Sprint(len(m.zones[side])), fmt.Sprint(2*len(m.zones[side]))
	var back func()
	m.record(func() {
		m.putLarge(m.zones[side][0])
		back = m.fail(side, cut)
		stopped := m.awaitProblem(other, ops.ProblemNoWritableShard, "minikv pool set-replication "+lower+" --yes")
		require.Contains(t, stopped.Message, "is lost with them")
		require.Empty(t, stopped.Remedy, "no script may lower the factor")
	})
	m.requireAll(other)
	m.record(func() {
		m.operate(other, "pool", "set-replication", lower, "--yes")
		harness.AwaitPool(t, other, "the lower factor", harness.SteadyAt(uint32(len(m.zones[side]))))
		key := m.putLarge(other)
		m.awaitProblem(other, ops.ProblemVolumeUnreachable, "Start its node")
		if side == 0 && !cut { // A cut link would deliver a late replica once it heals.
			back = m.swapSides(back, key)
		}
		back()
		m.awaitProblem(other, ops.ProblemReplicationLowered, "run minikv pool set-replication "+full+",")
	})
	m.record(func() {
		require.Equal(t, "minikv pool set-replication "+full, m.awaitProblem(other, ops.ProblemReplicationLowered, full+",").Remedy)
		m.operate(other, "pool", "set-replication", full)
		m.awaitHealthy(other)
		harness.AwaitPool(t, other, "the full factor", harness.SteadyAt(uint32(2*len(m.zones[side]))))
	})
}

// swapSides stops the second side, which alone has the given object, and brings the first back.
func (m *mirror) swapSides(firstBack func(), key string) (secondBack func()) {
	at := m.zones[0][0]
	secondBack = m.fail(1, false)
	firstBack()
	m.awaitProblem(at, ops.ProblemShardsUnreadable, "Start the volumes that are down")
	_, err := m.get(at, key)
	status, _ := harness.Status(err)
	require.Equal(m.t, http.StatusServiceUnavailable, status, "%v", err)
	return secondBack
}

func (m *mirror) link(zone int, cut bool) {
	for other := range m.zones {
		for _, a := range m.zones[zone] {
			for _, b := range m.zones[other] {
				if other != zone {
					m.f.Net.Between(a.Name, b.Name, harness.Fault{Cut: cut, Delay: m.roundTrip / 2})
				}
			}
		}
	}
}

// fail kills the nodes of a zone or cuts them off, until back is called.
func (m *mirror) fail(zone int, cut bool) (back func()) {
	m.t.Logf("zone %d fails; cut off: %v", zone, cut)
	if cut {
		m.link(zone, true)
		return func() { m.link(zone, false) }
	}
	for _, n := range m.zones[zone] {
		n.Kill()
	}
	return func() {
		for _, n := range m.zones[zone] {
			require.NoError(m.t, n.Launch())
		}
		for _, n := range m.zones[zone] {
			n.WaitReady()
		}
	}
}

// record runs steps while clients at both sides record a history.
func (m *mirror) record(steps func()) {
	seed := m.seed + uint64(len(m.histories))
	w := hist.Workload{
		Seed: seed, Weights: hist.PerKey, Prefix: fmt.Sprintf("mirror/%x/", seed), SizeMax: 300_000, Pause: 20 * linearizablePause,
		Timeout: clusterTimeout, UnknownMax: unknownMax,
	}
	var keys []string
	for i := range linearizableKeys {
		keys = append(keys, fmt.Sprintf("%sk%d", w.Prefix, i))
	}
	var stores []hist.Store
	for i := range 4 {
		stores = append(stores, storeAt(m.t, m.zones[i%2][0], false))
	}
	r := hist.NewRecorder(keys, nil)
	m.histories = append(m.histories, mirrorHistory{w, r})
	ctx, cancel := context.WithCancel(m.t.Context())
	done := make(chan struct{})
	defer func() { cancel(); <-done }()
	go func() {
		defer close(done)
		w.Run(ctx, r, stores)
	}()
	harness.Eventually(m.t, faultResponseMax, "a history", func() error {
		if h := r.History(); h.Acknowledged() <= clusterAcknowledgedMin {
			return fmt.Errorf("too little has happened: %v", h.Stats())
		}
		return nil
	})
	steps()
}

// requireAll reads all objects at a gateway, and checks all histories with those reads.
func (m *mirror) requireAll(at *harness.Node) {
	for seed, key := range m.large {
		harness.Eventually(m.t, faultResponseMax, "a read of "+key, func() error {
			body, err := m.get(at, key)
			require.True(m.t, err != nil || bytes.Equal(body, largeBody(seed)), "%s has other data", key)
			return err
		})
	}
	for _, h := range m.histories {
		harness.Eventually(m.t, faultResponseMax, "reads of "+h.Prefix, func() error {
			before := h.recorder.History().Acknowledged()
			h.Settle(m.t.Context(), h.recorder, storeAt(m.t, at, false))
			if read := h.recorder.History().Acknowledged() - before; read < linearizableKeys {
				return fmt.Errorf("only %d keys were read", read)
			}
			return nil
		})
		require.NoError(m.t, hist.Check(h.recorder.History(), 0), "seed %d", h.Seed)
	}
}

func largeBody(seed int) []byte { return harness.Noise(uint64(seed), 1<<20) }

func (m *mirror) putLarge(at *harness.Node) (key string) {
	key = fmt.Sprint("large", len(m.large))
	harness.Eventually(m.t, faultResponseMax, "a write of "+key, func() error {
		return harness.PutKey(m.t.Context(), at.AWS(), restBucket, key, largeBody(len(m.large)))
	})
	m.large = append(m.large, key)
	return key
}

func (m *mirror) get(at *harness.Node, key string) ([]byte, error) {
	o, err := at.AWS().GetObject(m.t.Context(), &s3.GetObjectInput{Bucket: new(restBucket), Key: &key})
	if err != nil {
		return nil, err
	}
	defer o.Body.Close()
	return io.ReadAll(o.Body)
}

func (m *mirror) operate(at *harness.Node, args ...string) {
	harness.Eventually(m.t, faultResponseMax, fmt.Sprint(args), func() error {
		if r := at.CLI(m.t, args...); r.Code != 0 {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
}

func (m *mirror) awaitHealthy(at *harness.Node) {
	harness.StatusShows(m.t, at, "a healthy store", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
}

// awaitProblem waits for a problem whose message contains text.
func (m *mirror) awaitProblem(at *harness.Node, kind ops.ProblemKind, text string) ops.Problem {
	wanted := func(p ops.Problem) bool { return p.Code == kind.Code && strings.Contains(p.Message, text) }
	st := harness.StatusShows(m.t, at, text, func(st ops.StatusAnswer) bool { return slices.ContainsFunc(st.Problems, wanted) })
	return st.Problems[slices.IndexFunc(st.Problems, wanted)]
}

// An operator who wants to keep the lower factor says so. The reminder survives a restart, and
// no shard moves to the returned server until then.
func TestALoweredFactorCanBeAccepted(t *testing.T) {
	t.Parallel()
	m := startMirror(t, 1, 0)
	at := m.zones[0][0]
	back := m.fail(1, false)
	for range 2 {
		m.operate(at, "pool", "set-replication", "1", "--yes")
	}
	harness.AwaitPool(t, at, "the lower factor", harness.SteadyAt(1))
	back()
	at.Restart()
	m.awaitProblem(at, ops.ProblemReplicationLowered, "minikv pool set-replication 1 --accept")
	harness.Eventually(t, faultResponseMax, "the note", func() error {
		if r := at.CLI(t, "rebalance", "status"); !strings.Contains(r.Out, "waits until the replication factor is raised or accepted") {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	m.operate(at, "pool", "set-replication", "1", "--accept")
	m.awaitHealthy(at)

	m.operate(at, "pool", "set-replication", "2", "--wait")
	m.operate(at, "pool", "set-replication", "1", "--yes")
	m.awaitHealthy(at)
}
