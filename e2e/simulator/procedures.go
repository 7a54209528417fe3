package simulator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"minikv/e2e/internal/inproc"
	"minikv/internal/ops"
)

// This file has the procedures of the cluster guides that take several steps. Faults, returns and
// writes come between the steps, and the operator runs the commands of the status as printed.

// procedureStream selects the random numbers for procedures, so that they change no other choice of
// a seed.
const procedureStream = 36

// The counters of the procedures.
const (
	countLowered      = "procedure: the factor is lowered"
	countBackLowered  = "procedure: a zone returns while the factor is lowered"
	countKeptZoneDown = "procedure: the kept zone is down too"
	countReplaced     = "procedure: a node is replaced"
	countPromoted     = "procedure: an unattended promotion"
	countClaimedLoss  = "procedure: a loss that the status claims to survive"
)

var (
	growthToThree = disaster{name: "growth to three nodes", strike: (*sim).grow}
	longOutage    = disaster{name: "a long outage of a node or zone", strike: (*sim).sufferLongOutage}

	procedureCounts = []string{
		"fault: " + growthToThree.name, "fault: " + longOutage.name,
		countLowered, countBackLowered, countKeptZoneDown, countReplaced, countPromoted, countClaimedLoss,
	}
)

// mirroredLayouts have two zones and a witness, and a replica on each volume of the zones.
var mirroredLayouts = []zonedLayout{{layout{3, 3, 1, "off"}, "abwab"}, {layout{3, 3, 1, "off"}, "abwab"}, {layout{5, 3, 1, "off"}, "abwab"}}

// drawProcedures gives half of the plans procedures. Half of those begin as a server that grows, or
// as a mirrored cluster.
func (p *plan) drawProcedures(seed uint64) {
	rng := rand.New(rand.NewPCG(seed, procedureStream))
	p.features[procedures] = rng.IntN(2) == 0 && seed > fixedSeedMax && !p.has(onlySlow)
	special := rng.IntN(2) == 0 && p.has(procedures)
	p.features[growth] = special && p.nodes == 1 && !p.has(minioFolder)
	p.features[mirrored] = special && p.nodes > 1
	switch {
	case p.has(growth):
		p.layout = layout{1, 1, 1 + rng.IntN(2), "off"}
		p.rounds-- // the server has a storm of its own
	case p.has(mirrored):
		z := pick(rng, mirroredLayouts)
		p.layout, p.zones = z.layout, z.zones
		p.features[zones] = true
		p.features[slow] = false // that audit needs replicas beyond the quorum
	}
}

// replicationSetting returns the value of the setting replication at the home site, or "".
func (p *plan) replicationSetting() string {
	if !p.has(mirrored) {
		return ""
	}
	return fmt.Sprint(p.nodes - 1)
}

// interlude passes the time between two steps: nothing, writes, or faults and then writes.
func (s *sim) interlude(rng *rand.Rand) {
	switch rng.IntN(4) {
	case 0:
		return
	case 1:
		ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
		defer cancel()
		(&storm{sim: s, rng: rand.New(rand.NewPCG(rng.Uint64(), 0)), noDiskFaults: true}).run(ctx)
	default:
		time.Sleep(time.Duration(rng.IntN(15_000)) * time.Millisecond)
	}
	s.buckets[0].burst()
	s.checkStatus(rng)
}

// grow follows "Grow to three nodes" in docs/guides/cluster.md, which needs no command.
func (s *sim) grow(rng *rand.Rand) {
	st := s.home
	first := st.all()[0]
	release := first.stop()
	added := []*machine{st.newMachine(s.plan.disks), st.newMachine(s.plan.disks)}
	for _, m := range st.all() {
		m.coordinator = true
		st.founders = append(st.founders, m.name+"="+m.address(inproc.RPCPort))
	}
	st.env = append(st.env, clusterSecret)
	st.configureNode(first)
	release()
	for _, m := range added {
		s.interlude(rng)
		st.launch(m)
	}
	s.interlude(rng)
	s.eventually(recoveryMax, func() error {
		if a := mustCall(st, ops.Status, nil); a.Replicas != 3 {
			return fmt.Errorf("three nodes keep %s, and the status is %s", ops.CountText(a.Replicas, "replica"), a.Health)
		}
		return nil
	})
}

