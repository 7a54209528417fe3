package coordinator

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator/consensus"
	"minikv/coordinator/meta"
	"minikv/coordinator/register"
	"minikv/coordinator/repair"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// Coordinator is one coordinator, leading or not.
type Coordinator struct {
	*Topology

	cfg      Config
	node     *consensus.Node
	space    *spaceMonitor
	registry register.Register

	foundingProblem atomic.Pointer[string]    // why there is no cluster yet, while this coordinator leads; nil: nothing is known to be wrong
	lostEntries     atomic.Pointer[entryLoss] // nil: nothing that this coordinator knows of
	founded         atomic.Bool
	// levelUsed is a command level that the cluster was seen to use; it never falls.
	levelUsed atomic.Uint32
	levelLock chan struct{}    // 1: full while a higher level is asked about and proposed, and while an older coordinator becomes a member
	repair    *repair.Queue    // nil: nothing is repaired
	comparer  *repair.Comparer // as repair
	locator   *repair.Locator  // as repair

	meteredLock chan struct{} // 1: full while a metered command is proposed on a full disk
	handover    handover
	scrubber    scrubber

	held           heldCache
	entryAges      entryAges
	epochAge       epochAge
	clock          clockState
	limitCheckLock chan struct{} // 1: full while a command is checked against the limits

	ctx       context.Context // ends with Close
	cancel    context.CancelFunc
	wg        sync.WaitGroup
	closeOnce sync.Once
	closeErr  error

	collectMu      pace.Mutex // held while the deletion queue is gone through; guards what follows
	queuePlace     upkeep.Place
	backlog        atomic.Bool            // the last step left rows that are due and can be collected
	clusterID      atomic.Pointer[[]byte] // nil until it is known; reading it decodes the whole layout
	skipDelayUntil atomic.Int64           // of the steady clock: see hurried
	bucketsCounted atomic.Bool            // all buckets were, or are from their beginning
	collectAt      time.Duration          // when the next step is due
}

