package rebalance

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"minikv/coordinator/meta"
	"minikv/coordinator/redundancy"
	"minikv/coordinator/upkeep"
	"minikv/internal/errs"
	"minikv/internal/meta/metaquery"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/internal/throttle"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
	"minikv/proto/volumepb"
)

// Volumes is the interface through which the Mover calls volumes, which it identifies by number.
type Volumes interface {
	// Fence makes a volume refuse prepares for the shard that have an older shard epoch. It returns
	// nil when all such prepares in flight have ended.
	Fence(ctx context.Context, volume, shard, shards uint32, epoch uint64) error
	// ListShard returns up to limit of the shard's blobs on a volume, starting after the given blob. A
	// shorter page marks the end. It returns an error if any part of the list cannot be read.
	ListShard(ctx context.Context, volume, shard, shards uint32, after object.BlobID, limit int) ([]object.BlobInfo, error)
	// Fetch makes a volume copy blobs from other volumes and verify them. One call is limited to
	// object.FetchBlobsMax blobs and object.CareBytesMax bytes.
	Fetch(ctx context.Context, volume uint32, wants []object.Want) ([]object.Fetched, error)
}

// Metadata is the Mover's access to the coordinator's state machine. New also accepts a plain
// upkeep.Metadata, but a rebuild then waits until all missing rows of its shard are repaired.
type Metadata interface {
	upkeep.Metadata
	// ProposeTogether puts commands into one log entry, and returns the result of each.
	ProposeTogether(ctx context.Context, commands ...*metapb.Command) ([]*metapb.Result, error)
}

// Config configures a Mover. Up must be set.
type Config struct {
	Log   *zap.Logger
	Clock upkeep.Clock
	// Up reports whether a volume has been heard from recently.
	Up func(volume uint32) bool
	// Started, if not nil, returns when a volume's process started, by Clock. It returns false if the
	// volume has not reported its start.
	Started func(volume uint32) (time.Time, bool)
	// Spread starts a rebalancing whenever the volumes are unevenly full.
	Spread bool
	Policy Policy
	// Report returns a volume's last heartbeat, or nil if there was none, and the heartbeat's time by
	// Clock. If Report is nil, all disks are assumed to have free space.
	Report func(*metapb.VolumeRow) (*coordpb.NodeVolume, time.Time)
	// Digests returns a summary of the blobs that a volume holds in each shard. If it is nil, all
	// shards are assumed to be of equal size.
	Digests func(ctx context.Context, volume *metapb.VolumeRow, shards uint32) ([]object.ShardDigest, error)
	// Probe requests the load statistics of a volume. If it is nil, no volume counts as slow or
	// overloaded.
	Probe func(ctx context.Context, volume uint32) (*volumepb.StatsReply, error)
	// Goal, if not nil, returns the goal of a store whose layout has just been read. Raise is then
	// required, and raises the replication factor.
	Goal  func(context.Context, *metapb.Layout) (redundancy.Goal, error)
	Raise func(ctx context.Context, to uint32) error
	// Replaced, if not nil, returns the volumes for which an operator has added a replacement.
	Replaced func() []uint32
	// Idle, if not nil, reports whether clients are idle, so that upkeep.IdleRate replaces
	// BytesPerSecondDefault.
	Idle func() bool
	// Applied, if not nil, returns the index of the newest applied log entry. While that stays the
	// same and nothing is left to move, Run takes fewer steps.
	Applied func() uint64
	// MovesMax is the most shards that move concurrently. Zero means 8.
	MovesMax int
}

// Limits and intervals of the Mover.
const (
	movesMaxDefault = 8
	// BytesPerSecondDefault is the rate limit that all moves share, unless an operator sets another.
	BytesPerSecondDefault = 64 << 20
	stepEvery             = time.Second
	retryAfter            = 2 * time.Second // the delay before a failed move is retried
	clearPages            = 16              // the most pages of missing rows that clearObsoleteRows reads in a step
	releasesMax           = 64              // releases are proposed concurrently, so that they share log entries
	clearPage             = 1000
)

