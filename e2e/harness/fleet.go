package harness

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Plan describes the nodes of a Fleet. Each count may be zero.
type Plan struct {
	Nodes        int // n1, n2, ..., each with all three roles
	Coordinators int // c1, c2, ...
	Volumes      int // v1, v2, ...
	Gateways     int // g1, g2, ...
	Args         []string
	// Held lists the nodes that StartFleet does not start. If there are any, it does not wait for the
	// others to be ready.
	Held          []string
	Faults        bool   // all nodes run the binary of the fault suite
	Release       bool   // all nodes start with an earlier release
	ReleaseCommit string // commit of that release; empty for the latest release
	// Change, if not nil, is called to adjust the options of each node before it is created.
	Change func(name string, o *Options)
}

// Fleet is a cluster whose processes communicate through a Network, so that tests can inject
// network faults.
type Fleet struct {
	Net   *Network
	Nodes map[string]*Node
	t     testing.TB

	coordinators, volumes, gateways []string
	plan                            Plan
	cluster, join                   string
}

// StartFleet starts the cluster that the plan describes, and waits until all nodes are ready.
func StartFleet(t testing.TB, p Plan) *Fleet {
	t.Helper()
	f := &Fleet{Net: NewNetwork(t), Nodes: map[string]*Node{}, t: t, plan: p}
	founders := append(names("n", p.Nodes), names("c", p.Coordinators)...)
	listenAddrs, advertised := map[string]string{}, map[string]string{}
	var cluster, join []string
	for _, name := range founders {
		listenAddrs[name] = freePort(t)
		advertised[name] = f.Net.Listen(name, listenAddrs[name])
		cluster = append(cluster, name+"="+advertised[name])
		join = append(join, advertised[name])
	}
	f.cluster, f.join = strings.Join(cluster, ","), strings.Join(join, ",")
	f.coordinators = founders
	f.volumes = append(names("n", p.Nodes), names("v", p.Volumes)...)
	f.gateways = append(names("n", p.Nodes), names("g", p.Gateways)...)
	for _, name := range founders {
		roles := "coordinator"
		if name[0] == 'n' {
			roles = "gateway,coordinator,volume"
		}
		raft := freePort(t)
		f.add(name, "--roles", roles, "--cluster", f.cluster, "--cluster-volumes", fmt.Sprint(len(f.volumes)),
			"--rpc", listenAddrs[name], "--raft", raft, "--raft-advertise", f.Net.Listen(name, raft))
	}
	for _, name := range names("v", p.Volumes) {
		f.addJoining(name, "volume")
	}
	for _, name := range names("g", p.Gateways) {
		f.addJoining(name, "gateway")
	}
	for _, name := range f.Names() {
		if slices.Contains(p.Held, name) {
			continue
		}
		if err := f.Nodes[name].Launch(); err != nil {
			t.Fatalf("start %s: %v", name, err)
		}
	}
	if len(p.Held) > 0 {
		return f
	}
	for _, name := range f.Names() {
		f.Nodes[name].WaitReady()
	}
	if len(founders) < 3 && !p.Release { // otherwise the cluster would not be healthy
		f.Nodes[founders[0]].Ask(t, "raft", "accept")
	}
	return f
}

func names(letter string, n int) (all []string) {
	for i := range n {
		all = append(all, fmt.Sprint(letter, i+1))
	}
	return all
}

func (f *Fleet) addJoining(name, roles string) *Node {
	rpc := freePort(f.t)
	return f.add(name, "--roles", roles, "--join", f.join, "--rpc", rpc, "--rpc-advertise", f.Net.Listen(name, rpc))
}

func (f *Fleet) add(name string, args ...string) *Node {
	args = append([]string{"--node", name, "--shutdown-timeout", "30s"}, args...)
	o := Options{Env: map[string]string{"MINIKV_CLUSTER_SECRET": ClusterSecret}, Args: append(args, f.plan.Args...), Faults: f.plan.Faults}
	o.Release, o.ReleaseCommit = f.plan.Release, f.plan.ReleaseCommit
	if f.plan.Change != nil {
		f.plan.Change(name, &o)
	}
	n := newNode(f.t, o)
	n.Name = name
	f.Nodes[name] = n
	return n
}

// Names returns the sorted names of all nodes.
func (f *Fleet) Names() []string { return slices.Sorted(maps.Keys(f.Nodes)) }

// Gateways returns the plan's nodes that have the gateway role.
func (f *Fleet) Gateways() []*Node { return f.of(f.gateways) }

// Coordinators returns the plan's nodes that have the coordinator role.
func (f *Fleet) Coordinators() []*Node { return f.of(f.coordinators) }

// Volumes returns the plan's nodes that have the volume role.
func (f *Fleet) Volumes() []*Node { return f.of(f.volumes) }

func (f *Fleet) of(names []string) (nodes []*Node) {
	for _, name := range names {
		nodes = append(nodes, f.Nodes[name])
	}
	return nodes
}

// Leader waits until FindLeader succeeds, and returns the leader.
func (f *Fleet) Leader() *Node {
	f.t.Helper()
	var leader *Node
	Eventually(f.t, 2*time.Minute, "a leader", func() error {
		l, err := f.FindLeader()
		leader = l
		return err
	})
	return leader
}

// FindLeader queries all running coordinators, and returns the leader that is reported with the
// highest Raft term.
func (f *Fleet) FindLeader() (*Node, error) {
	var best ClusterStatus
	var last error
	for _, n := range f.Coordinators() {
		if !n.Running() {
			continue
		}
		st, err := n.StatusWithin(2 * time.Second)
		if err != nil {
			last = err
			continue
		}
		if st.Leader != "" && st.Term > best.Term {
			best = st
		}
	}
	if n := f.Nodes[best.Leader]; n != nil {
		return n, nil
	}
	return nil, fmt.Errorf("no one leads: %v", last)
}

// Isolate cuts the links between a node and all other nodes, in both directions.
func (f *Fleet) Isolate(node string) {
	for _, other := range f.Names() {
		if other != node {
			f.Net.Between(node, other, Fault{Cut: true})
		}
	}
}

// Freeze suspends the process with SIGSTOP, until Thaw is called.
func (n *Node) Freeze() { n.setFrozen(true, Suspend) }

// Thaw resumes a frozen process with SIGCONT.
func (n *Node) Thaw() {
	n.setFrozen(false, func(p *os.Process) error { return p.Signal(syscall.SIGCONT) })
}

func (n *Node) setFrozen(frozen bool, signal func(*os.Process) error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd == nil {
		return
	}
	if err := signal(n.cmd.Process); err != nil {
		n.t.Errorf("freeze or thaw %s: %v", n.Name, err)
	}
	n.frozen = frozen
}

// Running reports whether the process has been started, and has not been stopped, killed or frozen
// by the test.
func (n *Node) Running() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cmd != nil && !n.frozen
}

// Dead reports whether the test has stopped or killed the process, or has never started it.
func (n *Node) Dead() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cmd == nil
}
