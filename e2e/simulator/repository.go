package simulator

import (
	"context"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"minikv/gateway/keyring"
	"minikv/internal/node/backups"
	"minikv/internal/storage/backuprepo/target"
	"minikv/internal/throttle"
	"minikv/internal/vfs"
)

// This file simulates the file server that holds a backup repository, and its faults. backups.go
// checks the repository, and restores.go restores from it.

const (
	repositoryPath = "/repo"
	passphraseFile = "testdata/passphrase"
)

// repository is a backup repository in a directory that all nodes of a site share.
type repository struct {
	*sim
	mounted *mounts
	// The following fields count the active faults of their kind.
	failing, losingResponses, slow atomic.Int64
	// changesUntilPowerCut is like the field of machine.
	changesUntilPowerCut atomic.Int64
	nextFreeze           atomic.Pointer[freeze]
	// copyWrote is set if a killed process has gone on writing since the last audit, like a copy of
	// the store.
	copyWrote   atomic.Bool
	requests    atomic.Int64               // the number of requested backups that have no response yet
	lastRequest time.Time                  // when the operator last requested a backup
	damage      atomic.Pointer[fileDamage] // changed only under mu
	namedLost   sync.Map                   // the objects that restores from this repository have reported as lost

	mu       throttle.Mutex // held during each call and each check; guards the fields below
	files    *vfs.Mem
	survivor *vfs.Mem                // what a power cut during the current call has left
	known    map[string]*knownBackup // by ID
	outages  int                     // the number of active faults that let all reads fail
}

func (s *sim) newRepository(files *vfs.Mem) *repository {
	r := &repository{sim: s, mounted: newMounts(diskBytesMax), known: map[string]*knownBackup{}}
	s.must(vfs.MkdirAll(files, repositoryPath, 0o700), "formatting the disk of the repository")
	r.mount(files)
	return r
}

func (r *repository) mount(files *vfs.Mem) {
	r.files, r.survivor = files, nil
	r.mounted.mount(repositoryPath, vfs.NewInject(damagedFS{files, r.damage.Load}, vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind.Changes() && r.survivor == nil && r.changesUntilPowerCut.Add(-1) == 0 {
			r.logf("fault", "the repository loses power before %s %s", op.Kind, op.Path)
			r.count(countRepositoryCut)
			r.survivor = files.CrashClone(*randomSurvival())
		}
		if op.Kind == vfs.OpRead && r.outages > 0 {
			r.count(countOutageRead)
			return vfs.Fault{Err: syscall.EIO}
		}
		// A failed sync leaves a file that is visible but not durable, as a crash of its writer would.
		if op.Kind == vfs.OpSyncDir && r.failing.Load() > 0 && isCommit(path.Base(op.Path)+"/") && rand.N(3) == 0 {
			return vfs.Fault{Err: syscall.ENOTCONN}
		}
		return vfs.Fault{}
	}}))
}

// image returns the files as a power cut would leave them.
func (r *repository) image() repositoryImage {
	r.mu.Lock()
	defer r.mu.Unlock()
	return repositoryImage{r.sim, r.files.CrashClone(*randomSurvival()), r.damage.Load()}
}

func (r *repository) setDamage(d *fileDamage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.damage.Store(d)
}

func (p *process) adjustBackups(o *backups.Options) {
	if r := p.machine.site.repository; r != nil {
		o.Access.FS, o.KeyMemory = r.mounted, 32
		o.PackBytes, o.PassTime = r.plan.backups.packBytes, r.plan.backups.passTime
		o.Wrap = func(t target.Target) target.Target { return &connection{Target: t, repository: r, process: p} }
	}
	// A backup can begin before the gateway, which has the key of adjustGateway, has started.
	if p.machine.site.usesClusterKey() {
		ring := keyring.New(nil, clusterSlots...)
		o.Ring = func() *keyring.Ring { return ring }
	}
}

// connection is the target of one operation of a process, such as a backup.
type connection struct {
	target.Target
	*repository
	process *process
	// frozenBy is set once a call was frozen. From then on, the connection notices neither canceled
	// contexts nor the end of its process.
	frozenBy atomic.Pointer[freeze]

	// Guarded by repository.mu.
	changed bool
	// checkpoint encloses the checkpoint of the current pass, which follows the pass's listing of all
	// files and precedes its first new file.
	checkpoint interval
}

// isCommit reports whether a file decides which backups there are.
func isCommit(name string) bool {
	return strings.HasPrefix(name, "heads/") || strings.HasPrefix(name, "manifests/")
}