// Mover plans and carries out shard moves while its coordinator is the leader. Each Raft term needs
// a new Mover.
type Mover struct {
	metadata  upkeep.Metadata
	volumes   Volumes
	cfg       Config
	transfers upkeep.Transfers

	pace *throttle.Pace
	wake chan struct{}
	wg   sync.WaitGroup // counts the jobs and other background goroutines

	verifying atomic.Bool // see startVerifying

	mu          sync.Mutex // guards the following fields
	paused      bool
	jobs        map[uint32]*job
	failed      map[uint32]failedMove
	finished    map[uint32]uint64 // by shard, the shard epoch of its last completed move
	verified    map[uint32]uint64 // by shard, the shard epoch at which its only member was verified
	progress    Progress
	rate        rate                      // bytes copied per second
	work        rate                      // bytes checked or copied per second, plus moveCost for each move
	rebuilds    map[uint32]*throttle.Pace // the rate limiter of each volume that receives rebuilt pieces
	clearCursor *metapb.MissingRow        // where clearObsoleteRows resumes
	measured    measurement
	loads       loads
	receipts    []receipt
	fresh       map[uint32]bool // volumes that had no shards when the current rebalancing began
	// The following fields hold the results of the last step.
	replaced     []uint32      // see Config.Replaced
	claimed      []uint32      // see Claimed; the slice is replaced, never modified
	claimedAt    time.Duration // when claimed was last replaced
	rows         []*metapb.VolumeRow
	missing      missingByShard
	goal         redundancy.Goal
	notes        []string
	pending      bool // an automatic rebalancing is about to start
	limit        int64
	volumeStates string

	// Only Step uses the following fields.
	trigger trigger
	logged  map[string]loggedBlock // by Cause.Kind
}

// New returns a Mover. Call Run to start it.
func New(m upkeep.Metadata, v Volumes, cfg Config) *Mover {
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	if cfg.Clock == nil {
		cfg.Clock = upkeep.RealClock{}
	}
	if cfg.MovesMax == 0 {
		cfg.MovesMax = movesMaxDefault
	}
	if cfg.Report == nil {
		cfg.Report = func(*metapb.VolumeRow) (*coordpb.NodeVolume, time.Time) { return &coordpb.NodeVolume{}, time.Time{} }
	}
	cfg.Policy.Delay = cmp.Or(cfg.Policy.Delay, 10*time.Minute)
	cfg.Policy.SlowWindow = cmp.Or(cfg.Policy.SlowWindow, time.Minute)
	cfg.Policy.LoadWindow = cmp.Or(cfg.Policy.LoadWindow, time.Hour)
	return &Mover{
		rebuilds: map[uint32]*throttle.Pace{}, loads: loads{}, fresh: map[uint32]bool{}, limit: BytesPerSecondDefault,
		metadata: m, volumes: v, cfg: cfg, transfers: upkeep.Transfers{ClientsIdle: cfg.Idle},
		pace: throttle.New(cfg.Clock, BytesPerSecondDefault), wake: make(chan struct{}, 1),
		jobs: map[uint32]*job{}, failed: map[uint32]failedMove{},
		finished: map[uint32]uint64{}, verified: map[uint32]uint64{},
	}
}

// Run calls Step repeatedly until ctx ends, and then waits for the running jobs.
func (m *Mover) Run(ctx context.Context) {
	defer m.wg.Wait()
	if m.cfg.Probe != nil {
		m.wg.Go(func() { m.watchLoad(ctx) })
	}
	var r rest
	for {
		if !m.skipsStep(&r) {
			if err := m.Step(ctx); err != nil && ctx.Err() == nil {
				m.cfg.Log.Debug("cannot move shards now", zap.Error(err))
			}
		}
		select {
		case <-m.wake:
			r = rest{}
		case <-m.cfg.Clock.After(stepEvery):
		case <-ctx.Done():
			return
		}
	}
}

