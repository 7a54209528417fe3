package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/coordinator/consensus"
	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/gateway/payload"
	"minikv/internal/buildinfo"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/throttle"
)

// A backup consists of passes, each with a new checkpoint. A pass that runs out of time or lacks a
// blob commits only what it has copied. That limits what a crash loses, and how long deleted data
// is held. The first pass that has everything is the backup.
const (
	passTimeFirst, passTimeMax = 5 * time.Minute, time.Hour
	// readPasses is the number of passes that try to read a blob before the backup does without it.
	readPasses     = 3
	readRetryPause = 2 * time.Second
	// disturbedMax is the number of passes that may lose their checkpoint, or fail to read data.
	disturbedMax = 20
	// outrunMax is the number of passes in a row that may lose deleted data without catching up with
	// the clients.
	outrunMax = 8
	// outagesMax is the number of reads in a row that may find no volume of a shard. The pass then
	// skips that shard, because each such read can take the whole timeout.
	outagesMax = 3
	// checkPercent is the share of the packs that a backup reads back; see scheduledCheckPercent.
	checkPercent = 1
)

// scheduledCheckPercent returns checkPercent for backups at an interval. Those that are more
// frequent than daily share it.
func scheduledCheckPercent(every time.Duration) float64 {
	return checkPercent * min(every.Hours()/24, 1)
}

// job is the state of one backup.
type job struct {
	*Service
	*activity
	repository *backuprepo.Repository
	store      *payload.Store
	options    backuprepo.WriteOptions
	check      float64 // the percentage of the packs that the next pass reads back
	passTime   time.Duration

	unreadable, disturbed int // how many passes have ended for these reasons
	race                  race
	result                *backuprepo.Manifest
	dropped, expired      []string
	damaged               []ops.RepoDamagedBackup
}

func (s *Service) backup(ctx context.Context, q *ops.RepoBackupRequest, progress ops.Progress) (*ops.RepoBackupAnswer, error) {
	return s.makeBackup(ctx, q, progress, checkPercent)
}

// makeBackup makes a backup that reads back the given percentage of the packs, unless q asks for
// all.
func (s *Service) makeBackup(ctx context.Context, q *ops.RepoBackupRequest, progress ops.Progress,
	percent float64) (answer *ops.RepoBackupAnswer, err error) {
	if q.DropDamaged && s.cluster().GetKeep() {
		return nil, errs.E("", errs.Conflict, "the store was restored, and deletes no backup until you run minikv resume --yes")
	}
	err = s.perform(ctx, progress, func(ctx context.Context, a *activity) error {
		r, err := s.open(ctx)
		if err != nil {
			s.noteUsable(ctx, err)
			return err
		}
		defer r.Close()
		j := &job{Service: s, activity: a, repository: r, store: payload.NewStore(s.Volumes, s.Reads), check: percent,
			passTime: cmp.Or(s.PassTime, passTimeFirst), options: backuprepo.WriteOptions{
				Keep: s.settings.Keep, Lock: s.settings.Lock, DropDamaged: q.DropDamaged, DropOnly: q.DropOnly, Now: s.Now,
				Limit: throttle.New(nil, s.settings.Limit), PackBytes: s.PackBytes, Counts: &a.Counts,
			}}
		defer j.store.Close()
		if q.Check || q.DropDamaged { // the new backup must be intact before it replaces others
			j.check = 100
			j.options.OnDamaged = j.describeDamaged
		}
		for first := true; err == nil && j.result == nil; first = false {
			err = j.runPass(ctx, first)
		}
		answer = j.conclude(ctx, err)
		if err != nil && len(j.expired) > 0 {
			return errs.E("", errs.KindOf(err), "deleted the expired backups %s, and then failed: %s", strings.Join(j.expired, ", "), errs.Plain(err))
		}
		return err
	})
	return answer, err
}

