package simulator

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	"minikv/internal/ops"
)

// This file checks that the status is true (I39).

// checkAdvice checks what any status must satisfy, also during faults.
func (st *site) checkAdvice(a *ops.StatusAnswer) {
	for _, p := range a.Problems {
		if strings.HasPrefix(p.Remedy, "minikv node remove") {
			st.failf("a remedy presumes that a node is lost: %+v", p)
		}
		if strings.HasPrefix(p.Remedy, "minikv node replace") && a.Damage != nil && a.Damage.Unreadable > 0 {
			st.failf("a remedy gives up data that cannot be read: %+v", p)
		}
	}
	if a.Health != ops.Healthy || len(st.all()) < 3 {
		return
	}
	nodes := map[string]bool{}
	for _, v := range a.Volumes {
		nodes[v.Node] = true
	}
	voters := filter(a.Coordinators, func(c ops.StatusCoordinator) bool { return c.Voter })
	if len(nodes) >= 3 && (a.Replicas < 2 || len(voters) < 3) {
		st.failf("%d nodes keep %s and have %d voters, but the status is healthy", len(nodes), ops.CountText(a.Replicas, "replica"), len(voters))
	}
}

// checkStatus compares the status with the objects that can be read, and sometimes causes a loss
// that it claims to survive. No client or fault may be active.
func (s *sim) checkStatus(rng *rand.Rand) {
	var a *ops.StatusAnswer
	s.eventually(2*time.Minute, func() error {
		a = mustCall(s.home, ops.Status, nil)
		s.home.checkAdvice(a)
		if a.Redundancy == nil {
			return fmt.Errorf("the status does not say what the store survives: %q", a.Reasons)
		}
		if reportsUnreadable(a) {
			return nil
		}
		if err := s.readObjects(); err != nil {
			return fmt.Errorf("the status does not report unreadable objects: %w; it has %q", err, a.Reasons)
		}
		return nil
	})
	a = mustCall(s.home, ops.Status, nil)
	isLowering := a.LoweredFrom > 0 // the claim ends with the next move
	if lost := s.pickClaimedLoss(rng, a); lost != nil && !isLowering && rng.IntN(2) == 0 {
		s.count(countClaimedLoss)
		defer s.keepDown(lost)()
		s.requireReads("a loss that the status claims to survive")
	}
}

func reportsUnreadable(a *ops.StatusAnswer) bool {
	codes := []ops.ProblemCode{ops.ProblemShardsUnreadable.Code, ops.ProblemPoolUnreadable.Code, ops.ProblemDataUnreadable.Code}
	return slices.ContainsFunc(a.Problems, func(p ops.Problem) bool { return slices.Contains(codes, p.Code) })
}

// pickClaimedLoss returns a zone or a running node whose loss a status claims to survive, or nil.
func (s *sim) pickClaimedLoss(rng *rand.Rand, a *ops.StatusAnswer) []*machine {
	m := pick(rng, s.home.all())
	zone := filter(s.home.all(), func(other *machine) bool { return other == m || m.zone != "" && other.zone == m.zone })
	for _, lost := range [][]*machine{zone, {m}} {
		if survivesLossOf(a, lost) {
			return lost
		}
	}
	return nil
}

// survivesLossOf reports whether a status claims to survive the loss of one node, or of all nodes
// of one zone.
func survivesLossOf(a *ops.StatusAnswer, lost []*machine) bool {
	if a.Redundancy == nil {
		return false
	}
	if len(lost) > 1 {
		return a.Redundancy.Survives.Zones > 0
	}
	return a.Redundancy.Survives.Nodes > 0
}

// requireReads requires that the home site serves all objects of the first bucket again, without
// any help from the operator. The status must show the same for the shards that have none of them.
func (s *sim) requireReads(after string) {
	isLostShard := func(p ops.Problem) bool { return p.Code == ops.ProblemShardsUnreadable.Code }
	s.eventually(2*time.Minute, func() error {
		if err := s.readObjects(); err != nil {
			return fmt.Errorf("objects are unreadable after %s: %w", after, err)
		}
		if a := mustCall(s.home, ops.Status, nil); slices.ContainsFunc(a.Problems, isLostShard) {
			return fmt.Errorf("shards are unreadable after %s: %q", after, a.Reasons)
		}
		return nil
	})
}

// readObjects returns an error if the home site fails to serve an object of the first bucket.
func (s *sim) readObjects() error {
	b := s.buckets[0]
	for _, key := range keysOf(b.keys) {
		if r := s.home.readOnce(http.MethodGet, b.name+"/"+key, nil); r.failed() {
			return fmt.Errorf("GET %s gets %s", key, r)
		}
	}
	return nil
}
