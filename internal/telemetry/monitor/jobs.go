package monitor

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// The limits on the jobs of one node. They keep the file with the job records below 4 MiB.
const (
	jobsRunningMax   = 8
	jobsKept         = 20 // records of finished jobs
	findingsMax      = 200
	findingsBytesMax = 128 << 10
)

const (
	jobSaveEvery = 30 * time.Second // between saves of a job that reports progress
	// jobStartWait is how long Start waits before it returns, so that it can report a job that fails
	// immediately, such as for a missing bucket.
	jobStartWait = 200 * time.Millisecond
)

var (
	errCanceled = errors.New("canceled")
	errShutdown = errors.New("the node was shut down")
)

// Jobs runs the background jobs of one node, and keeps their records in a file. It is safe for
// concurrent use.
type Jobs struct {
	node string
	fs   vfs.FS
	path string
	log  *zap.Logger

	saving sync.Mutex // orders the writes of the file; taken before mu
	mu     sync.Mutex
	jobs   []*job // oldest first
	closed bool
}

type job struct {
	ops.JobInfo // guarded by Jobs.mu
	owner       *Jobs
	cancel      context.CancelCauseFunc
	done        chan struct{} // closed once the job's outcome is recorded
	saved       time.Time
	bytes       int // total size of the findings
}

// OpenJobs loads the job records from a file. A job that was running when its process died is
// marked as interrupted.
func OpenJobs(node string, fs vfs.FS, path string, log *zap.Logger) *Jobs {
	j := &Jobs{node: node, fs: fs, path: path, log: log}
	records, err := readJobRecords(fs, path)
	if err != nil && !vfs.IsNotExist(err) {
		log.Warn("cannot read the records of earlier jobs", zap.String("file", path), zap.Error(err))
		return j
	}
	ended := make(chan struct{})
	close(ended)
	for _, r := range records {
		r.Node = node
		if r.State == ops.JobRunning {
			r.State, r.Error = ops.JobInterrupted, "the node stopped before the job had finished"
		}
		j.jobs = append(j.jobs, &job{JobInfo: r, cancel: func(error) {}, done: ended})
	}
	return j
}

func readJobRecords(fs vfs.FS, path string) (records []ops.JobInfo, err error) {
	b, err := vfs.ReadFile(fs, path, 16<<20)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(b, &records)
	return records, err
}