// conclude records and logs the outcome of the backup.
func (j *job) conclude(ctx context.Context, err error) *ops.RepoBackupAnswer {
	switch {
	case err == nil:
	case ctx.Err() != nil:
		j.Log.Info("the backup was interrupted")
		return nil
	case errors.As(err, new(adoptionError)):
		j.noteUsable(ctx, err)
		return nil
	default:
		j.Log.Error("the backup has failed", zap.Error(err))
		j.learn(func(k *knowledge) {
			k.unusable, k.failure = nil, err
			k.postpone()
		})
		return nil
	}
	j.step.Store("done")
	j.total.Store(0)
	a := &ops.RepoBackupAnswer{RepoProgress: *j.progress(), Backup: describe(&j.result.Backup), Dropped: j.dropped, Expired: j.expired}
	a.Damaged = j.damaged
	j.learn(func(k *knowledge) {
		k.unusable, k.failure = nil, nil
		k.pause, k.retryAt = 0, time.Time{}
		for _, p := range k.repositoryProblems() {
			a.Problems = append(a.Problems, p.Message)
		}
	})
	log := j.Log.With(zap.String("backup", a.Backup.ID), zap.Uint64("objects", a.Backup.Objects), zap.Int64("written", a.WrittenBytes))
	if len(a.Backup.Lacks)+len(a.Problems) > 0 {
		log.Warn("made a backup, with problems", zap.Strings("lacks", a.Backup.Lacks), zap.Strings("problems", a.Problems))
	} else {
		log.Info("made a backup")
	}
	return a
}

func (j *job) runPass(ctx context.Context, first bool) error {
	state, owner, err := j.ownedState(ctx, j.repository)
	if err == nil && first {
		err = j.checkOutside(ctx, j.repository.Target())
	}
	if err != nil {
		return err
	}
	if _, explicit := settingsOf(j.Config)[backuprepo.KeepSetting]; first && !explicit {
		if j.options.Keep, err = j.repository.RaiseToRemembered(ctx, state, j.options.Keep); err != nil {
			return err
		}
	}
	// The operator of a restored store may still need any of the other backups.
	cluster := j.cluster()
	j.options.KeepAll = cluster == nil || cluster.Keep
	w, err := j.repository.NewWriter(ctx, state, j.options)
	if err != nil {
		return err
	}
	defer w.Close(ctx)
	if first && state.NeedsPruning(j.options.Keep) {
		return j.committed(w.Prune(ctx, owner))
	}
	j.step.Store("checking earlier backups")
	if err := w.CheckPacks(ctx, j.check); err != nil {
		return err
	}
	j.check = 0
	p := &pass{job: j, writer: w, outages: map[uint32]int{}}
	err = j.Coordinator.WithCheckpoint(ctx, func(c *coordinator.Checkpoint) error { return p.copy(ctx, c) })
	j.step.Store("committing")
	if err == nil {
		if err = j.committed(w.Commit(ctx, p.manifest)); err == nil {
			j.result = p.manifest
		}
		return err
	}
	return j.prepareNextPass(ctx, p, owner, err)
}

// These errors end a pass that lacks blobs which the next one may read, or will no longer need.
var (
	errRepeat = errors.New("some data could not be read")
	errOutrun = errors.New("data was deleted before it was copied, because a disk is full or nearly full, " +
		"and clients write faster than the backup copies: raise backup.limit, free some space, or back up at a quieter time")
)

// prepareNextPass saves the progress of a pass that has ended early, unless cause is a failure.
func (j *job) prepareNextPass(ctx context.Context, p *pass, owner backuprepo.Position, cause error) error {
	switch cause {
	case backuprepo.ErrPaused:
		j.passTime = min(2*j.passTime, passTimeMax)
		if len(p.lost) > 0 && errors.Is(p.checkDeleted(ctx), errOutrun) {
			j.race.notePaused(j.Scanned.Load())
		}
	case errRepeat, consensus.ErrReleased:
		j.disturbed++
	case errOutrun:
		j.race.noteFinished(p.wanted.Load())
	default:
		return cause
	}
	if p.manifest != nil { // otherwise, the pass has no catalog
		if err := j.committed(p.writer.CommitProgress(ctx, owner)); err != nil {
			return err
		}
	}
	if j.race.stalled == outrunMax {
		return errs.E("", errs.Unavailable, "gave up after %d attempts: %v", outrunMax, errOutrun)
	}
	if j.disturbed == disturbedMax {
		return errs.E("", errs.Unavailable, "gave up after %d attempts: %s", disturbedMax, errs.Plain(cause))
	}
	if len(p.lost) == 0 || cause == errOutrun {
		return nil
	}
	return throttle.Sleep(ctx, readRetryPause)
}

