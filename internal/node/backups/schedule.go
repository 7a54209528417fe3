package backups

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/throttle"
)

// tickEvery is how often the Service checks whether it leads, and whether a backup is due.
const tickEvery = 250 * time.Millisecond

// The time between checks of an S3 server is recheckEvery for each recheckBytes of the repository,
// because each check lists all files, and providers charge for that.
const (
	recheckEvery = 5 * time.Minute
	recheckBytes = 100 << 30
)

// retryPause is the pause after a backup has failed, or the repository could not be read.
var retryPause = throttle.Backoff{First: 5 * time.Second, Max: 15 * time.Minute}

// Run makes the scheduled backups whenever this node leads, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	defer s.rescuer.close()
	for s.settings.On() && ctx.Err() == nil {
		if leading, cancel, err := s.Coordinator.WhileLeading(ctx); err == nil {
			s.lead(leading)
			cancel()
		}
		// Other leaders may change the repository. A requested backup can outlast the term, so what it
		// learns afterwards is forgotten too.
		s.learn(func(k *knowledge) { *k = knowledge{} })
		_ = throttle.Sleep(ctx, tickEvery) // the loop checks ctx
	}
}

func (s *Service) lead(ctx context.Context) {
	for ; ctx.Err() == nil; _ = throttle.Sleep(ctx, s.untilCheck()) {
		k, running := s.snapshot()
		next, scheduled := s.next(&k)
		switch {
		case running != nil || s.Coordinator.Ready() != nil || time.Now().Before(k.retryAt):
		case !k.read || k.unusable != nil || s.recheckIsDue(&k):
			s.refresh(ctx)
		case scheduled && !next.After(s.Now()):
			// The result is logged, and shown by the status.
			_, _ = s.makeBackup(ctx, new(ops.RepoBackupRequest), func(any) error { return nil }, scheduledCheckPercent(s.settings.Every))
		}
	}
}

// untilCheck returns the time until the leader next checks the schedule.
func (s *Service) untilCheck() time.Duration {
	k, _ := s.snapshot()
	next, scheduled := s.next(&k)
	dueSoon := scheduled && next.Sub(s.Now()) < time.Second
	if !k.read || dueSoon {
		return tickEvery
	}
	return throttle.Align(time.Second)
}

// next returns when the next backup is due, and reports whether there is a schedule.
func (s *Service) next(k *knowledge) (due time.Time, scheduled bool) {
	// If the last backup is far in the future, a clock was wrong, and its age is unknown.
	const clockSkewMax = 15 * time.Minute
	due = s.Now()
	if last := k.last(); last != nil && k.failure == nil && !last.Damaged && last.Time.Before(due.Add(min(clockSkewMax, s.settings.Every))) {
		due = last.Time.Add(s.settings.Every)
	}
	return due, s.settings.Every > 0
}

// refresh reads the list of backups, and finds out whether this store can write the next one.
func (s *Service) refresh(ctx context.Context) {
	if s.busy.LockContext(ctx) != nil {
		return
	}
	defer s.busy.Unlock()
	_, _ = s.checkRepository(ctx) // the status shows a failure
}

// recheckIsDue reports whether it is time to read the list of backups again. A directory is read
// only on demand, so that its disk can sleep.
func (s *Service) recheckIsDue(k *knowledge) bool {
	interval := recheckEvery * time.Duration(1+k.bytes/recheckBytes)
	return s.settings.To.Server != "" && time.Since(k.checked) > interval
}

// noteUsable records why the repository cannot be written to, or nil, unless ctx has ended.
func (s *Service) noteUsable(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	s.learn(func(k *knowledge) {
		// An outage says nothing about the backups, but these errors do.
		if errors.Is(err, backuprepo.ErrNoRepository) || errs.Is(err, errs.Corrupt) {
			k.contents = contents{}
		}
		switch {
		case err != nil:
			if k.unusable == nil || k.unusable.Error() != err.Error() {
				s.Log.Warn("cannot use the backup repository", zap.Error(err))
			}
			k.postpone()
		case k.unusable != nil:
			k.pause, k.retryAt = 0, time.Time{}
		}
		k.unusable = err
	})
}

func (k *knowledge) postpone() {
	k.pause = retryPause.Next(k.pause)
	k.retryAt = time.Now().Add(k.pause)
}