// Open opens the folder and starts. It does not wait for a leader: see WaitReady.
func Open(ctx context.Context, cfg Config) (*Coordinator, error) {
	const op = "coordinator.Open"
	if err := ctx.Err(); err != nil {
		return nil, errs.Wrap(op, err)
	}
	if err := cfg.setDefaults(); err != nil {
		return nil, err
	}
	if err := vfs.MkdirAll(cfg.FS, cfg.Dir, 0o700); err != nil {
		return nil, errs.Wrap(op, err)
	}
	c := &Coordinator{cfg: cfg, levelLock: make(chan struct{}, 1), meteredLock: make(chan struct{}, 1), limitCheckLock: make(chan struct{}, 1)}
	c.scrubber.lock = make(chan struct{}, 1)
	c.space = newSpaceMonitor(&c.cfg)
	c.entryAges.delay = cfg.QueueDelay
	c.collectAt = cfg.Clock.Elapsed() + collectPause(cfg.QueueDelay, upkeep.Collected{}, false)
	c.epochAge.fs, c.epochAge.name = cfg.FS, cfg.FS.PathJoin(cfg.Dir, tickFileName)
	c.clock.started, c.clock.startedAt = cfg.Clock.Now().Round(0), cfg.Clock.Elapsed()
	c.locator = c.newLocator()
	c.repair, c.comparer = c.newRepair(), c.newComparer()
	c.Topology = &Topology{cfg: &c.cfg, meta: c, heartbeats: &c.registry.Volumes, replaced: c.replacedVolumes}
	if cfg.LevelOf != nil {
		c.Topology.checkUpgraded = func(ctx context.Context) error {
			return c.checkCoordinatorsSupport(ctx, "coordinator.Rebalance", object.LevelWorkers)
		}
	}
	if c.comparer != nil {
		c.Topology.startedAt = c.comparer.StartedAt
	}
	o := cfg.Raft
	o.FS, o.Dir, o.Log, o.KV, o.Fatal, o.Now = cfg.FS, cfg.Dir, cfg.Log, cfg.KV, cfg.Fatal, c.entryTime
	o.Bootstrap = o.Transport == nil
	var err error
	if c.node, err = consensus.Open(o); err != nil {
		return nil, errs.Wrap(op, err)
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.readClock() // notes the trusted time
	c.wg.Go(c.leaderLoop)
	c.wg.Go(func() { c.watchTrustedTime(c.ctx) })
	c.wg.Go(func() { c.watchEntryAges(c.ctx) })
	c.wg.Go(func() { c.reclaim(c.ctx) })
	if cfg.ScrubRegularly {
		c.wg.Go(func() { c.scrubRegularly(c.ctx) })
	}
	return c, nil
}

// Propose has c applied and gives its recorded result; refusals are results. errs.NotLeader,
// errs.NotProposed and errs.StorageFull, errs.Outdated: it surely never was and will be proposed.
// errs.IndeterminateResult: it may take effect, now or later.
func (c *Coordinator) Propose(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	return c.proposeIfRoom(ctx, cmd)
}

// ProposeTogether has the commands applied by one log entry, and gives their recorded results. It
// is only for commands that need no format level and are admitted on a full disk.
func (c *Coordinator) ProposeTogether(ctx context.Context, commands ...*metapb.Command) ([]*metapb.Result, error) {
	for _, cmd := range commands {
		if meta.LevelOf(cmd) > 1 || admissionOf(cmd) != admitted {
			return nil, errs.E("coordinator.ProposeTogether", errs.Invalid, "%T must be proposed alone", cmd.Op)
		}
	}
	return c.node.ProposeTogether(ctx, commands...)
}

// proposeAllowed proposes a command if the cluster's format level allows it.
func (c *Coordinator) proposeAllowed(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
	if err := c.enforceLimits(ctx, cmd); err != nil {
		return nil, err
	}
	done, err := c.allowLevel(ctx, "coordinator.Propose", cmd)
	if errs.Is(err, errs.Outdated) {
		return nil, err
	}
	if err != nil {
		return nil, errs.WrapKind("coordinator.Propose", errs.NotProposed, err)
	}
	defer done()
	return c.node.Propose(ctx, cmd)
}

// Read answers q linearizably. errs.NotLeader, errs.Unavailable: ask again, perhaps elsewhere.
func (c *Coordinator) Read(ctx context.Context, q *metapb.Query) (*metapb.Answer, error) {
	return c.node.Read(ctx, q)
}

// RunStates tells whether the runs are alive, for volumes that want to drop prepared blobs. The
// answer stands at or after the entry that moved the horizon to the value it names (L2).
func (c *Coordinator) RunStates(ctx context.Context, bases []object.RunBase) (*metapb.RunStatesAnswer, error) {
	const op = "coordinator.RunStates"
	q := &metapb.RunStatesQuery{Bases: make([][]byte, len(bases))}
	for i := range bases {
		q.Bases[i] = bases[i][:]
	}
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_RunStates{RunStates: q}})
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	r := a.GetRunStates()
	if r == nil || len(r.States) != len(bases) || a.Index < r.HorizonIndex {
		return nil, errs.E(op, errs.Other, "the response at index %d does not match the query", a.Index)
	}
	return r, nil
}

// Ready is nil when this coordinator leads, has applied everything from before its term
// and a cluster exists.
func (c *Coordinator) Ready() error {
	if _, err := c.node.Ready(); err != nil {
		return err
	}
	if !c.founded.Load() {
		return errs.E("coordinator.Ready", errs.Unavailable, "the cluster is not initialized yet")
	}
	return nil
}

// WaitReady waits until Ready is nil.
func (c *Coordinator) WaitReady(ctx context.Context) error {
	for {
		changed := c.node.Changed()
		err := c.Ready()
		if err == nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return errs.WrapKind("coordinator.WaitReady", errs.Unavailable, err)
		case <-c.ctx.Done():
			return errs.E("coordinator.WaitReady", errs.Unavailable, "closed")
		}
	}
}

