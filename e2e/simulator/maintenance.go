package simulator

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	"minikv/internal/ops"
)

const (
	nodesMax = 5
	disksMax = 8 // per machine

	retirement = "remove a node"
)

// chore is a planned maintenance task of the operator. Chores run during storms, so their commands
// are allowed to fail.
type chore struct {
	name    string
	needs   feature
	applies func(*sim) bool // if nil, the chore always applies
	do      func(*sim, *rand.Rand)
}

// commandChore returns a chore function that runs minikv with args against the home site.
func commandChore(args ...string) func(*sim, *rand.Rand) {
	return func(s *sim, _ *rand.Rand) { s.home.minikv(args...) }
}

func isCluster(s *sim) bool    { return s.home.clustered() }
func severalDisks(s *sim) bool { return s.plan.disks > 1 }

func severalVolumes(s *sim) bool { return isCluster(s) || severalDisks(s) }

var chores = []chore{
	{"rotate the key ring", maintenance, nil, commandChore("keyring", "rotate")},
	{"compact", maintenance, nil, commandChore("compact", "--dead", "0.05")},
	{"erase", churn, nil, commandChore("undo", "purge", "churn1", "--erase", "--yes")},
	{"verify", maintenance, nil, commandChore("verify")},
	{"transfer leadership", maintenance, isCluster, commandChore("raft", "transfer")},
	{"rebalance", changes, severalVolumes, commandChore("rebalance", "start")},
	{"pause rebalancing", changes, severalVolumes, (*sim).pauseMoves},
	{"change the replication factor", changes, func(s *sim) bool { return len(s.inUse) >= 3 }, (*sim).changeReplication},
	{"add a disk", changes, severalDisks, func(s *sim, rng *rand.Rand) { s.addDisk(pick(rng, s.home.all())) }},
	{"replace a healthy disk", changes, severalDisks, (*sim).replaceHealthyDisk},
	{"add a node", changes, func(s *sim) bool { return isCluster(s) && len(s.home.all()) < nodesMax }, (*sim).addNode},
	{"drain a node", changes, isCluster, (*sim).drainNode},
	{"add a pool", changes, func(s *sim) bool { return len(s.inUse) >= 4 }, (*sim).addPool},
	{"request a backup", repoBackups, nil, func(s *sim, _ *rand.Rand) { s.home.repository.request() }},
	{"hold or release a backup", repoBackups, nil, func(s *sim, rng *rand.Rand) { s.home.repository.changeHold(rng) }},
	{"change the LDAP directory", signIn, nil, (*sim).changeDirectory},
	{"suspend or enable an account", signIn, nil, (*sim).changeSuspension},
	{"interrupt the LDAP directory", signIn, nil, (*sim).interruptDirectory},
	{"set a password", signIn, nil, func(s *sim, _ *rand.Rand) { _ = s.setPassword() }},
}

// doChores runs random chores at random intervals until ctx is done.
func (s *sim) doChores(ctx context.Context, rng *rand.Rand) {
	for {
		select {
		case <-time.After(time.Duration(rng.IntN(40)) * time.Second):
		case <-ctx.Done():
			return
		}
		if due := filter(chores, func(c chore) bool { return s.plan.has(c.needs) && (c.applies == nil || c.applies(s)) }); len(due) > 0 {
			c := pick(rng, due)
			s.count("operation: " + c.name)
			c.do(s, rng)
		}
	}
}

// addDisk mounts an empty disk at a new path of m, and adds it to the store with minikv disk add.
func (s *sim) addDisk(m *machine, flags ...string) {
	if n := len(m.allDisks()); n < disksMax {
		path := fmt.Sprint("/d", n+1)
		m.mountNew(path)
		s.home.minikv(append(m.diskAdd(path), flags...)...)
	}
}

func (s *sim) replaceHealthyDisk(rng *rand.Rand) {
	if a, err := call(s.home.gateway(), requestMax, ops.DiskList, nil); err == nil && len(a.Disks) > 0 {
		if d := pick(rng, a.Disks); d.Health == ops.DiskUp && d.State == "in" && d.ReplacedBy == 0 {
			s.addDisk(s.home.machineOf(d.Node), "--replace", strconv.Itoa(int(d.Number)))
		}
	}
}

func (s *sim) addNode(*rand.Rand) {
	m := s.home.newMachine(s.plan.disks)
	s.logf("operator", "adding the node %s", m.name)
	s.home.launch(m)
}

// retireNode drains a node that is not a coordinator, removes it from the cluster and switches it
// off. It gives up if the store refuses the drain. It must be called while no faults are injected.
func (s *sim) retireNode() {
	spare := filter(s.home.all(), func(m *machine) bool { return !m.coordinator })
	if len(spare) == 0 {
		return
	}
	m := pick(s.rng, spare)
	if s.home.minikv("node", "drain", m.name).code != 0 {
		return
	}
	s.count("operation: " + retirement)
	s.eventually(recoveryMax, func() error { return s.home.minikv("node", "remove", m.name).failure() })
	m.stop()
	s.home.forget(m)
	s.recoverAndAudit(time.Time{})
}

// drainNode drains a node for up to 20 seconds, and then puts it back into use.
func (s *sim) drainNode(rng *rand.Rand) {
	name := pick(rng, s.home.all()).name
	s.home.minikv("node", "drain", name)
	time.Sleep(time.Duration(rng.IntN(20)) * time.Second)
	s.home.minikv("node", "add", name)
}

func (s *sim) addPool(*rand.Rand) {
	s.fullDiskMayStopWrites.Store(true)
	s.home.minikv("pool", "add", "--default")
}

// pauseMoves pauses rebalancing. It stays paused until minikv status advises resuming it, or until
// the next audit resumes it.
func (s *sim) pauseMoves(*rand.Rand) {
	s.movesPaused.Store(true)
	s.home.minikv("rebalance", "pause")
}

func (s *sim) changeReplication(rng *rand.Rand) {
	s.fullDiskMayStopWrites.Store(true)
	s.home.minikv("pool", "set-replication", fmt.Sprint(2+rng.IntN(3)), "--yes")
}