// call runs do at the file server, unless a fault prevents that.
func (c *connection) call(ctx context.Context, verb, name string, do func(context.Context) error) error {
	c.waitIfFrozen(verb + " " + name)
	unaware := c.frozenBy.Load() != nil
	if unaware {
		ctx = context.WithoutCancel(ctx)
	}
	latency := c.plan.backups.latency
	if c.slow.Load() > 0 {
		latency = 2 * time.Second
	}
	if err := throttle.Sleep(ctx, rand.N(latency)); err != nil {
		return err
	}
	if c.process.dead.Load() && !unaware {
		return syscall.ENOTCONN
	}
	if c.failing.Load() > 0 && rand.N(50) == 0 {
		c.count(countFailedCall)
		return syscall.ENOTCONN
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	err := do(context.WithoutCancel(ctx))
	changes := verb == "create" || verb == "delete"
	commits := isCommit(name)
	if d := c.damage.Load(); d != nil && changes && err == nil && d.file.Name == name {
		c.damage.Store(nil) // the file was replaced or deleted
	}
	if c.survivor != nil {
		c.mount(c.survivor)
		err = syscall.ESTALE
	} else if c.losingResponses.Load() > 0 && changes && (commits && rand.N(3) == 0 || rand.N(50) == 0) {
		c.count(countLostResponse)
		err = syscall.ETIMEDOUT
	}
	c.changed = c.changed || changes
	if changes && (commits || err != nil) {
		c.logf("repo", "%s: %s %s: %v", c.process.machine.name, verb, name, err)
	}
	return err
}

func (c *connection) Create(ctx context.Context, name string, data []byte) error {
	began := time.Now()
	return c.call(ctx, "create", name, func(ctx context.Context) error {
		if c.checkpoint.to.IsZero() {
			c.checkpoint.to = began
		}
		switch folder, id := path.Split(name); folder {
		case "manifests/":
			c.known[id] = &knownBackup{checkpoint: c.checkpoint}
		case "progress/":
			c.count(countProgress)
		}
		return c.Target.Create(ctx, name, data)
	})
}

func (c *connection) CreateExclusive(ctx context.Context, name string, data []byte) error {
	return c.call(ctx, "create", name, func(ctx context.Context) error {
		err := c.Target.CreateExclusive(ctx, name, data)
		if err == nil && strings.HasPrefix(name, "heads/") {
			if heads, _ := c.Target.List(ctx, "heads"); len(filter(keysOf(heads), func(h string) bool { return h > name })) > 0 {
				c.count(countStaleHead)
			}
			c.checkRetention()
			c.checkDurable()
		}
		return err
	})
}

func (c *connection) ReadAt(ctx context.Context, name string, dst []byte, offset int64) error {
	return c.call(ctx, "read", name, func(ctx context.Context) error { return c.Target.ReadAt(ctx, name, dst, offset) })
}

func (c *connection) List(ctx context.Context, folder string) (files map[string]int64, err error) {
	err = c.call(ctx, "list", folder+"/", func(ctx context.Context) (err error) {
		if folder == "" {
			c.checkpoint = interval{from: time.Now()}
		}
		files, err = c.Target.List(ctx, folder)
		return err
	})
	return files, err
}

func (c *connection) Delete(ctx context.Context, name string) error {
	return c.call(ctx, "delete", name, func(ctx context.Context) error { return c.Target.Delete(ctx, name) })
}

// Close checks what the connection has left, because a damaged backup would expire before an audit.
func (c *connection) Close() {
	c.Target.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changed {
		c.checkBackups(false)
	}
	if f := c.frozenBy.Load(); f != nil {
		f.finish()
	}
}

// freeze stops a writer at one of its calls.
type freeze struct {
	// The call is the one that comes skip calls after the first whose description begins with from.
	from    string
	skip    atomic.Int64
	reached atomic.Bool

	frozen chan *process
	thawed chan struct{}
	finish func() // reports that the writer has ended
}

// freezePoints lists the steps of a backup. The calls of the commit are few, so a uniform choice
// among all calls would rarely hit them.
var freezePoints = []string{"list keys/", "list /", "create ", "create metadata/", "create manifests/", "create heads/", "create heads/", "delete "}

func (c *connection) waitIfFrozen(call string) {
	if f := c.nextFreeze.Load(); f != nil && c.frozenBy.Load() == nil && !c.process.dead.Load() {
		if strings.HasPrefix(call, f.from) {
			f.reached.Store(true)
		}
		if f.reached.Load() && f.skip.Add(-1) < 0 && c.nextFreeze.CompareAndSwap(f, nil) {
			c.logf("fault", "the backup of %s is frozen before: %s", c.process.machine.name, call)
			c.frozenBy.Store(f)
			f.frozen <- c.process
		}
	}
	if f := c.frozenBy.Load(); f != nil {
		<-f.thawed
	}
}

func makesBackups(x *storm) bool { return x.plan.has(repoBackups) }

// freezeWriter freezes a backup, lets another leader or process make further backups, and then lets
// the first one continue.
func (x *storm) freezeWriter() func() {
	r := x.home.repository
	finished := make(chan struct{})
	f := &freeze{from: pick(x.rng, freezePoints), frozen: make(chan *process, 1), thawed: make(chan struct{}), finish: sync.OnceFunc(func() { close(finished) })}
	f.skip.Store(int64(x.rng.IntN(pick(x.rng, []int{1, 4, 4, 12}))))
	r.nextFreeze.Store(f)
	go r.request()
	var writer *process
	select {
	case writer = <-f.frozen:
	case <-time.After(10 * time.Second):
		if r.nextFreeze.CompareAndSwap(f, nil) {
			return nil
		}
		writer = <-f.frozen
	}
	x.noteOverlap(fault{}, restartAfter)
	transfer, further := x.home.clustered() && x.rng.IntN(3) > 0, 1+x.rng.IntN(3)
	if !transfer {
		writer.machine.endProcess(writer, nil)
	}
	go func() {
		defer close(f.thawed)
		if transfer {
			x.home.minikv("raft", "transfer")
		}
		for began := time.Now(); further > 0 && time.Since(began) < 30*time.Second; time.Sleep(time.Second) {
			if r.request() {
				x.count(countOvertaken)
				further--
			}
		}
		x.logf("fault", "the frozen backup of %s continues", writer.machine.name)
	}()
	return func() {
		select {
		case <-finished:
		case <-time.After(2 * time.Minute): // a fatal error may have blocked the writer forever
		}
		if writer.dead.Load() {
			r.copyWrote.Store(true)
		}
	}
}

// disturbCalls activates a fault of single calls, and requests a backup for it to hit.
func (r *repository) disturbCalls(active *atomic.Int64) func() {
	active.Add(1)
	go r.request()
	return func() { active.Add(-1) }
}

func (x *storm) failRepository() func() {
	return x.home.repository.disturbCalls(&x.home.repository.failing)
}
func (x *storm) slowRepository() func() {
	return x.home.repository.disturbCalls(&x.home.repository.slow)
}

func (x *storm) loseRepositoryResponses() func() {
	return x.home.repository.disturbCalls(&x.home.repository.losingResponses)
}

func (x *storm) cutRepositoryPower() func() {
	r := x.home.repository
	r.changesUntilPowerCut.Store(int64(1 + x.rng.IntN(120)))
	go r.request()
	return func() { r.changesUntilPowerCut.Store(0) }
}

func (x *storm) fillRepository() func() {
	r := x.home.repository
	undo := r.leaveFree(pick(x.rng, []int64{0, 16 << 10, 256 << 10}))
	go r.request()
	return undo
}

// leaveFree fills the disk of the repository, apart from some bytes.
func (r *repository) leaveFree(bytes int64) (undo func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	u, err := r.files.GetDiskUsage(repositoryPath)
	r.must(err, "measuring the repository")
	r.files.SetCapacity(int64(u.UsedBytes) + bytes)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.files.SetCapacity(0)
	}
}

