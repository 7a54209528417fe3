package simulator

import (
	"context"
	"maps"
	"math/rand/v2"
	"net/netip"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"minikv/coordinator"
	"minikv/coordinator/kv"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/gateway"
	"minikv/gateway/keyring"
	"minikv/internal/node"
	"minikv/internal/vfs"
	"minikv/volume"
)

// The simulated service manager starts a process again restartAfter after it has ended, or
// retryAfter after it has refused to start.
const (
	restartAfter = time.Second
	retryAfter   = 10 * time.Second
)

// machine is a simulated host with disks, a network address and a clock. Its service manager
// (supervise) keeps one node running on it.
type machine struct {
	*sim
	site        *site
	name        string
	zone        string
	ip          netip.Addr
	args        []string // flags of minikv serve, without the disks
	coordinator bool
	clockAhead  atomic.Int64 // in nanoseconds
	// changesUntilPowerCut, if positive, counts down with each file modification. The power fails when
	// it reaches 0.
	changesUntilPowerCut atomic.Int64
	// wiped is set if the machine has lost its metadata or all its disks since the last audit.
	wiped bool

	mu      sync.Mutex // guards the fields below
	host    *memnet.Host
	disks   map[string]*disk
	process *process // nil if no process runs
	holds   int      // while positive, no process is started; see hold
	// nextStart is the earliest time at which supervise starts a process.
	nextStart time.Time
	// powerOn reconnects the machine to the network after a power cut. It is nil while the power is
	// on.
	powerOn func()
	refusal error // why the last start failed; nil after a successful start
	// refusedAt is when the refused start began. It is reset to zero once the operator has read the
	// refusal.
	refusedAt time.Time
	onceFlags []string // extra flags, which are dropped after the next successful start
}

// process is one run of a node, from its start to its end. A killed process shuts down in the
// background, on a network host and file systems that nothing else uses any more.
type process struct {
	machine *machine
	began   time.Time
	files   *mounts
	cancel  context.CancelFunc // requests a clean shutdown, like SIGTERM
	ended   chan struct{}

	// io is read-locked by file operations, so that endProcess can copy all disks at the same instant.
	io sync.RWMutex
	// dead is set when endProcess has ended the process.
	dead    atomic.Bool
	exited  atomic.Bool // set by fatal
	serving atomic.Bool
	gateway *gateway.Gateway    // set before serving
	metrics prometheus.Gatherer // set before serving
}

// supervise is the machine's service manager. It starts a process whenever none runs and no hold
// prevents it.
func (m *machine) supervise() {
	for ; ; time.Sleep(restartAfter / 2) {
		m.mu.Lock()
		if m.process == nil && m.holds == 0 && !time.Now().Before(m.nextStart) {
			m.start()
		}
		m.mu.Unlock()
	}
}

// hold keeps the service manager from starting a process until release is called.
func (m *machine) hold() (release func()) {
	change := func(by int) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.holds += by
		m.nextStart = time.Time{}
	}
	change(1)
	return sync.OnceFunc(func() { change(-1) })
}

// start starts a new process on the machine. The caller must hold m.mu.
func (m *machine) start() {
	ctx, p, opt := m.newProcess()
	go p.run(ctx, opt)
}

// newProcess makes a new process the current one, and returns the context and the options for its
// node. The caller must hold m.mu.
func (m *machine) newProcess() (context.Context, *process, node.Options) {
	if m.powerOn != nil {
		m.powerOn()
		m.powerOn = nil
	}
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{machine: m, began: time.Now(), files: newMounts(m.plan.diskBytes()), cancel: cancel, ended: make(chan struct{})}
	m.process = p
	args := slices.Concat(m.args, m.onceFlags)
	for _, path := range slices.Sorted(maps.Keys(m.disks)) {
		args = append(args, "--data", path)
		p.mount(m.disks[path])
	}
	cfg, err := inproc.LoadConfig(args, m.site.env)
	m.must(err, "the settings of "+m.name)
	m.logf(m.name, "starting %s", strings.Join(m.onceFlags, " "))
	opt := node.Options{
		Config: cfg, Log: p, FS: p.files, Listen: m.host.Listen, DialNode: m.host.Dial, DialOutside: m.host.Dial,
		Now:   func() time.Time { return inproc.Now(time.Duration(m.clockAhead.Load())) },
		Fatal: p.fatal, AdjustCoordinator: p.adjustCoordinator, AdjustVolume: p.adjustVolume, AdjustGateway: p.adjustGateway,
		AdjustBackups: p.adjustBackups,
	}
	if m.site.isCopy {
		opt.DialOutside = m.refuseDial
	}
	return ctx, p, opt
}

