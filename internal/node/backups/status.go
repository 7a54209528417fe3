package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/telemetry"
	"minikv/internal/throttle"
)

// knowledge is what a leader has learned about the repository during its term.
type knowledge struct {
	contents

	unusable error // why the repository cannot be opened or written to
	failure  error // why the last backup has failed
	upkeep   error // see backuprepo.Committed
	pause    time.Duration
	retryAt  time.Time
}

// contents is what the repository had at the last check or commit.
type contents struct {
	read    bool
	checked time.Time
	backups []ops.RepoBackupInfo // oldest first
	bytes   int64
	since   time.Time
}

func (k *knowledge) last() *ops.RepoBackupInfo {
	if len(k.backups) == 0 {
		return nil
	}
	return &k.backups[len(k.backups)-1]
}

func (k *knowledge) lastGood() *ops.RepoBackupInfo {
	for _, b := range slices.Backward(k.backups) {
		if len(b.Lacks) == 0 && !b.Damaged {
			return &b
		}
	}
	return nil
}

func (s *Service) learn(change func(*knowledge)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.known)
}

// snapshot returns the current knowledge, and the progress of a running backup or load.
func (s *Service) snapshot() (knowledge, *ops.RepoProgress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running == nil {
		return s.known, nil
	}
	return s.known, s.running.progress()
}

// activity is a running backup or load.
type activity struct {
	backuprepo.Counts
	step  atomic.Value // a string
	total atomic.Int64
	// send passes an event to the client. It may be called concurrently.
	send func(ops.RepoEvent) error
}

func (a *activity) progress() *ops.RepoProgress {
	done := a.Scanned.Load()
	return &ops.RepoProgress{
		Step: a.step.Load().(string), DoneBytes: done, TotalBytes: max(done, a.total.Load()),
		CopiedBlobs: a.CopiedBlobs.Load(), CopiedBytes: a.CopiedBytes.Load(), WrittenBytes: a.Written.Load(),
	}
}

// perform runs f as the only activity. The client sees its progress, and until then that of the
// activity that it waits for.
func (s *Service) perform(ctx context.Context, progress ops.Progress, f func(context.Context, *activity) error) error {
	var reports sync.WaitGroup
	defer reports.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var sending throttle.Mutex
	a := &activity{send: func(e ops.RepoEvent) error {
		sending.Lock()
		defer sending.Unlock()
		return progress(e)
	}}
	a.step.Store("reading the repository")
	reports.Go(func() {
		for throttle.Sleep(ctx, ops.ProgressEvery) == nil {
			if _, running := s.snapshot(); running != nil && a.send(ops.RepoEvent{Progress: running}) != nil {
				cancel()
			}
		}
	})
	if err := s.busy.LockContext(ctx); err != nil {
		return err
	}
	defer s.busy.Unlock()
	s.setRunning(a)
	defer s.setRunning(nil)
	return f(ctx, a)
}

func (s *Service) setRunning(a *activity) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running = a
}

func (s *Service) status() *ops.RepoStatusAnswer {
	if !s.settings.On() {
		return new(ops.RepoStatusAnswer)
	}
	k, running := s.snapshot()
	a := &ops.RepoStatusAnswer{
		Repository: s.settings.To.String(), EverySeconds: int64(s.settings.Every / time.Second), Read: k.read,
		Backups: len(k.backups), Bytes: k.bytes, Last: k.last(), LastGood: k.lastGood(), Running: running,
	}
	if k.read {
		a.Checked = new(k.checked.UTC())
	}
	if s.cluster().GetLoading() { // the status of the store explains this
		return a
	}
	if next, scheduled := s.next(&k); scheduled && k.read && k.unusable == nil && running == nil {
		a.Next = new(s.Now().Add(max(next.Sub(s.Now()), time.Until(k.retryAt), 0)).UTC())
	}
	a.Problems = append(s.backupProblems(&k), k.repositoryProblems()...)
	return a
}

func problem(kind ops.ProblemKind, remedy, format string, args ...any) ops.Problem {
	return ops.Problem{Code: kind.Code, Health: kind.Health, Message: fmt.Sprintf(format, args...), Remedy: remedy}
}

// backupProblems explains why there is no recent and complete backup.
func (s *Service) backupProblems(k *knowledge) (all []ops.Problem) {
	switch err := cmp.Or(k.unusable, k.failure); {
	case errors.As(err, new(adoptionError)):
		all = append(all, problem(ops.ProblemBackupNotAdopted, "", "%s", errs.Plain(err)))
	case err != nil:
		all = append(all, problem(ops.ProblemBackupFailing, "", "backups fail: %s", errs.Plain(err)))
	}
	if last := k.last(); last != nil && len(last.Lacks) > 0 {
		all = append(all, problem(ops.ProblemBackupIncomplete, "", "the backup %s lacks %s", last.ID, strings.Join(last.Lacks, "; ")))
	}
	since := k.since
	if good := k.lastGood(); good != nil {
		since = good.Time
	}
	if every := s.settings.Every; !since.IsZero() && every > 0 && s.Now().Sub(since) > 2*every {
		when := since.UTC().Format("2006-01-02 15:04 MST")
		all = append(all, problem(ops.ProblemBackupTooOld, "", "there has been no complete backup since %s", when))
	}
	return all
}

// repositoryProblems returns the problems that a new backup does not end.
func (k *knowledge) repositoryProblems() (all []ops.Problem) {
	var damaged []string
	for _, b := range k.backups {
		if b.Damaged {
			damaged = append(damaged, b.ID)
		}
	}
	if len(damaged) > 0 {
		all = append(all, problem(ops.ProblemBackupDamaged, "", "%d of the %d backups have missing or damaged files, most recently %s: see minikv repo verify",
			len(damaged), len(k.backups), damaged[len(damaged)-1]))
	}
	if k.upkeep != nil {
		all = append(all, problem(ops.ProblemBackupUpkeep, "", "in the backup repository, %s", errs.Plain(k.upkeep)))
	}
	return all
}

// Samples returns the metrics of the backups. Only the leader knows their results.
func (s *Service) Samples() []telemetry.Sample {
	if !s.settings.On() {
		return nil
	}
	all := []telemetry.Sample{telemetry.BackupInterval.Sample(s.settings.Every.Seconds())}
	if s.Coordinator.Ready() != nil {
		return all
	}
	a := s.status()
	running, progress := 0.0, new(ops.RepoProgress)
	if a.Running != nil {
		running, progress = 1, a.Running
	}
	all = append(all, telemetry.BackupProblems.Sample(float64(len(a.Problems))), telemetry.BackupRunning.Sample(running),
		telemetry.BackupProgress.Sample(float64(progress.DoneBytes), "done"),
		telemetry.BackupProgress.Sample(float64(progress.TotalBytes), "total"))
	if a.Read {
		all = append(all, telemetry.BackupsRetained.Sample(float64(a.Backups)), telemetry.BackupRepositoryBytes.Sample(float64(a.Bytes)))
	}
	if a.LastGood != nil {
		all = append(all, telemetry.BackupLastSuccess.Sample(float64(a.LastGood.Time.Unix())))
	}
	return all
}
