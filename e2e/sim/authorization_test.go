package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestSimulatedAccessBinds: policies of buckets and users, public access blocks and access keys are
// changed through the front doors of three gateways, while others ask there as S3 clients, and
// coordinators crash, lead alone or lose messages. Nothing is decided by a rule that was no longer
// in force when the request began, nor by one that nobody had asked for yet.
//
// It has failed when these guards were broken: the revision that a write names of its bucket
// (coordinator/meta, bucket) and that documents are kept by (gateway/objects, revisionOf), the look
// at how old a caller's copy is (staleCaller), and that a new leader answers no read before it has
// applied all that the last one had (coordinator/consensus, leading).
//
//ci:part simulated
func TestSimulatedAccessBinds(t *testing.T) {
	t.Parallel()
	seed := *simSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	t.Logf("seed %d", seed)
	synctest.Test(t, func(t *testing.T) {
		s := openSim(t, seed)
		defer s.close()
		var endpoints []*simEndpoint
		for _, g := range s.openGates() {
			endpoints = append(endpoints, g.endpoint(t))
		}
		controls := newAccessControls(t, endpoints[0])
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		for _, l := range controls {
			wg.Go(func() { l.changeRepeatedly(ctx, s, endpoints) })
			for _, d := range endpoints {
				wg.Go(func() { l.probe(ctx, t, s, d) })
			}
		}
		faults := s.faults(ctx)
		wg.Wait()
		s.heal()
		s.awaitAgreement()
		t.Logf("%d faults", faults)
		for _, l := range controls {
			inForce := l.currentRule()
			t.Logf("%s: changed %d times, allowed %d requests, denied %d", l.name, inForce, l.answers[true], l.answers[false])
			require.Greater(t, inForce, 10, l.name)
			require.Greater(t, l.answers[true], 20, l.name)
			require.Greater(t, l.answers[false], 20, l.name)
		}
	})
}

// accessControl decides requests, and is another one again and again. Each of its rules has a
// number.
type accessControl struct {
	name string
	// change brings a rule into force, and may be done again. false: whether it is, is not known.
	change func(d *simEndpoint, number int) bool
	// request sends a request that belongs to a rule, and gives the status.
	request func(d *simEndpoint, method string, number int) int
	// allows says what a rule decides about a request that belongs to one.
	allows func(rule, number int) bool

	mu                 sync.Mutex // guards what follows
	inForce, requested int        // the last rule that was acknowledged, and the last that was asked for
	answers            map[bool]int
}

func (l *accessControl) currentRule() (inForce int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inForce
}

// changeRepeatedly changes the law until ctx ends, through any door.
func (l *accessControl) changeRepeatedly(ctx context.Context, s *sim, endpoints []*simEndpoint) {
	for next := 1; ; next++ {
		harness.Pause(ctx, time.Duration(s.random(int(200*time.Millisecond))))
		l.mu.Lock()
		l.requested = next
		l.mu.Unlock()
		for !l.change(endpoints[s.random(len(endpoints))], next) {
			if ctx.Err() != nil {
				return
			}
			harness.Pause(ctx, time.Duration(s.random(int(50*time.Millisecond))))
		}
		l.mu.Lock()
		l.inForce = next
		l.mu.Unlock()
		if ctx.Err() != nil {
			return
		}
	}
}

// probe asks at one door, mostly for what the rule of this moment or the last one allows.
func (l *accessControl) probe(ctx context.Context, t *testing.T, s *sim, d *simEndpoint) {
	for ctx.Err() == nil {
		harness.Pause(ctx, time.Duration(s.random(int(50*time.Millisecond))))
		from := l.currentRule()
		method, number := []string{http.MethodGet, http.MethodPut}[s.random(2)], max(0, from+1-s.random(3))
		status := l.request(d, method, number)
		if status != http.StatusOK && status != http.StatusForbidden {
			continue // nobody leads, or the outcome is not known
		}
		if err := l.checkDecision(status == http.StatusOK, number, from); err != nil {
			t.Errorf("%s at %s: %v", method, d.name, err)
			return
		}
	}
}

// checkDecision finds a rule that may have decided so about a request that began when rule from was
// in force.
func (l *accessControl) checkDecision(allowed bool, number, from int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for rule := from; rule <= l.requested; rule++ {
		if l.allows(rule, number) == allowed {
			l.answers[allowed]++
			return nil
		}
	}
	return fmt.Errorf("%s: a request of rule %d was allowed: %t; rule %d was in force when it began, and %d was asked for last",
		l.name, number, allowed, from, l.requested)
}
