package origin

import (
	"cmp"
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/pace"
)

const (
	folderPollEvery = time.Second      // how often the worker looks for work, and for more space
	folderLogEvery  = 10 * time.Second // how often it logs its progress
)

var folderRetry = pace.Backoff{First: time.Second, Max: 15 * time.Minute}

// folderJob is what the worker remembers about a bucket.
type folderJob struct {
	*pass
	surveyed bool
	size     size
	copied   uint64 // the bucket's CopiedKeys at the survey
	pause    time.Duration
	retryAt  time.Time
}

// RunFolderCopy copies the buckets from MinIO's folder until ctx ends, the smallest first. It
// starts only on a bucket that fits as a whole.
func (s *Store) RunFolderCopy(ctx context.Context) {
	jobs := map[string]*folderJob{}
	for listed, changed := false, false; s.folder != nil && ctx.Err() == nil; _ = pace.Sleep(ctx, folderPollEvery) {
		if listed && !s.anyOrigin.Load() {
			continue
		}
		warned := changed
		if changed = s.CheckFolderUnchanged(ctx) == ErrFolderChanged; changed {
			if !warned {
				s.folder.Log.Warn("nothing is copied until the loss changes is accepted; see minikv status", zap.Error(ErrFolderChanged))
			}
			continue
		}
		select {
		case s.folder.turn <- struct{}{}:
		case <-ctx.Done():
			return
		}
		turn, cancel := context.WithCancel(ctx)
		s.folder.mu.Lock()
		s.folder.interrupt = cancel
		s.folder.mu.Unlock()
		listed = s.copyFolderBuckets(turn, jobs) == nil
		cancel()
		<-s.folder.turn
	}
}

// takeTurn interrupts the worker, and waits for the passes of other operators.
func (f *folder) takeTurn(ctx context.Context) error {
	for {
		f.mu.Lock()
		f.interrupt()
		f.mu.Unlock()
		select {
		case f.turn <- struct{}{}:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(folderPollEvery): // the worker may have begun another turn
		}
	}
}

// copyFolderBuckets does what can be done at present. jobs is indexed by bucket ID.
func (s *Store) copyFolderBuckets(ctx context.Context, jobs map[string]*folderJob) error {
	all, err := s.Buckets(ctx)
	var due []*folderJob
	for _, named := range all {
		f, err := s.folderNamed(ctx, named.Name)
		if err != nil {
			return err
		}
		if f == nil {
			continue
		}
		j := cmp.Or(jobs[string(f.row.Id)], new(folderJob))
		jobs[string(f.row.Id)] = j
		if f.state().State != ops.FolderHeld && !time.Now().Before(j.retryAt) && j.succeeded(ctx, j.prepare(ctx, f)) {
			due = append(due, j)
		}
	}
	slices.SortStableFunc(due, func(a, b *folderJob) int { return cmp.Compare(a.size.bytes, b.size.bytes) })
	for _, j := range due {
		j.succeeded(ctx, j.copyIfFits(ctx))
	}
	return err
}

// prepare begins a new pass, and surveys the bucket unless its size is known.
func (j *folderJob) prepare(ctx context.Context, f *folderBucket) (err error) {
	logged := time.Now()
	j.pass, err = f.newPass(nil, func(ops.OriginCopied) error {
		if time.Since(logged) >= folderLogEvery {
			logged = time.Now()
			j.s.folder.Log.Info(j.state().Text())
		}
		return nil
	})
	if copied := f.state().CopiedKeys; err == nil && (!j.surveyed || copied != j.copied) {
		j.size, err = j.survey(ctx)
		j.surveyed, j.copied = err == nil, copied
	}
	return err
}

func (j *folderJob) copyIfFits(ctx context.Context) error {
	missing, err := j.s.folder.space.missing(ctx, j.size)
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return err
	}
	if missing > 0 {
		before := j.state()
		if now := j.update(func(c *ops.FolderCopy) { c.State, c.MissingBytes = ops.FolderNoSpace, missing }); before.State != now.State {
			j.s.folder.Log.Warn(now.Text())
		}
		return nil
	}
	j.log().Info("copying from MinIO's folder", zap.Uint64("keys", j.size.keys), zap.Uint64("bytes", j.size.bytes))
	lost, err := j.run(ctx, j.size, false)
	for _, l := range lost {
		j.log().Warn("the bucket keeps MinIO's folder as its origin until you accept a loss", zap.String("loss", l.Property), zap.String("cause", l.Reason))
	}
	if err == nil && j.totals.Failed > 0 {
		err = errs.E("", errs.Unavailable, "%d keys could not be copied or read back", j.totals.Failed)
	}
	return err
}

// succeeded reports whether err is nil. After a failure, it postpones the job.
func (j *folderJob) succeeded(ctx context.Context, err error) bool {
	if err != nil && ctx.Err() == nil {
		j.pause = folderRetry.Next(j.pause)
		j.retryAt, j.surveyed = time.Now().Add(j.pause), false
		j.setState(ops.FolderFailing)
		j.log().Error("cannot copy from MinIO's folder", zap.Error(err), zap.Duration("retry", j.pause))
	}
	return err == nil
}
