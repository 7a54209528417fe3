package simulator

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"minikv/cmd/minikv/client"
	"minikv/cmd/minikv/command"
	"minikv/e2e/internal/inproc"
	"minikv/internal/ops"
)

// site is one simulated store: a single process or a cluster.
type site struct {
	*sim
	name     string
	env      []string // the environment of every node
	founders []string // the entries of the --cluster flag; empty for a single process

	repository *repository // nil if the site makes no backups
	isCopy     bool        // set if the site is restored from a backup of the home site

	balancer  string      // the address of the site's load balancer
	throttles atomic.Bool // the balancer refuses every request with 429
	// onlyGateway, if not nil, is the machine that gets all requests.
	onlyGateway atomic.Pointer[machine]

	// disksDisturbed is set if a fault has hit a disk since the last audit. Only then may a process
	// exit with a fatal error.
	disksDisturbed atomic.Bool
	// wasHarmed is set if a disaster or a fault of a disk has preceded the last audit, or one is
	// under way.
	wasHarmed atomic.Bool
	// mustSucceed is set while a failed request fails the run.
	mustSucceed atomic.Bool
	handedOver  sync.Map // has the terms whose leader has begun a handover

	mu              sync.Mutex
	machines        []*machine
	machinesCreated int      // used to number the names of machines
	unlimit         []func() // undoes limitLinks
}

const clusterSecret = "MINIKV_CLUSTER_SECRET=the-secret-of-a-simulated-cluster"

// newSite creates the machines of a store with layout l. launchAll starts them.
func (s *sim) newSite(name string, l layout, env ...string) *site {
	st := &site{sim: s, name: name, env: env}
	for i := range l.nodes {
		m := st.newMachine(l.disks, "--code="+l.code)
		if m.coordinator = i < l.coordinators; m.coordinator && l.nodes > 1 {
			st.founders = append(st.founders, m.name+"="+m.address(inproc.RPCPort))
		}
	}
	if l.nodes > 1 {
		st.env = append(st.env, clusterSecret)
	}
	return st
}

func (st *site) launchAll() {
	for _, m := range st.all() {
		st.launch(m, fmt.Sprint("--cluster-volumes=", len(st.allDisks())))
	}
}

func (st *site) newMachine(disks int, args ...string) *machine {
	st.mu.Lock()
	defer st.mu.Unlock()
	host := st.network.NewHost()
	st.machinesCreated++
	m := &machine{sim: st.sim, site: st, name: fmt.Sprint(st.name, st.machinesCreated), ip: host.IP, host: host, disks: map[string]*disk{}}
	m.args = slices.Concat(st.plan.settings(), args, []string{"--s3", m.address(inproc.S3Port), "--rest", m.address(inproc.RESTPort)})
	if st.name == homeName && st.plan.has(zones) {
		m.joinZone(st.machinesCreated - 1)
	}
	if setting := st.plan.replicationSetting(); st.name == homeName && setting != "" {
		m.args = append(m.args, "--replication="+setting)
	}
	for i := range disks {
		m.mountNew(fmt.Sprint("/d", i+1))
	}
	st.machines = append(st.machines, m)
	if m.isSlow() {
		m.logPlace()
		st.limitLinks()
	}
	return m
}

// launch starts the service manager of a machine. clusterArgs apply only in a cluster.
func (st *site) launch(m *machine, clusterArgs ...string) {
	if st.clustered() {
		st.configureNode(m, clusterArgs...)
	}
	go m.supervise()
}

// configureNode makes a machine that runs no process a node of the site's cluster.
func (st *site) configureNode(m *machine, args ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.args = slices.Concat(m.args, args,
		[]string{"--node", m.name, "--rpc", m.address(inproc.RPCPort), "--cluster", strings.Join(st.founders, ","), "--roles=auto"})
}

// usesClusterKey reports whether the site is a cluster, or will grow into one.
func (st *site) usesClusterKey() bool {
	return st.clustered() || st.name == homeName && st.plan.has(growth)
}

func (st *site) clustered() bool { return len(st.founders) > 0 }

func (st *site) all() []*machine {
	st.mu.Lock()
	defer st.mu.Unlock()
	return slices.Clone(st.machines)
}

// forget removes a stopped machine from the site.
func (st *site) forget(m *machine) {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.machines = filter(st.machines, func(other *machine) bool { return other != m })
}

func (st *site) allDisks() (all []*disk) {
	for _, m := range st.all() {
		all = append(all, m.allDisks()...)
	}
	return all
}