// Step reads the layout once and acts on it. It cancels moves that cannot finish, starts new moves,
// and releases volumes that have left their shards. The blobs are copied in the background.
func (m *Mover) Step(ctx context.Context) error {
	const op = "rebalance.Step"
	l, err := metaquery.Layout(ctx, m.metadata.Read)
	if err != nil || len(l.GetPools()) == 0 {
		return errs.Wrap(op, err)
	}
	counts, err := m.missingCounts(ctx)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if err := m.readGoal(ctx, l); err != nil {
		return errs.Wrap(op, err)
	}
	m.applySettings(l.GetRebalance())
	m.countUnderReplicated(l, counts)
	m.observe(ctx, l, counts)
	f := m.facts(l)
	if err := m.resumeWrites(ctx, f); err != nil {
		return errs.Wrap(op, err)
	}
	if err := m.cancelHopeless(ctx, f); err != nil {
		return errs.Wrap(op, err)
	}
	notes, err := m.adjustShares(ctx, f)
	if err != nil {
		return errs.Wrap(op, err)
	}
	waiting, err := m.startIfUneven(ctx, f)
	if err != nil {
		return errs.Wrap(op, err)
	}
	if waiting != "" {
		notes = append(notes, waiting)
	}
	m.mu.Lock()
	m.notes, m.pending = notes, waiting != ""
	m.mu.Unlock()
	if err := m.startMoves(ctx, f); err != nil {
		return errs.Wrap(op, err)
	}
	if err := m.release(ctx, f); err != nil {
		return errs.Wrap(op, err)
	}
	if err := m.clearObsoleteRows(ctx, l, counts); err != nil {
		return errs.Wrap(op, err)
	}
	return errs.Wrap(op, m.grow(ctx, f))
}

func limitOf(r *metapb.RebalanceRow) int64 {
	return int64(min(cmp.Or(r.GetBytesPerSecond(), BytesPerSecondDefault), math.MaxInt64))
}

// currentLimit is like limitOf, but raises the default while clients are idle.
func (m *Mover) currentLimit(r *metapb.RebalanceRow) int64 {
	if r.GetBytesPerSecond() == 0 && m.cfg.Idle != nil && m.cfg.Idle() {
		return upkeep.IdleRate
	}
	return limitOf(r)
}

// applySettings applies the operator's rate limit and pause setting.
func (m *Mover) applySettings(r *metapb.RebalanceRow) {
	limit := m.currentLimit(r)
	m.pace.Set(limit)
	m.mu.Lock()
	m.paused, m.limit = r.GetPaused(), limit
	for _, p := range m.rebuilds {
		p.Set(m.limit)
	}
	m.mu.Unlock()
}

func (m *Mover) propose(ctx context.Context, c *metapb.Command) (*metapb.Result, error) {
	return upkeep.Propose(ctx, m.metadata, "rebalance.Mover", c)
}

// cancelHopeless cancels the moves that cannot or should not finish: those with a target that is
// down or not in the state VolumeIn, those to a disk that has become too full (unless they restore
// redundancy), those that lead away from the pool's replication factor, and those that are stuck.
func (m *Mover) cancelHopeless(ctx context.Context, f *facts) error {
	l, usable := f.layout, map[uint32]bool{}
	for _, v := range l.Volumes {
		usable[v.Number] = v.State == meta.VolumeIn && !f.volumes[v.Number].down
	}
	for _, row := range layout.All(l) {
		if !meta.Moving(row) {
			continue
		}
		must := (&job{row: row}).targets()
		wanted := meta.Towards(len(row.Members), len(meta.Next(row)), replicationOf(l, row))
		wanted = wanted && (f.restores(row) || !slices.ContainsFunc(row.Joining, func(v uint32) bool { return f.volumes[v].disk.Short() }))
		if wanted && !m.stuck(row, usable) && !slices.ContainsFunc(must, func(v uint32) bool { return !usable[v] }) {
			continue
		}
		canceled, err := m.cancel(ctx, row)
		if err != nil {
			return err
		}
		layout.Set(l, canceled)
	}
	return nil
}

