// Package worker runs the background tasks that exactly one gateway at a time should carry out.
//
// Each worker has a row in the metadata, with its holder, its turn and its position. Every gateway
// reads all rows regularly. It claims a worker that has work and is free, is held by its own node
// (which has restarted), or has stopped making progress. A claim begins a new turn, and the
// coordinators refuse the progress of older turns. So a frozen holder does no harm to the row, but
// it may repeat a step: tasks must be safe to repeat.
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
	"minikv/internal/object"
	"minikv/internal/pace"
	"minikv/proto/metapb"
)

// Timing of workers, in multiples of Config.Every.
const (
	staleAfter  = 15 // a holder with work that has not advanced for so long loses its worker
	unableDelay = 3  // a gateway that cannot run a worker waits so much longer than those that can
	backoffMax  = 10 // the longest pause after failures; the first is a quarter
)

const (
	errorBytesMax = 1024        // of the error in a worker's row
	releaseWait   = time.Second // for the coordinators, when the gateway stops
)

// Task is one kind of worker.
type Task struct {
	// Name is that of the task's worker for the whole store. The workers of buckets are named Name,
	// a slash, and anything.
	Name string
	// Store says that the whole store has such a worker, which its first claim creates. The workers
	// of buckets are created by the commands that need them.
	Store bool
	// HasWork is called with every reading of the rows, on every gateway.
	HasWork func(row *metapb.WorkerRow, all *metapb.WorkersAnswer) bool
	// CanRun returns why this gateway cannot run a worker, which it then leaves to others. If none
	// takes it, the reason shows in its row. CanRun may be nil.
	CanRun func(row *metapb.WorkerRow) error
	// Run does the work that is there, and advances the turn at least every 10 s while it does. It
	// is called again when there is work, or after a pause if it has failed.
	Run func(ctx context.Context, t *Turn) error
}

// Config of Run.
type Config struct {
	Meta  metadata.Store
	Node  string // names this gateway as a holder
	Tasks []Task
	Log   *zap.Logger
	Every time.Duration // between two readings of the rows; 0: one second
}

// runner is the state of Run.
type runner struct {
	Config
	workers map[string]*workerState // by bucket id and name
	running sync.WaitGroup
}

// workerState is what this gateway knows of one worker.
type workerState struct {
	beat     uint64
	activeAt time.Time     // when it last advanced or had no work, by the steady clock
	done     chan struct{} // closed when the task has returned; nil: it was never started

	// While the task runs, these belong to its goroutine.
	turn    *Turn // nil: this gateway does not hold the worker
	backoff time.Duration
	retryAt time.Time
}

// Run claims and runs workers until ctx ends. Then it releases those that it holds.
func Run(ctx context.Context, cfg Config) {
	cfg.Every = cmp.Or(cfg.Every, time.Second)
	r := &runner{Config: cfg, workers: map[string]*workerState{}}
	tick := time.NewTicker(r.Every)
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

// poll reads the rows and starts the tasks that are due. Below the format level of workers it does
// nothing, so that it never raises the level.
func (r *runner) poll(ctx context.Context) {
	if r.Meta.Layout().GetCluster().GetLevel() < object.LevelWorkers {
		return
	}
	a, err := r.Meta.Read(ctx, &metapb.Query{Q: &metapb.Query_Workers{Workers: &metapb.WorkersQuery{}}})
	if err != nil {
		return // the metadata client logs outages
	}
	seen := map[string]bool{}
	for _, task := range r.Tasks {
		for _, row := range rowsOf(task, a.GetWorkers()) {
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

// rowsOf returns the workers of a task.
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

// startIfDue starts a worker's task if it has work and this gateway holds it, or may claim it.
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
		s.turn.row = row // it has what became of commands whose answers were lost
	}
	claimable := row.Node == "" || row.Node == r.Node || now.Sub(s.activeAt) >= staleAfter*r.Every
	var unable error
	if task.CanRun != nil {
		unable = task.CanRun(row)
	}
	if !hasWork || !claimable || now.Before(s.retryAt) && unable == nil || unable != nil && !r.shouldReportUnable(row, now.Sub(s.activeAt), unable) {
		return
	}
	s.done = make(chan struct{})
	r.running.Go(func() {
		defer close(s.done)
		r.runTask(ctx, task, row, s, unable)
	})
}

// shouldReportUnable reports whether a gateway that cannot run a worker should say so in its row,
// because no other has taken it and the row does not explain why.
func (r *runner) shouldReportUnable(row *metapb.WorkerRow, idle time.Duration, why error) bool {
	switch row.Node {
	case r.Node:
		return true
	case "":
		return row.Error != errs.Message(why) && idle >= unableDelay*r.Every
	}
	return row.Error == "" && idle >= (staleAfter+unableDelay)*r.Every
}

// runTask claims a worker if necessary, runs its task once, and records a failure in its row. If
// this gateway is unable to run it, it records that and releases the worker.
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
		_ = t.propose(ctx, op) // otherwise the next reading finds it again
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
			_ = t.Advance(ctx, nil) // the next progress clears the error, too
		}
	default:
		if s.backoff == 0 {
			r.Log.Warn("a background task failed; it will be retried", zap.String("worker", row.Name), zap.Error(err))
		}
		s.backoff = pace.Backoff{First: r.Every / 4, Max: backoffMax * r.Every}.Next(s.backoff)
		s.retryAt = time.Now().Add(pace.Jitter(s.backoff))
		t.fail(ctx, err)
	}
}

// release lets other gateways take over at once.
func (r *runner) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, releaseWait)
	defer cancel()
	for _, s := range r.workers {
		if t := s.turn; t != nil {
			op := t.Progress(nil)
			op.Release, op.Error, op.ErrorKind = true, t.row.Error, t.row.ErrorKind
			_ = t.propose(ctx, op) // otherwise they do when it is stale
		}
	}
}