// adjustCoordinator makes the coordinator's files small, so that a short run creates many Pebble
// tables, log segments and Raft snapshots.
func (p *process) adjustCoordinator(c *coordinator.Config) {
	plan := &p.machine.plan
	c.KV = kv.Options{CacheBytes: 1 << 20, MemTableBytes: 2 * uint64(plan.segmentBytes)}
	c.Raft.SegmentBytes, c.Raft.SnapshotEveryBytes, c.Raft.TrailingEntries = plan.segmentBytes, plan.snapshotBytes, plan.trailingEntries
	if p.machine.isSlow() {
		c.Raft.Witness = slowLog{p.machine.diskAt("/d1")}
	}
}

func (p *process) adjustVolume(c *volume.Config) {
	c.Store.SmallSegment, c.Store.FirstSegment, c.Store.LargeSegment = 1<<20, 1<<20, 4<<20
	c.Store.BlobMax, c.Store.GroupBytes, c.Store.OverlayMax = 1<<20, 512<<10, 50
	c.Store.ScrubRate = 1 << 20 // a scrub lasts long enough to meet holes, compactions and faults
}

var clusterSlots = []keyring.Slot{keyring.File{Read: func() ([]byte, error) { return make([]byte, 32), nil }}}

// adjustGateway gives a cluster a fixed key for its key ring. Deriving the key from the cluster
// secret would take most of the CPU time of a start. It gives the home site MinIO's folder.
func (p *process) adjustGateway(o *gateway.Options) {
	p.metrics = o.Metrics
	if p.machine.site.usesClusterKey() {
		o.RingSlots = clusterSlots
	}
	if m := p.machine; m.site == m.home {
		o.MinIOFolder = m.folderOptions(p)
	}
}

func (p *process) run(ctx context.Context, opt node.Options) {
	m := p.machine
	defer m.endProcess(p, nil)
	defer func() {
		if p.exited.Load() {
			// Pebble's Close panics if fatal has ended a goroutine in the middle of a read.
			_ = recover()
		}
	}()
	n, err := node.Open(ctx, opt)
	if err != nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		if !p.dead.Load() && ctx.Err() == nil {
			m.logf(m.name, "refuses to start: %v", err)
			m.refusal, m.refusedAt, m.nextStart = err, p.began, time.Now().Add(retryAfter)
		}
		return
	}
	m.mu.Lock()
	if !p.dead.Load() {
		m.refusal, m.onceFlags = nil, nil
		p.gateway = n.Gateway()
		p.serving.Store(true)
	}
	m.mu.Unlock()
	go p.countWork(ctx)
	<-ctx.Done()
	if err := n.Close(); err != nil && !p.dead.Load() {
		m.logf(m.name, "the shutdown has failed: %v", err)
	}
}

// fatal ends the process after a fatal error of the node. As in the real binary, it normally does
// not return, because Raft and Pebble would panic if it did.
func (p *process) fatal(err error) {
	switch stack := string(debug.Stack()); {
	// The log's rotation goroutine must continue, so that it releases its mutex.
	case strings.Contains(stack, "raft-wal.(*WAL).runRotate"):
	// A Pebble compaction is blocked forever instead of ended, because its deferred calls would panic.
	case strings.Contains(stack, "(*DB).runCompaction"):
		defer func() { select {} }()
	default:
		defer runtime.Goexit()
	}
	p.exited.Store(true)
	m := p.machine
	if p.dead.Load() {
		return
	}
	if !m.site.disksDisturbed.Load() {
		m.failf("%s exits although nothing is wrong with any disk: %v", m.name, err)
	}
	m.count("recovery: exit after a fatal error")
	m.mu.Lock()
	if !p.serving.Load() {
		m.refusal, m.refusedAt = err, p.began
	}
	m.mu.Unlock()
	m.endProcess(p, nil)
}

// Write copies the node's log to the journal, except for the lines about individual requests.
func (p *process) Write(lines []byte) (int, error) {
	for line := range strings.Lines(string(lines)) {
		_, text, _ := strings.Cut(line, "\t") // drop the timestamp
		m := p.machine
		if !p.dead.Load() && !strings.Contains(text, "\trequest\t") && !strings.Contains(text, "compared the replicas of a restarted") {
			m.logf(m.name, "%s", text)
			m.countRecoveries(text)
			m.site.noteHandover(text)
			m.site.noteLackingReplicas(text)
		}
		if r := m.site.repository; r != nil {
			r.readLog(text)
		}
	}
	return len(lines), nil
}

// mount makes d visible to the process, or only its empty mount point if d is unmounted. The caller
// must hold machine.mu.
func (p *process) mount(d *disk) {
	if d.unmounted {
		p.files.mount(d.path, nil)
		return
	}
	holes := &holeChecker{disk: d, files: d.files, durable: map[string]int64{}}
	p.files.mount(d.path, vfs.NewInject(d.files, vfs.Hooks{
		Before: func(op vfs.Op) vfs.Fault {
			// The file system's own sync time would pass under p.io, and keep endProcess waiting.
			time.Sleep(d.timeOf(op))
			fault := p.faultFor(d, op)
			time.Sleep(fault.Delay)
			p.io.RLock()
			if op.Kind == vfs.OpPunch && isSegment(op.Path) && fault.Err == nil && !p.dead.Load() {
				holes.check(op)
			}
			return vfs.Fault{Err: fault.Err, Short: fault.Short}
		},
		After: func(vfs.Op, error) { p.io.RUnlock() },
	}))
}