// sufferLongOutage takes down a node or a zone. It may return for a while, and in the end it comes
// back with its data, or is replaced.
func (s *sim) sufferLongOutage(rng *rand.Rand) {
	failed := s.pickClaimedLoss(rng, mustCall(s.home, ops.Status, nil))
	if failed == nil {
		return
	}
	if rng.IntN(2) == 0 { // moves take as long as in a large store
		s.home.mustRun("rebalance", "limit", "8KiB")
		defer s.home.mustRun("rebalance", "limit", "64MiB")
	}
	bringBack := s.keepDown(failed)
	s.interlude(rng)
	lowered := rng.IntN(4) > 0 && s.resumeWrites()
	mayBeLost := true
	if rng.IntN(3) > 0 {
		if rng.IntN(2) == 0 {
			s.interlude(rng)
		}
		bringBack()
		s.useReturnedNodes(rng, failed, lowered)
		mayBeLost = lowered || survivesLossOf(mustCall(s.home, ops.Status, nil), failed)
		bringBack = s.keepDown(failed)
	}
	if mayBeLost && rng.IntN(3) > 0 {
		s.replaceNodes(rng, failed, bringBack)
		return
	}
	s.interlude(rng)
	bringBack()
}

// keepDown kills machines, and keeps them down until bringBack is called.
func (s *sim) keepDown(machines []*machine) (bringBack func()) {
	var releases []func()
	for _, m := range machines {
		s.logf("fault", "%s is down", m.name)
		releases = append(releases, m.hold())
		m.kill()
	}
	return func() {
		s.logf("fault", "the nodes that are down start")
		callAll(releases)()
	}
}

// awaitOutage returns the first status with a leader that names an outage.
func (s *sim) awaitOutage() (a *ops.StatusAnswer) {
	s.eventually(2*time.Minute, func() error {
		if a = mustCall(s.home, ops.Status, nil); a.Outage == nil || a.Redundancy == nil {
			return fmt.Errorf("the status names no outage: %q", a.Reasons)
		}
		return nil
	})
	return a
}

// printedCommand returns the command of the first step of an outage that contains text, or "".
func printedCommand(a *ops.StatusAnswer, text string) string {
	if a.Outage == nil {
		return ""
	}
	for _, step := range a.Outage.Steps {
		if strings.Contains(step.String(), text) {
			return step.Command
		}
	}
	return ""
}

// resumeWrites lowers the replication factor if the status says so, and reports whether it has.
func (s *sim) resumeWrites() bool {
	command := printedCommand(s.awaitOutage(), "to resume large writes")
	if command == "" {
		return false
	}
	s.home.mustRun(strings.Fields(command)[1:]...)
	s.count(countLowered)
	return true
}

// writeLargeObjects writes objects to most shards, and fails the run if the store refuses them.
func (s *sim) writeLargeObjects(rng *rand.Rand) {
	b := s.buckets[0]
	for range 8 {
		s.eventually(2*time.Minute, func() error {
			if r := b.putContent(b.pickKey(), content{seed: rng.Uint64(), size: 30_000}); !r.ok() {
				return fmt.Errorf("large writes do not resume: %s", r)
			}
			return nil
		})
	}
}

// useReturnedNodes lets the store run with nodes that are about to fail again. With a lowered
// factor, the other zone is sometimes down meanwhile.
func (s *sim) useReturnedNodes(rng *rand.Rand, returned []*machine, lowered bool) {
	s.interlude(rng)
	if !lowered {
		return
	}
	s.count(countBackLowered)
	time.Sleep(time.Duration(rng.IntN(40)) * time.Second)
	s.writeLargeObjects(rng)
	if rng.IntN(2) == 0 {
		s.count(countKeptZoneDown)
		kept := filter(s.home.all(), func(m *machine) bool { return m.zone != witnessZone && !slices.Contains(returned, m) })
		bringBack := s.keepDown(kept)
		s.checkStatus(rng)
		bringBack()
		s.checkStatus(rng)
	}
}

// replaceNodes follows "Replace a node" in docs/guides/cluster.md for machines that are down.
func (s *sim) replaceNodes(rng *rand.Rand, lost []*machine, start func()) {
	s.dataWasDestroyed = true
	for _, m := range lost {
		for _, d := range m.allDisks() {
			s.lose(d)
		}
	}
	s.requireReads("the loss of a node that had no only copy")
	a := s.awaitOutage()
	for _, m := range lost {
		m.replaceAllDisks()
	}
	start()
	s.interlude(rng)
	for _, m := range lost {
		// Another command would remove a node that the store can do without.
		if command := printedCommand(a, "if "+m.name+" is lost, start its old command"); command != "" {
			s.home.mustRun(strings.Fields(command)[1:]...)
			s.count(countReplaced)
		}
	}
	s.interlude(rng)
}
