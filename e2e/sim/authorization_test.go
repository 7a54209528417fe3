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
		var doors []*simDoor
		for _, g := range s.openGates() {
			doors = append(doors, g.door(t))
		}
		laws := lawsOf(t, doors[0])
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		for _, l := range laws {
			wg.Go(func() { l.keep(ctx, s, doors) })
			for _, d := range doors {
				wg.Go(func() { l.watch(ctx, t, s, d) })
			}
		}
		faults := s.faults(ctx)
		wg.Wait()
		s.heal()
		s.agree()
		t.Logf("%d faults", faults)
		for _, l := range laws {
			inForce := l.now()
			t.Logf("%s: changed %d times, allowed %d requests, denied %d", l.name, inForce, l.answers[true], l.answers[false])
			require.Greater(t, inForce, 10, l.name)
			require.Greater(t, l.answers[true], 20, l.name)
			require.Greater(t, l.answers[false], 20, l.name)
		}
	})
}

// law decides requests, and is another one again and again. Each of its rules has a number.
type law struct {
	name string
	// change brings a rule into force, and may be done again. false: whether it is, is not known.
	change func(d *simDoor, number int) bool
	// ask sends a request that belongs to a rule, and gives the status.
	ask func(d *simDoor, method string, number int) int
	// allows says what a rule decides about a request that belongs to one.
	allows func(rule, number int) bool

	mu             sync.Mutex // guards what follows
	inForce, asked int        // the last rule that was acknowledged, and the last that was asked for
	answers        map[bool]int
}

func (l *law) now() (inForce int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inForce
}

// keep changes the law until ctx ends, through any door.
func (l *law) keep(ctx context.Context, s *sim, doors []*simDoor) {
	for next := 1; ; next++ {
		harness.Pause(ctx, time.Duration(s.random(int(200*time.Millisecond))))
		l.mu.Lock()
		l.asked = next
		l.mu.Unlock()
		for !l.change(doors[s.random(len(doors))], next) {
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

// watch asks at one door, mostly for what the rule of this moment or the last one allows.
func (l *law) watch(ctx context.Context, t *testing.T, s *sim, d *simDoor) {
	for ctx.Err() == nil {
		harness.Pause(ctx, time.Duration(s.random(int(50*time.Millisecond))))
		from := l.now()
		method, number := []string{http.MethodGet, http.MethodPut}[s.random(2)], max(0, from+1-s.random(3))
		status := l.ask(d, method, number)
		if status != http.StatusOK && status != http.StatusForbidden {
			continue // nobody leads, or the outcome is not known
		}
		if err := l.decided(status == http.StatusOK, number, from); err != nil {
			t.Errorf("%s at %s: %v", method, d.name, err)
			return
		}
	}
}

// decided finds a rule that may have decided so about a request that began when rule from was in
// force.
func (l *law) decided(allowed bool, number, from int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for rule := from; rule <= l.asked; rule++ {
		if l.allows(rule, number) == allowed {
			l.answers[allowed]++
			return nil
		}
	}
	return fmt.Errorf("%s: a request of rule %d was allowed: %t; rule %d was in force when it began, and %d was asked for last",
		l.name, number, allowed, from, l.asked)
}