// machineOf returns the machine with the given node name, or the site's first machine if none has
// that name.
func (st *site) machineOf(node string) *machine {
	all := st.all()
	if i := slices.IndexFunc(all, func(m *machine) bool { return m.name == node }); i >= 0 {
		return all[i]
	}
	return all[0]
}

// gateway chooses a random machine as a load balancer would. It prefers those whose node is
// serving, and then those that run a process, because a machine without power does not even refuse
// a connection.
func (st *site) gateway() *machine {
	if m := st.onlyGateway.Load(); m != nil {
		return m
	}
	candidates := st.all()
	for _, isBetter := range []func(*machine) bool{(*machine).runs, (*machine).serves} {
		if better := filter(candidates, isBetter); len(better) > 0 {
			candidates = better
		}
	}
	return candidates[rand.N(len(candidates))]
}

// stop shuts all nodes down concurrently, and keeps them stopped until release is called.
func (st *site) stop() (release func()) {
	all := st.all()
	releases := make([]func(), len(all))
	var wg sync.WaitGroup
	for i, m := range all {
		wg.Go(func() { releases[i] = m.stop() })
	}
	wg.Wait()
	return callAll(releases)
}

func callAll(calls []func()) func() {
	return func() {
		for _, call := range calls {
			call()
		}
	}
}

// commandMax is the timeout of a minikv command or an admin operation.
const commandMax = 5 * time.Minute

// commandResult is the output and the exit code of a minikv command.
type commandResult struct {
	out, err string
	code     int
}

func (o commandResult) failure() error {
	if o.code == 0 {
		return nil
	}
	return fmt.Errorf("exit code %d: %s%s", o.code, o.out, o.err)
}

// minikv runs a minikv command against a node of the site.
func (st *site) minikv(args ...string) commandResult {
	return st.gateway().command(command.Machine{Transport: st.http.Transport}, args)
}

// offline runs a minikv command directly on the disks of a stopped node.
func (m *machine) offline(stdin []byte, args ...string) commandResult {
	return m.command(command.Machine{In: bytes.NewReader(stdin), FS: m.offlineFiles()}, args)
}

func (m *machine) command(env command.Machine, args []string) commandResult {
	ctx, cancel := context.WithTimeout(context.Background(), commandMax)
	defer cancel()
	var out, errOut strings.Builder
	env.Out, env.Err = &out, &errOut
	all := args
	if env.Transport != nil {
		all = slices.Concat(args, []string{"--endpoint", m.restURL(), "--access-key", inproc.RootKey, "--secret-key", inproc.RootSecret})
	}
	m.logf("operator", "%s$ minikv %s", m.name, strings.Join(args, " "))
	code := command.Run(ctx, env, all)
	shown := out.String()
	if args[0] == "backup" {
		shown = ""
	}
	m.logf("operator", "exit code %d: %s%s", code, shown[max(0, len(shown)-2000):], errOut.String())
	return commandResult{out.String(), errOut.String(), code}
}

// mustRun repeats a command until it succeeds, and fails the run after a minute. Use it only while
// no faults are injected.
func (st *site) mustRun(args ...string) (o commandResult) {
	st.eventually(time.Minute, func() error {
		if o = st.minikv(args...); o.code != 0 {
			return fmt.Errorf("minikv %s: %w", strings.Join(args, " "), o.failure())
		}
		return nil
	})
	return o
}

// mustParse is like mustRun, but adds --json and decodes the command's output.
func (st *site) mustParse(into any, args ...string) {
	st.must(json.Unmarshal([]byte(st.mustRun(append(args, "--json")...).out), into), "the output of minikv "+args[0])
}

func (m *machine) admin() *client.Client {
	c, err := client.New(client.Config{Endpoint: m.restURL(), AccessKey: inproc.RootKey, SecretKey: inproc.RootSecret, Transport: m.http.Transport})
	m.must(err, "making a client")
	return c
}

// call runs an admin operation on the node of m, with limit as its timeout.
func call[Q, A any](m *machine, limit time.Duration, op ops.Op[Q, A], q *Q) (*A, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return ops.Call(ctx, m.admin(), op, q, nil)
}

// mustCall repeats an admin operation until it succeeds, and fails the run after a minute. Use it
// only while no faults are injected.
func mustCall[Q, A any](st *site, op ops.Op[Q, A], q *Q) (a *A) {
	st.eventually(time.Minute, func() (err error) {
		m := st.gateway()
		if !m.runs() { // no machine does, and a call might wait for its whole timeout
			return fmt.Errorf("%s at %s: %s is down", op.Name, st.name, m.name)
		}
		if a, err = call(m, commandMax, op, q); err != nil {
			return fmt.Errorf("%s at %s: %w", op.Name, st.name, err)
		}
		return nil
	})
	return a
}
