// Package worker runs the background tasks that only one gateway at a time should carry out.
//
// A [Task] is a kind of worker. Each worker has a row in the metadata, with its holder (the gateway
// that runs it), its turn and its position. Every gateway polls all rows. It claims a worker that
// has work and is free, is held by its own node (which has restarted), or has stopped making
// progress. A claim begins a new [Turn], and the coordinators refuse the progress of older turns. A
// frozen holder therefore cannot damage the row, but it may repeat a step, so tasks must be safe to
// repeat.
//
// Begin reading at [Run].
package worker

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/gateway/metadata"
	"minikv/internal/errs"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Timing of workers, in multiples of Config.Every.
const (
	// staleAfter is how long a holder with work may fail to advance before another gateway may claim
	// its worker.
	staleAfter = 15
	// unableDelay is how much longer than other gateways a gateway that cannot run a worker waits
	// before it claims the worker to record the reason.
	unableDelay = 3
	// backoffMax is the longest pause after failures. The first pause is a quarter of Config.Every.
	backoffMax = 10
)

const (
	errorBytesMax = 1024        // limits the error text in a worker's row
	releaseWait   = time.Second // timeout for releasing the workers at shutdown
)

// Task is one kind of worker.
type Task struct {
	// Name is the name of the task's store-wide worker. The name of a bucket's worker consists of
	// Name, a slash and any suffix.
	Name string
	// Store is true if the task has a store-wide worker, whose row is created by the first claim. The
	// workers of buckets are created by the commands that need them.
	Store bool
	// HasWork reports whether a worker has work to do. Every gateway calls it on each poll of the
	// rows.
	HasWork func(row *metapb.WorkerRow, all *metapb.WorkersAnswer) bool
	// CanRun, if not nil, returns an error if this gateway cannot run a worker. The gateway then
	// leaves the worker to other gateways, and stores the error in the worker's row if none of them
	// claims it.
	CanRun func(row *metapb.WorkerRow) error
	// Run does the pending work, and must advance the turn at least every 10 s while it does. It is
	// called again when there is more work, or after a pause if it has failed.
	Run func(ctx context.Context, t *Turn) error
}

// Config is the configuration of Run.
type Config struct {
	Meta  metadata.Store
	Node  string // names this gateway as a holder
	Tasks []Task
	Log   *zap.Logger
	// Every is the interval at which the rows are polled. Zero means one second.
	Every time.Duration
}

// runner is the state of Run.
type runner struct {
	Config
	workers map[string]*workerState // keyed by bucket id and worker name
	running sync.WaitGroup
}

// workerState is this gateway's view of one worker.
type workerState struct {
	// beat is the row's Beat in the last poll. It changes whenever the row does.
	beat uint64
	// activeAt is when the worker last advanced or had no work, by the monotonic clock.
	activeAt time.Time
	// done is closed when the task has returned. It is nil if the task was never started.
	done chan struct{}

	// While the task runs, only its goroutine uses the following fields.
	turn    *Turn // nil if this gateway does not hold the worker
	backoff time.Duration
	retryAt time.Time
}

// Run claims and runs workers until ctx ends. It then releases the workers that it holds.
func Run(ctx context.Context, cfg Config) {
	cfg.Every = cmp.Or(cfg.Every, time.Second)
	r := &runner{Config: cfg, workers: map[string]*workerState{}}
	tick := throttle.NewTicker(r.Every)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			r.poll(ctx)
		case <-ctx.Done():
			r.running.Wait()
			r.release(context.WithoutCancel(ctx))
			return
		}
	}
}

// poll reads the rows of all workers and starts the tasks that are due.
func (r *runner) poll(ctx context.Context) {
	a, err := r.Meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{}}})
	if err != nil {
		return // the metadata client logs outages
	}
	seen := map[string]bool{}
	for _, task := range r.Tasks {
		for _, row := range rowsOf(task, a.GetWorkers()) {
			// The workers of buckets contact other servers.
			if len(row.BucketId) > 0 && r.Meta.Layout().GetCluster().GetIsolated() {
				continue
			}
			key := string(row.BucketId) + row.Name
			seen[key] = true
			if r.workers[key] == nil {
				r.workers[key] = &workerState{activeAt: time.Now()}
			}
			r.startIfDue(ctx, task, row, r.workers[key], task.HasWork(row, a.GetWorkers()))
		}
	}
	for key, s := range r.workers {
		if !seen[key] && !s.isBusy() {
			delete(r.workers, key)
		}
	}
}