// faultFor returns the fault to inject into a file operation on d. It also cuts the power when
// changesUntilPowerCut runs out.
func (p *process) faultFor(d *disk, op vfs.Op) vfs.Fault {
	if op.Kind.Changes() && !p.dead.Load() && p.machine.changesUntilPowerCut.Load() > 0 && p.machine.changesUntilPowerCut.Add(-1) == 0 {
		p.machine.logf("fault", "%s loses power before %s %s", p.machine.name, op.Kind, op.Path)
		p.machine.endProcess(p, randomSurvival())
	}
	switch fault := d.fault.Load(); {
	case p.dead.Load() || op.Kind == vfs.OpClose:
	case d.dead.Load():
		return vfs.Fault{Err: syscall.EIO}
	case op.Kind == vfs.OpPunch && p.machine.plan.has(noHoles):
		return vfs.Fault{Err: syscall.EOPNOTSUPP}
	case fault != nil:
		return (*fault)(op)
	}
	return vfs.Fault{}
}

// randomSurvival chooses how much of the unsynced data survives a power cut.
func randomSurvival() *vfs.Survival {
	s := vfs.Survivals[rand.N(len(vfs.Survivals))]
	s.Seed = rand.Uint64()
	return &s
}

// endProcess ends p immediately if it still runs. A nil p means the current process. If powerCut is
// not nil, the disks lose unsynced data, and the other hosts are not notified that their
// connections are gone.
func (m *machine) endProcess(p *process, powerCut *vfs.Survival) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p != m.process && p != nil {
		return
	}
	if powerCut != nil && m.powerOn == nil {
		m.powerOn = m.network.Disturb(func(from, to netip.Addr) memnet.Link { return memnet.Link{Blocked: from == m.ip || to == m.ip} })
	}
	if p = m.process; p != nil {
		p.dead.Store(true)
		m.process, m.host = nil, m.host.Replace()
		if due := time.Now().Add(restartAfter); due.After(m.nextStart) {
			m.nextStart = due
		}
		defer close(p.ended)
		defer p.cancel()
		p.io.Lock()
		defer p.io.Unlock()
	}
	for _, d := range m.disks {
		if powerCut != nil {
			d.files = d.files.CrashClone(*powerCut)
		} else {
			d.files = d.files.Clone()
		}
	}
}

func (m *machine) kill()     { m.endProcess(nil, nil) }
func (m *machine) cutPower() { m.endProcess(nil, randomSurvival()) }

func (m *machine) resetConnections() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.host.Reset()
}

func (m *machine) running() *process {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.process
}

func (m *machine) runs() bool { return m.running() != nil }

func (m *machine) serves() bool { return m.servesFor(0) }

// servesFor reports whether the node is serving and was started at least the given time ago.
func (m *machine) servesFor(least time.Duration) bool {
	p := m.running()
	return p != nil && p.serving.Load() && time.Since(p.began) >= least
}

// stop shuts the node down cleanly, and keeps it stopped until release is called.
func (m *machine) stop() (release func()) {
	release = m.hold()
	if p := m.running(); p != nil {
		p.cancel()
		select {
		case <-p.ended:
		case <-time.After(3 * time.Minute):
			m.failf("%s does not shut down", m.name)
		}
	}
	return release
}

// changeDisk calls how, which modifies d or puts it at its path, and then remounts d in the running
// process.
func (m *machine) changeDisk(d *disk, how func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	how()
	if m.process != nil && m.disks[d.path] == d {
		m.process.mount(d)
	}
}

// mountNew mounts a new, empty disk at path, replacing any disk that is there.
func (m *machine) mountNew(path string) {
	d := newDisk(m, path)
	m.changeDisk(d, func() { m.disks[path] = d })
}

// allDisks returns the machine's disks, sorted by path.
func (m *machine) allDisks() (all []*disk) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, path := range slices.Sorted(maps.Keys(m.disks)) {
		all = append(all, m.disks[path])
	}
	return all
}

func (m *machine) diskAt(path string) *disk {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.disks[path]
}

// offlineFiles returns the file system for a command that runs while the node is stopped.
func (m *machine) offlineFiles() vfs.FS {
	m.mu.Lock()
	defer m.mu.Unlock()
	p := &process{machine: m, files: newMounts(m.plan.diskBytes())}
	for _, d := range m.disks {
		p.mount(d)
	}
	return p.files
}

func (m *machine) address(port uint16) string { return netip.AddrPortFrom(m.ip, port).String() }
func (m *machine) s3URL() string              { return "http://" + m.address(inproc.S3Port) }
func (m *machine) restURL() string            { return "http://" + m.address(inproc.RESTPort) }