// duringBackup requests a backup, and calls begin between two of its calls or soon after it. The
// returned function calls end. Both run under the lock of the repository.
func (x *storm) duringBackup(begin, end func()) func() {
	r := x.home.repository
	go r.request()
	time.Sleep(x.randomDuration(30 * x.plan.backups.latency))
	r.mu.Lock()
	defer r.mu.Unlock()
	begin()
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		end()
	}
}

// interruptRepository lets all reads fail with the error of a bad sector, while files can still be
// listed, written and deleted. The store must not take that for damage.
func (x *storm) interruptRepository() func() {
	r := x.home.repository
	return x.duringBackup(func() { r.outages++ }, func() { r.outages-- })
}

// moveRepository unmounts the disk of the repository, and later mounts a new one with copies of its
// files. The store must continue there without minikv repo adopt.
func (x *storm) moveRepository() func() {
	r := x.home.repository
	return x.duringBackup(func() { r.mounted.mount(repositoryPath, nil) }, func() {
		if stray := regularFiles(r.mounted.FS, repositoryPath); len(stray) > 0 {
			r.failf("the store has written to the empty mount point of the repository: %v", stray)
		}
		r.mount(r.copyFiles())
	})
}

// copyFiles returns a new disk with the files of the repository, but not its empty folders.
func (r *repository) copyFiles() *vfs.Mem {
	files := vfs.NewMem()
	to, err := target.Open(context.Background(), target.Location{Dir: repositoryPath}, target.Access{FS: files})
	r.must(err, "opening the new disk")
	defer to.Close()
	for _, name := range regularFiles(r.files, repositoryPath) {
		data, err := vfs.ReadFile(r.files, name, diskBytesMax)
		r.must(err, "reading "+name)
		r.must(to.Create(context.Background(), strings.TrimPrefix(name, repositoryPath+"/"), data), "copying "+name)
	}
	return files
}
