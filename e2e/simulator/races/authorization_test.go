package races

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// TestSimulatedAccessBinds checks that changes of access rules take effect immediately. Bucket
// policies, user policies, public access blocks and access keys are changed through three gateways,
// while S3 clients send requests to them, and coordinators crash, are cut off or lose messages. No
// request may be decided by a rule that had been replaced before the request began, or by one that
// had not been requested yet.
//
// The test is known to fail if any of these guards is broken:
//
//   - A write names the revision of its bucket (txn.bucket in coordinator/meta).
//   - Cached bucket documents are keyed by revision (revisionOf in gateway/objects).
//   - The coordinator rejects outdated permissions of a caller (staleCaller in coordinator/meta).
//   - A new leader serves no read until it has applied all entries of its predecessor
//     (reads.leading in coordinator/consensus).
func TestSimulatedAccessBinds(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(t)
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

// accessControl is one authorization mechanism, such as a bucket policy, that the test changes
// repeatedly. Its successive settings are called rules, and are numbered from 0.
type accessControl struct {
	name string
	// change puts a rule into force, and can safely be repeated. It returns false if the outcome is
	// unknown.
	change func(d *simEndpoint, number int) bool
	// request sends a request that is meant for the rule with the given number, and returns the HTTP
	// status.
	request func(d *simEndpoint, method string, number int) int
	// allows reports whether the given rule allows a request that is meant for the rule with the given
	// number.
	allows func(rule, number int) bool

	mu sync.Mutex // guards the fields below
	// inForce is the last rule whose change was acknowledged, and requested is the last rule whose
	// change was sent.
	inForce, requested int
	answers            map[bool]int
}

func (l *accessControl) currentRule() (inForce int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.inForce
}

// changeRepeatedly puts one rule after another into force, through random endpoints, until ctx is
// done.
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

// probe sends requests to one endpoint until ctx is done, and checks each decision. The requests
// are meant for the current, the previous or the next rule.
func (l *accessControl) probe(ctx context.Context, t *testing.T, s *sim, d *simEndpoint) {
	for ctx.Err() == nil {
		harness.Pause(ctx, time.Duration(s.random(int(50*time.Millisecond))))
		from := l.currentRule()
		method, number := []string{http.MethodGet, http.MethodPut}[s.random(2)], max(0, from+1-s.random(3))
		status := l.request(d, method, number)
		if status != http.StatusOK && status != http.StatusForbidden {
			continue // there is no leader, or the outcome is unknown
		}
		if err := l.checkDecision(status == http.StatusOK, number, from); err != nil {
			t.Errorf("%s at %s: %v", method, d.name, err)
			return
		}
	}
}

// checkDecision returns an error unless some rule explains the decision on a request. The
// candidates range from the rule from, which was in force when the request began, to the last
// requested rule.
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