// Status is what operators want to know.
type Status struct {
	consensus.Status
	Ready        bool
	StorageFull  bool
	Lacking      uint64 // bytes that must become free before writes are taken again
	LostEntries  uint64 // decided ones of which a node had heard and that this leader never had; 0: it knows of none
	Searching    bool   // the leader does not know yet whether the shard table says where the data is
	ClockWarning string // why the leader does not go by its wall clock; empty: it does
	Waiting      string // why there is no cluster yet, on the leader; empty: nothing is known to be wrong
}

// Status is taken without waiting.
func (c *Coordinator) Status() Status {
	short, lacking := c.space.state()
	st := Status{Status: c.node.Status(), Ready: c.Ready() == nil, StorageFull: short, Lacking: lacking}
	if st.Ready {
		st.ClockWarning = c.readClock().warning()
		st.Searching = c.locator != nil && !c.locator.Searched()
	}
	if why := c.foundingProblem.Load(); why != nil {
		st.Waiting = *why
	}
	if l := c.lostEntries.Load(); l != nil && l.term == st.Term {
		st.LostEntries = l.entries
	}
	return st
}

// Hash is that of the replicated rows, for comparing replicas.
func (c *Coordinator) Hash() ([32]byte, error) { return c.node.Hash() }

// Snapshot takes one now, for tests and operators.
func (c *Coordinator) Snapshot() error { return c.node.Snapshot(c.ctx) }

// Close ends the duties, lets proposals finish for some seconds and closes the files. It
// is safe to call again.
func (c *Coordinator) Close() error {
	c.closeOnce.Do(func() {
		c.cancel()
		c.wg.Wait()
		c.epochAge.persist(c.cfg.Clock.Elapsed())
		c.closeErr = c.node.Close()
	})
	return c.closeErr
}

func (c *Coordinator) layout(ctx context.Context) (*metapb.Layout, error) {
	a, err := c.Read(ctx, &metapb.Query{Q: &metapb.Query_Layout{Layout: &metapb.LayoutQuery{}}})
	return a.GetLayout(), err
}

// leaderLoop founds the cluster and runs the duties of each term that this coordinator leads.
func (c *Coordinator) leaderLoop() {
	for {
		changed := c.node.Changed()
		if term, err := c.node.Ready(); err == nil {
			c.leadTerm(term)
		}
		select {
		case <-changed:
		case <-c.ctx.Done():
			return
		}
	}
}

const foundRetry = 200 * time.Millisecond

// leadTerm runs until this coordinator no longer leads the term.
func (c *Coordinator) leadTerm(term uint64) {
	ctx, cancel := context.WithCancel(c.ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	defer c.foundingProblem.Store(nil)
	c.registry.Volumes.Begin(c.cfg.Clock.Now())
	wg.Go(func() {
		c.awaitTermEnd(ctx, term)
		cancel()
	})
	for last := ""; ; {
		err := c.foundIfEmpty(ctx)
		if err == nil {
			break
		}
		why := errs.Message(err)
		c.foundingProblem.Store(&why)
		if now := err.Error(); now != last {
			last = now
			logAt := c.cfg.Log.Warn
			if errs.Is(err, errs.Unavailable) || errs.Is(err, errs.NotLeader) { // volumes have yet to join, or another one leads by now
				logAt = c.cfg.Log.Info
			}
			logAt("cannot read or initialize the cluster yet", zap.Error(err))
		}
		select {
		case <-c.cfg.Clock.After(foundRetry):
		case <-ctx.Done():
			return
		}
	}
	c.foundingProblem.Store(nil)
	c.node.Announce()
	c.runDuties(ctx)
}

// awaitTermEnd returns when the term is no longer ours.
func (c *Coordinator) awaitTermEnd(ctx context.Context, term uint64) {
	for {
		changed := c.node.Changed()
		if now, err := c.node.Ready(); err != nil || now != term {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}