// cancel cancels the move of a shard, and returns the shard's new row.
func (m *Mover) cancel(ctx context.Context, row *metapb.ShardRow) (*metapb.ShardRow, error) {
	cancel := &metapb.CancelJoin{Shard: row.Shard, Epoch: row.Epoch}
	r, err := m.propose(ctx, &metapb.Command{Op: &metapb.Command_CancelJoin{CancelJoin: cancel}})
	if err != nil {
		return nil, err
	}
	m.cfg.Log.Info("a shard move was canceled",
		zap.Uint32("shard", row.Shard), zap.Uint32s("joining", row.Joining), zap.Uint32s("leaving", row.Leaving))
	m.mu.Lock()
	defer m.mu.Unlock()
	if j := m.jobs[row.Shard]; j != nil {
		j.cancel()
	}
	if failed := m.failed[row.Shard]; failed.blocked() {
		failed.retryAt = m.cfg.Clock.Now().Add(retryCanceled)
		m.failed[row.Shard] = failed
	}
	return r.GetShard(), nil
}

// stuck reports whether a blocked move has been failing for cancelAfter. A move that has copied
// everything and only waits for the repair of usable volumes is not stuck, because any other move
// would have to wait as well.
func (m *Mover) stuck(row *metapb.ShardRow, usable map[uint32]bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.failed[row.Shard]
	blocked := f.blocked() && f.epoch == row.Epoch
	retrying := m.jobs[row.Shard] != nil
	if !blocked || m.paused || retrying || m.cfg.Clock.Now().Sub(f.since) < cancelAfter {
		return false
	}
	return !f.at.finished || slices.ContainsFunc(meta.Next(row), func(v uint32) bool { return !usable[v] })
}

// startMoves resumes the moves that are recorded in the layout, and starts planned moves up to
// Config.MovesMax. It ends a rebalancing when no move is left.
func (m *Mover) startMoves(ctx context.Context, f *facts) error {
	l := f.layout
	spread := l.GetRebalance().GetRunning()
	p := f.plan(spread).blockFailing(f.failing)
	for _, move := range p.running {
		m.startJob(ctx, l, layout.Shard(l, move.Shard))
	}
	moves := p.ready()
	// Shards that have lost the most members move first.
	slices.SortStableFunc(moves, func(a, b Move) int { return cmp.Compare(b.lost, a.lost) })
	m.recordPlan(p, l.GetRebalance())
	m.logBlocks(p.blocks)
	retries, retrying := m.dueRetries(f, p)
	if l.GetRebalance().GetPaused() {
		return nil
	}
	if spread && len(p.running)+len(moves)+len(p.retries) == 0 && !p.unfinished {
		done := false
		_, err := m.propose(ctx, &metapb.Command{Op: &metapb.Command_SetRebalance{SetRebalance: &metapb.SetRebalance{Running: &done}}})
		m.cfg.Log.Info("the shards are balanced")
		return err
	}
	first := func(moves []Move, n int) []Move { return moves[:min(len(moves), max(0, n))] }
	moves = slices.Concat(first(retries, max(1, m.cfg.MovesMax/2)-retrying), moves)
	// The moves belong to different shards and groups, so they are proposed concurrently to share log
	// entries.
	var g errgroup.Group
	for _, move := range first(moves, m.cfg.MovesMax-len(p.running)-retrying) {
		if row := layout.Shard(l, move.Shard); meta.Moving(row) {
			m.startJob(ctx, l, row)
			continue
		}
		g.Go(func() error { return m.join(ctx, l, move) })
	}
	return g.Wait()
}

// join records a planned move in the shard's row, and starts its job.
func (m *Mover) join(ctx context.Context, l *metapb.Layout, move Move) error {
	row, err := m.proposeJoin(ctx, move)
	if errs.Is(err, errs.Conflict) { // The layout has changed since the move was planned.
		return nil
	}
	if err != nil {
		return err
	}
	m.cfg.Log.Debug("a shard move has started", zap.Uint32("shard", move.Shard), zap.Uint32s("joining", move.Joining),
		zap.Uint32s("leaving", move.Leaving), zap.String("reason", move.Reason.Detail))
	m.startJob(ctx, l, row)
	return nil
}