// Start runs an operation through caller in the background, and returns the job's record.
func (j *Jobs) Start(q *ops.JobStartRequest, caller ops.Caller) (*ops.JobInfo, error) {
	spec, _ := ops.Find(q.Operation) // the request has already been validated
	ctx, cancel := context.WithCancelCause(context.Background())
	newJob := &job{owner: j, cancel: cancel, done: make(chan struct{}), saved: time.Now(), JobInfo: ops.JobInfo{
		ID: strings.ToLower(rand.Text()[:12]), Operation: q.Operation, Request: q.Request, Node: j.node,
		State: ops.JobRunning, Started: time.Now(),
	}}
	if err := j.admit(newJob); err != nil {
		cancel(nil)
		return nil, err
	}
	go func() {
		defer close(newJob.done)
		defer cancel(nil)
		j.log.Info("a job has started", zap.String("id", newJob.ID), zap.String("operation", spec.Name))
		j.save()
		result, err := caller.Operate(ctx, spec, q.Request, newJob)
		state := newJob.end(result, err, context.Cause(ctx))
		j.save()
		j.log.Info("a job has ended", zap.String("id", newJob.ID), zap.String("operation", spec.Name), zap.String("state", state), zap.Error(err))
	}()
	wait := time.NewTimer(jobStartWait)
	defer wait.Stop()
	select {
	case <-newJob.done:
	case <-wait.C:
		// The record must be on disk before the job is reported to the client, so that a crash cannot
		// lose it.
		j.save()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return new(newJob.JobInfo), nil
}

func (j *Jobs) admit(one *job) error {
	const op = "job/start"
	j.mu.Lock()
	defer j.mu.Unlock()
	running := 0
	for _, other := range j.jobs {
		if other.State != ops.JobRunning {
			continue
		}
		running++
		if other.Operation == one.Operation && bytes.Equal(other.Request, one.Request) {
			return errs.E(op, errs.Conflict, "the same job is already running, with the ID %s; wait for it or cancel it", other.ID)
		}
	}
	switch {
	case j.closed:
		return errs.E(op, errs.Unavailable, "the node %s is shutting down", j.node)
	case running >= jobsRunningMax:
		return errs.E(op, errs.SlowDown, "the node %s already runs %d jobs; wait for one or cancel it", j.node, jobsRunningMax)
	}
	surplus := len(j.jobs) - running - jobsKept + 1
	j.jobs = append(slices.DeleteFunc(j.jobs, func(old *job) bool {
		if old.State == ops.JobRunning || surplus <= 0 {
			return false
		}
		surplus--
		return true
	}), one)
	return nil
}

// Event implements ops.Sink.
func (one *job) Event(event []byte) error {
	one.owner.mu.Lock()
	if finding := applyEvent(&one.JobInfo, event); finding != nil && len(one.Findings) < findingsMax && one.bytes < findingsBytesMax {
		one.Findings, one.bytes = append(one.Findings, finding), one.bytes+len(finding)
	}
	one.owner.mu.Unlock()
	if time.Since(one.saved) >= jobSaveEvery {
		one.saved = time.Now()
		one.owner.save()
	}
	return nil
}

// Chunk implements ops.Sink.
func (*job) Chunk([]byte) error { return nil }

// end records the job's outcome. stopped is the cause of the cancellation of the job's context, or
// nil.
func (one *job) end(result []byte, err, stopped error) (state string) {
	one.owner.mu.Lock()
	defer one.owner.mu.Unlock()
	one.Ended = new(time.Now())
	switch {
	case stopped == errCanceled:
		one.State = ops.JobCanceled
	case stopped != nil:
		one.State, one.Error = ops.JobInterrupted, stopped.Error()
	case err == nil:
		one.State = ops.JobFinished
		one.Result, one.Progress = result, result
		one.Problems = hasProblems(one.Operation, result)
	case errs.Is(err, errs.IndeterminateResult), errs.Is(err, errs.NotLeader), errs.Is(err, errs.NotProposed):
		one.State, one.Error = ops.JobInterrupted, failureReason(err)
	default:
		one.State, one.Error = ops.JobFailed, errs.Plain(err)
	}
	return one.State
}

// save writes all records to the file. A failure is only logged, because jobs such as compaction
// must work on a full disk.
func (j *Jobs) save() {
	j.saving.Lock()
	defer j.saving.Unlock()
	j.mu.Lock()
	records := make([]ops.JobInfo, len(j.jobs))
	for i, one := range j.jobs {
		records[i] = one.JobInfo
	}
	j.mu.Unlock()
	if err := writeJobRecords(j.fs, j.path, records); err != nil {
		j.log.Warn("cannot save the records of jobs; they are kept in memory", zap.Error(err))
	}
}

func writeJobRecords(fs vfs.FS, path string, records []ops.JobInfo) error {
	b, err := json.Marshal(records)
	if err != nil {
		return err
	}
	return vfs.AtomicWriteFile(fs, path, b, 0o600)
}

// list returns the record with the given ID, including its findings. If id is empty, it returns all
// records without their findings.
func (j *Jobs) list(id string) (records []ops.JobInfo) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for _, one := range j.jobs {
		r := one.JobInfo
		if id == "" {
			r.Findings = nil
		}
		if id == "" || id == r.ID {
			records = append(records, r)
		}
	}
	return records
}

// stop cancels the job with the given ID, or all jobs if id is empty. It waits until they have
// ended or ctx is canceled.
func (j *Jobs) stop(ctx context.Context, id string, why error) {
	j.mu.Lock()
	jobs := slices.DeleteFunc(slices.Clone(j.jobs), func(one *job) bool { return id != "" && one.ID != id })
	j.mu.Unlock()
	for _, one := range jobs {
		one.cancel(why)
	}
	for _, one := range jobs {
		select {
		case <-one.done:
		case <-ctx.Done():
		}
	}
}

// Close interrupts the running jobs and waits for them.
func (j *Jobs) Close() error {
	j.mu.Lock()
	j.closed = true
	j.mu.Unlock()
	j.stop(context.Background(), "", errShutdown)
	return nil
}