// committed records the result of a new head.
func (j *job) committed(c *backuprepo.Committed, err error) error {
	if err == nil {
		j.rescuer.outdated.Store(true)
		j.dropped = c.Dropped
		j.expired = append(j.expired, c.Expired...)
		if len(c.Expired)+len(c.Dropped) > 0 {
			j.Log.Info("deleted backups", zap.Strings("expired", c.Expired), zap.Strings("damaged", c.Dropped), zap.Stringer("keep", j.options.Keep))
		}
		j.learn(func(k *knowledge) {
			k.contents = contents{read: true, checked: time.Now(), backups: describeAll(c.Backups), bytes: c.Bytes, since: k.since}
			k.upkeep = c.Upkeep
		})
	}
	return err
}

// pass is the copy of one checkpoint.
type pass struct {
	*job
	writer   *backuprepo.Writer
	manifest *backuprepo.Manifest
	lost     []object.BlobID
	cause    error // why the first of them could not be read
	needed   neededRuns
	wanted   atomic.Int64 // the bytes that the pass has tried to read

	mu      sync.Mutex
	outages map[uint32]int // by shard
}

// copy adds a checkpoint and its blobs to the pass's writer, and describes them in its manifest.
func (p *pass) copy(ctx context.Context, c *coordinator.Checkpoint) error {
	var summary *meta.Summary
	err := c.Read(func(db *kv.DB) (err error) {
		summary, err = meta.Summarize(db)
		return err
	})
	if err != nil {
		return err
	}
	if err := p.Volumes.RefreshLayout(ctx); err != nil {
		return err
	}
	m := p.newManifest(c, summary)
	if err := completeRingKeys(ctx, p.repository, m, c.Read); err != nil {
		return err
	}
	p.manifest = m
	p.total.Store(int64(summary.Stats.Bytes - summary.Stats.InlineBytes + summary.Stats.KeptBytes))
	p.step.Store("copying data")
	if p.race.outrun {
		if err := p.holdOnlyNeeded(ctx, c); err != nil {
			p.manifest = nil // the pass has no catalog
			return err
		}
	}
	if err := p.copyBlobs(ctx, c); err != nil {
		return err
	}
	c.HoldOnly(func(object.RunBase) bool { return false })
	if err := p.accountForLost(ctx, c); err != nil {
		return err
	}
	p.step.Store("copying metadata")
	return c.Files(ctx, func(name string, size int64, content io.ReaderAt) error {
		return p.writer.AddFile(ctx, name, size, content)
	})
}

func (p *pass) copyBlobs(ctx context.Context, c *coordinator.Checkpoint) error {
	var released error
	began, copied := time.Now(), p.CopiedBlobs.Load()
	err := p.writer.CopyBlobs(ctx, backuprepo.Source{
		Blobs: func(yield func(backuprepo.Blob, error) bool) {
			for blob, err := range database(c.Read).blobs(ctx, nil) {
				if err == consensus.ErrReleased {
					released, err = err, backuprepo.ErrPaused
				}
				if err == nil && p.CopiedBlobs.Load() > copied && time.Since(began) > p.passTime {
					err = backuprepo.ErrPaused
				}
				if !yield(blob, err) {
					return
				}
			}
		},
		Read:       p.read,
		Passed:     p.needed.passed,
		Unreadable: func(b backuprepo.Blob, err error) { p.lost, p.cause = append(p.lost, b.ID), cmp.Or(p.cause, err) },
	})
	if err == backuprepo.ErrPaused {
		return cmp.Or(released, err)
	}
	return err
}