// rowsOf returns the rows of a task's workers. It adds an empty row for a store-wide worker that
// has never been claimed.
func rowsOf(task Task, all *metapb.WorkersAnswer) (rows []*metapb.WorkerRow) {
	needsStoreRow := task.Store
	for _, row := range all.GetWorkers() {
		if name, _, _ := strings.Cut(row.Name, "/"); name == task.Name {
			rows, needsStoreRow = append(rows, row), needsStoreRow && len(row.BucketId) > 0
		}
	}
	if needsStoreRow {
		rows = append(rows, &metapb.WorkerRow{Name: task.Name})
	}
	return rows
}

func (s *workerState) isBusy() bool {
	select {
	case <-s.done:
		return false
	default:
		return s.done != nil
	}
}

// startIfDue starts a worker's task if the worker has work, and this gateway holds it or may claim
// it.
func (r *runner) startIfDue(ctx context.Context, task Task, row *metapb.WorkerRow, s *workerState, hasWork bool) {
	now := time.Now()
	if row.Beat != s.beat || !hasWork {
		s.beat, s.activeAt = row.Beat, now
	}
	if s.isBusy() {
		return
	}
	if s.turn != nil && (row.Turn != s.turn.row.Turn || row.Node != r.Node) {
		s.turn = nil
	} else if s.turn != nil {
		// The stored row also reflects commands whose responses were lost.
		s.turn.row = row
	}
	claimable := row.Node == "" || row.Node == r.Node || now.Sub(s.activeAt) >= staleAfter*r.Every
	var unable error
	if task.CanRun != nil {
		unable = task.CanRun(row)
	}
	if !hasWork || !claimable {
		return
	}
	// The wait for a retry does not delay the report that this gateway cannot run the task.
	due := !now.Before(s.retryAt)
	if unable != nil {
		due = r.shouldReportUnable(row, now.Sub(s.activeAt), unable)
	}
	if !due {
		return
	}
	s.done = make(chan struct{})
	r.running.Go(func() {
		defer close(s.done)
		r.runTask(ctx, task, row, s, unable)
	})
}

// shouldReportUnable reports whether a gateway that cannot run a worker should store the reason in
// the worker's row. That is the case if the gateway holds the worker itself, or if no other gateway
// has taken the worker in time and the row does not explain why.
func (r *runner) shouldReportUnable(row *metapb.WorkerRow, idle time.Duration, why error) bool {
	switch row.Node {
	case r.Node:
		return true
	case "":
		return row.Error != errs.Message(why) && idle >= unableDelay*r.Every
	}
	return row.Error == "" && idle >= (staleAfter+unableDelay)*r.Every
}

// runTask claims a worker if necessary, runs its task once, and stores a failure in its row. If
// unable is not nil, runTask stores that error instead and releases the worker.
func (r *runner) runTask(ctx context.Context, task Task, row *metapb.WorkerRow, s *workerState, unable error) {
	if s.turn == nil {
		res, err := r.Meta.Do(ctx, &metapb.Command{Op: &metapb.Command_ClaimWorker{ClaimWorker: &metapb.ClaimWorker{
			BucketId: row.BucketId, Name: row.Name, Node: r.Node, Beat: row.Beat,
		}}})
		if err != nil {
			return // another gateway was faster, or there is no leader
		}
		s.turn = &Turn{meta: r.Meta, row: res.GetWorker()}
	}
	t := s.turn
	if unable != nil {
		op := t.Progress(nil)
		op.Release, s.turn = true, nil
		SetError(op, unable)
		// If the proposal fails, a later poll tries again.
		_ = t.propose(ctx, op)
		return
	}
	err := task.Run(ctx, t)
	switch {
	case ctx.Err() != nil:
	case errs.Is(err, errs.Conflict):
		s.turn = nil
	case err == nil:
		if s.backoff > 0 {
			r.Log.Info("a background task works again", zap.String("worker", row.Name))
		}
		s.backoff = 0
		if t.row.Error != "" {
			// If this call fails, the task's next progress clears the error.
			_ = t.Advance(ctx, nil)
		}
	default:
		if s.backoff == 0 {
			r.Log.Warn("a background task failed; it will be retried", zap.String("worker", row.Name), zap.Error(err))
		}
		s.backoff = throttle.Backoff{First: r.Every / 4, Max: backoffMax * r.Every}.Next(s.backoff)
		s.retryAt = time.Now().Add(throttle.Jitter(s.backoff))
		t.fail(ctx, err)
	}
}

// release releases this gateway's workers, so that other gateways can take over immediately.
func (r *runner) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()
	for _, s := range r.workers {
		if t := s.turn; t != nil {
			op := t.Progress(nil)
			op.Release = true
			op.Error, op.ErrorKind = t.row.Error, t.row.ErrorKind
			// If the release fails, another gateway takes over when the worker has become stale.
			_ = t.propose(ctx, op)
		}
	}
}
