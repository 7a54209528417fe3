package origin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/internal/errs"
	"minikv/internal/minio/miniofolder"
	"minikv/internal/ops"
	"minikv/internal/throttle"
)

const (
	folderPollEvery = time.Second      // how often the worker looks for work, and for more space
	folderLogEvery  = 10 * time.Second // how often it logs its progress
)

var folderRetry = throttle.Backoff{First: time.Second, Max: 15 * time.Minute}

// folderJob is what the worker remembers about a bucket.
type folderJob struct {
	*pass
	surveyed bool
	size     size
	copied   uint64 // the bucket's CopiedKeys at the survey
	pause    time.Duration
	retryAt  time.Time
	// After a move that has left keys, waitsFor is the nearest one, and inFolder the FolderBytes.
	waitsFor *claim
	inFolder uint64
}

// folderWorker is the state of RunFolderCopy.
type folderWorker struct {
	s       *Store
	jobs    map[string]*folderJob // by bucket ID
	listed  bool                  // whether the Store knows all buckets with an origin
	changed bool                  // whether the last check found that MinIO has run
	moving  bool                  // whether the move ran in the last turn
	sweepAt time.Time
}

// RunFolderCopy copies the buckets from MinIO's folder until ctx ends, the smallest first. Unless
// it moves them, it starts only on a bucket that fits as a whole.
func (s *Store) RunFolderCopy(ctx context.Context) {
	if s.folder == nil {
		return
	}
	var background sync.WaitGroup
	defer background.Wait()
	if s.mover() != nil {
		s.folder.Log.Warn("takeover.move is set: once the move begins, MinIO's files are deleted as they are copied, and MinIO cannot start again")
		background.Go(func() { s.releaseWritten(ctx) })
	}
	w := &folderWorker{s: s, jobs: map[string]*folderJob{}}
	markRecorded := false
	for {
		if !markRecorded {
			markRecorded = s.recordMark(ctx) == nil
		}
		if w.hasWork(ctx) {
			w.takeTurn(ctx)
		}
		if throttle.Sleep(ctx, folderPollEvery) != nil {
			return
		}
	}
}

func (w *folderWorker) hasWork(ctx context.Context) bool {
	m := w.s.mover()
	sweepDue := m != nil && m.sweepDue.Load()
	if w.listed && !w.s.anyOrigin.Load() && !sweepDue {
		return false
	}
	warned := w.changed
	w.changed = errors.Is(w.s.CheckFolderUnchanged(ctx), ErrFolderChanged)
	if w.changed && !warned {
		w.s.folder.Log.Warn("nothing is copied until the loss changes is accepted; see minikv status", zap.Error(ErrFolderChanged))
	}
	return !w.changed
}

func (w *folderWorker) takeTurn(ctx context.Context) {
	f := w.s.folder
	select {
	case f.turn <- struct{}{}:
	case <-ctx.Done():
		return
	}
	defer func() { <-f.turn }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f.mu.Lock()
	f.interrupt = cancel
	f.mu.Unlock()
	if m := w.s.mover(); m != nil && m.urgent.Swap(false) {
		w.sweepAt = time.Time{}
	}
	if began := time.Now(); !began.Before(w.sweepAt) && w.s.sweepIfDue(ctx) != nil {
		w.sweepAt = afterRest(began)
	}
	wasMoving := w.moving
	w.moving = w.s.isMoving()
	if w.moving && !wasMoving { // Buckets that waited for space or for a loss may get further.
		clear(w.jobs)
	}
	w.listed = w.s.copyFolderBuckets(ctx, w.jobs) == nil
}

// afterRest returns when to repeat work that has got nowhere, so that it takes little of the time.
func afterRest(began time.Time) time.Time {
	return time.Now().Add(min(10*time.Since(began), folderRetry.Max))
}

// dropUnusedInventory is for a store without origins. Its inventory ends with the folder.
func (s *Store) dropUnusedInventory(ctx context.Context) error {
	if _, err := s.folder.deployment(); miniofolder.IsGone(err) {
		return s.dropInventory(ctx)
	}
	return nil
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
	if err == nil && len(all) == 0 {
		return s.dropUnusedInventory(ctx)
	}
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
		if j.isDue(ctx, f) && j.succeeded(ctx, j.prepare(ctx, f)) {
			due = append(due, j)
		}
	}
	slices.SortStableFunc(due, func(a, b *folderJob) int { return cmp.Compare(a.size.bytes, b.size.bytes) })
	for _, j := range due {
		j.succeeded(ctx, j.copyIfFits(ctx))
	}
	return err
}

// isDue reports whether another pass may get further than the last one.
func (j *folderJob) isDue(ctx context.Context, f *folderBucket) bool {
	state := f.state()
	if state.State == ops.FolderMovedSinceBackup {
		return !f.s.isPaused(ctx)
	}
	isNewInMove := j.pass == nil && f.s.isMoving()
	if (state.State == ops.FolderHeld && !isNewInMove) || time.Now().Before(j.retryAt) {
		return false
	}
	if j.waitsFor == nil || state.State != ops.FolderNoSpace || state.FolderBytes != j.inFolder {
		return true
	}
	lacking, err := f.s.folder.space.lacks(ctx, *j.waitsFor)
	return err == nil && lacking == 0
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
	if err != nil {
		return err
	}
	if err := j.adoptAccepted(ctx); err != nil {
		return err
	}
	if copied := f.state().CopiedKeys; !j.surveyed || copied != j.copied {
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
	if missing > 0 && !j.moves {
		before := j.state()
		if now := j.update(func(c *ops.FolderCopy) { c.State, c.MissingBytes = ops.FolderNoSpace, missing }); before.State != now.State {
			j.s.folder.Log.Warn(now.Text())
		}
		return nil
	}
	j.log().Info("copying from MinIO's folder", zap.Uint64("keys", j.size.keys), zap.Uint64("bytes", j.size.bytes))
	began := time.Now()
	lost, err := j.run(ctx, j.size, len(j.accepted) > 0)
	j.noteProgress(began)
	for _, l := range slices.DeleteFunc(lost, func(l Loss) bool { return l.Accepted }) {
		j.log().Warn("the bucket keeps MinIO's folder as its origin until you accept a loss", zap.String("loss", l.Property), zap.String("cause", l.Reason))
	}
	if err == nil && j.totals.Failed > 0 {
		err = errs.E("", errs.Unavailable, "%d keys could not be copied or read back", j.totals.Failed)
	}
	return err
}

// noteProgress decides when to continue after the pass that began at that time.
func (j *folderJob) noteProgress(began time.Time) {
	j.waitsFor = nil
	if j.totals.Objects > 0 {
		j.pause = 0
	}
	if !j.moves || j.left.keys == 0 {
		return
	}
	j.waitsFor, j.inFolder = &j.nearest, j.state().FolderBytes
	if j.totals.Objects == 0 {
		j.retryAt = afterRest(began)
	}
}

// succeeded reports whether err is nil. After a failure, it postpones the job.
func (j *folderJob) succeeded(ctx context.Context, err error) bool {
	if isMovedSinceBackup(err) {
		j.log().Error(errs.Message(err))
		return false
	}
	if err != nil && ctx.Err() == nil {
		j.pause = folderRetry.Next(j.pause)
		j.retryAt, j.surveyed = time.Now().Add(j.pause), false
		j.setState(ops.FolderFailing)
		j.log().Error("cannot copy from MinIO's folder", zap.Error(err), zap.Duration("retry", j.pause))
	}
	return err == nil
}