func (m *Mover) proposeJoin(ctx context.Context, move Move) (*metapb.ShardRow, error) {
	r, err := m.propose(ctx, &metapb.Command{Op: &metapb.Command_JoinShard{JoinShard: &metapb.JoinShard{
		Shard: move.Shard, Epoch: move.Epoch, Joining: move.Joining, Leaving: move.Leaving,
	}}})
	return r.GetShard(), err
}

// startJob starts a job for a moving shard. It does nothing if moves are paused, too many jobs run,
// the shard already has a job or has just failed, or the move has finished since the layout was
// read.
func (m *Mover) startJob(ctx context.Context, l *metapb.Layout, row *metapb.ShardRow) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now, failed := m.cfg.Clock.Now(), m.failed[row.Shard]
	acceptsJobs := !m.paused && len(m.jobs) < m.cfg.MovesMax && ctx.Err() == nil
	if !acceptsJobs || m.jobs[row.Shard] != nil || now.Before(failed.retryAt) {
		return
	}
	if epoch, ok := m.finished[row.Shard]; ok && epoch == row.Epoch {
		return
	}
	j := &job{m: m, row: row, pool: l.Pools[0], volumes: slices.Clone(l.Volumes), epoch: l.GetCluster().GetEpoch(), at: position{began: now}}
	j.replacing = slices.ContainsFunc(j.leaving(), func(v uint32) bool { return slices.Contains(m.replaced, v) })
	if layout.IsSlot(row.Shard) {
		j.slot = &slotMove{group: slices.Clone(layout.Group(l, row.Shard))}
	}
	if failed.epoch == row.Epoch && !failed.at.began.IsZero() {
		j.at = failed.at
	}
	m.jobs[row.Shard] = j
	ctx, j.cancel = context.WithCancel(ctx)
	m.wg.Go(func() {
		defer j.cancel()
		err := j.run(ctx)
		m.recordOutcome(ctx, j, err)
	})
}

// recordOutcome removes a job that has ended, and records its success or the position at which to
// resume it.
func (m *Mover) recordOutcome(ctx context.Context, j *job, err error) {
	m.mu.Lock()
	delete(m.jobs, j.row.Shard)
	now, failed := m.cfg.Clock.Now(), m.failed[j.row.Shard]
	switch {
	case err == nil:
		delete(m.failed, j.row.Shard)
		m.finished[j.row.Shard] = j.row.Epoch
		m.progress.Moved++
		m.progress.movedBytes += j.at.bytes
		m.work.add(now, moveCost)
	case ctx.Err() != nil || errors.Is(err, errPaused): // The job was interrupted, which does not count as a failure.
		failed.epoch, failed.at = j.row.Epoch, j.at
		failed.leaving = j.leaving()
		failed.since = now
		m.failed[j.row.Shard] = failed
	default:
		m.failed[j.row.Shard] = failed.withFailure(j, err, now)
	}
	m.mu.Unlock()
	switch {
	case err == nil:
		m.cfg.Log.Debug("a shard moved", zap.Uint32("shard", j.row.Shard), zap.Uint32s("joined", j.row.Joining), zap.Int64("bytes", j.at.bytes))
		select {
		case m.wake <- struct{}{}:
		default:
		}
	case ctx.Err() == nil && !failed.blocked(): // logBlocks reports the failures of blocked moves.
		m.cfg.Log.Info("cannot move a shard now", zap.Uint32("shard", j.row.Shard), zap.Error(err))
	}
}

// startedSince reports whether a volume's process is known to have started after the given time.
// The caller must hold m.mu.
func (m *Mover) startedSince(volume uint32, since time.Time) bool {
	if m.cfg.Started == nil {
		return false
	}
	at, known := m.cfg.Started(volume)
	return known && at.After(since)
}

// replicationOf returns the number of members that a shard should have.
func replicationOf(l *metapb.Layout, row *metapb.ShardRow) uint32 {
	return layout.Pool(l, layout.PoolOf(row.Shard)).GetReplication()
}

// formerMembers returns the volumes that have left the shard but keep its blobs until they are
// released.
func formerMembers(row *metapb.ShardRow) (out []uint32) {
	for _, v := range row.Leaving {
		if !slices.Contains(row.Members, v) {
			out = append(out, v)
		}
	}
	return out
}