func (p *pass) read(ctx context.Context, b backuprepo.Blob, dst []byte) error {
	p.wanted.Add(int64(b.Len))
	shard := b.ID.Shard(p.Volumes.Layout().Pools[0].Shards)
	p.mu.Lock()
	skip := p.outages[shard] >= outagesMax
	p.mu.Unlock()
	if skip {
		return errs.E("", errs.Unavailable, "its volumes do not answer")
	}
	began := time.Now()
	err := p.store.ReadStored(ctx, b.ID, dst)
	p.mu.Lock()
	defer p.mu.Unlock()
	if errs.Is(err, errs.Unavailable) && time.Since(began) > time.Second {
		p.outages[shard]++
	} else {
		delete(p.outages, shard)
	}
	return err
}

// accountForLost returns errRepeat or errOutrun if another pass may do better, and otherwise names
// the objects that the backup lacks.
func (p *pass) accountForLost(ctx context.Context, c *coordinator.Checkpoint) error {
	if len(p.lost) == 0 {
		return nil
	}
	if err := p.checkDeleted(ctx); err != nil {
		return err
	}
	if p.unreadable++; p.unreadable < readPasses {
		return errRepeat
	}
	objects, err := database(c.Read).affected(ctx, p.lost, func(name string) error { return p.send(ops.RepoEvent{Lost: name}) })
	if objects > 0 {
		lack := fmt.Sprintf("data of %d objects that the store could not read (%s)", objects, errs.Message(p.cause))
		p.manifest.Lacks = append(p.manifest.Lacks, lack)
	}
	return err
}

// checkDeleted returns errOutrun if a blob that the pass could not read has been deleted.
func (p *pass) checkDeleted(ctx context.Context) error {
	const runsPerQuery = 10_000
	for runs := range slices.Chunk(runsOf(p.lost), runsPerQuery) {
		a, err := p.Coordinator.RunStates(ctx, runs)
		if err != nil {
			return err
		}
		for _, state := range a.States {
			if object.RunLife(state.State) != object.RunAlive {
				return errOutrun
			}
		}
	}
	return nil
}

func (p *pass) newManifest(c *coordinator.Checkpoint, s *meta.Summary) *backuprepo.Manifest {
	m := &backuprepo.Manifest{
		Backup: backuprepo.Backup{
			Position: positionOf(s.Cluster, s.Position), Time: c.Time, Trusted: c.Trusted,
			Buckets: s.Stats.Buckets, Objects: s.Stats.Objects, Bytes: s.Stats.Bytes,
		},
		Level: s.Cluster.Level, StoreFormat: kv.Format, RingKeys: p.Ring().ExportKeys(s.Outer.Ring),
		Settings: settingsOf(p.Config), Users: usersOf(p.Config),
	}
	m.Version, _ = buildinfo.Get()
	if p.options.Keep != p.settings.Keep {
		m.Settings[backuprepo.KeepSetting] = p.options.Keep.String()
	}
	if s.Origins.Count > 0 {
		m.Lacks = append(m.Lacks, fmt.Sprintf("the objects that are still at the origins of %d buckets (%s)",
			s.Origins.Count, strings.Join(s.Origins.First, ", ")))
	}
	return m
}

// settingsOf returns the settings that are not defaults. Their values have no secrets.
func settingsOf(c *config.Config) map[string]string {
	settings := map[string]string{}
	for _, s := range c.Effective() {
		if s.Source != "default" {
			settings[s.Key] = s.Value
		}
	}
	return settings
}

// usersOf describes the accounts in the configuration file, with the ids that own their buckets.
func usersOf(c *config.Config) (users []string) {
	for _, u := range c.Users {
		users = append(users, fmt.Sprintf("%s (canonical_id %s, account_id %s)", u.DisplayName, u.CanonicalID, u.AccountID))
	}
	return users
}
