// Package backups backs up a running store to a repository, and restores it. Package
// internal/storage/backuprepo has the repository's format.
//
// Every node with a coordinator has a [Service], which acts while that coordinator leads. Begin
// with backup.go, which makes a backup in passes, and load.go, which copies one to a new store.
// [Verify] and [OpenView] read a repository without any store, and [ObjectRestorer] copies single
// objects from it.
//
// A complete backup has the metadata at one log index, and every blob that it refers to (I35).
// Blobs never change, so it does not matter when they are copied. If one is deleted too early, the
// pass notices that it lacks the blob, and another pass follows.
package backups

import (
	"cmp"
	"context"
	"encoding/hex"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"minikv/coordinator"
	"minikv/coordinator/meta"
	"minikv/gateway/keyring"
	"minikv/gateway/payload"
	"minikv/internal/config"
	"minikv/internal/errs"
	"minikv/internal/node/disks"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/storage/backuprepo/target"
	"minikv/internal/throttle"
	"minikv/proto/metapb"
)

// Options are the parts of a node that its Service uses.
type Options struct {
	Config      *config.Config
	Coordinator *coordinator.Coordinator
	Volumes     Volumes
	Reads       payload.Options
	Ring        func() *keyring.Ring
	Access      target.Access
	// DataPaths returns the node's data directories, which must not contain the repository.
	DataPaths func() []string
	// ProbeOthers calls Probe on the other coordinators, and describes the failures.
	ProbeOthers func(context.Context) []string
	Now         func() time.Time
	Log         *zap.Logger

	// Only tests set the remaining fields.
	PackBytes int
	PassTime  time.Duration // replaces passTimeFirst
	KeyMemory uint32
	Wrap      func(target.Target) target.Target
}

// Volumes gives access to all volumes of the store.
type Volumes interface {
	payload.Placement
	Check(ctx context.Context, at *metapb.VolumeRow, q object.Check) (object.Checked, error)
}

// Service makes the backups of a store, and loads one into a new store.
type Service struct {
	Options
	settings *config.Backup
	busy     throttle.Mutex     // guards everything that writes to the repository or loads from it
	loaded   *backuprepo.Backup // the backup whose metadata is in the coordinator's scratch directory

	rescuer rescuer

	mu      sync.Mutex
	known   knowledge
	running *activity
}

// New returns the Service of a node. The caller must call Run.
func New(o Options) *Service {
	return &Service{Options: o, settings: &o.Config.Backup}
}

// Handlers returns the admin operations on the repository.
func (s *Service) Handlers() []ops.Handler {
	return []ops.Handler{
		ops.Handle(ops.RepoInit, s.init), ops.Handle(ops.RepoAdopt, s.adopt), ops.Handle(ops.RepoBackup, s.backup),
		ops.Handle(ops.RepoHold, s.hold), ops.Handle(ops.RepoLoad, s.Load), ops.HandleBytes(ops.RepoLoaded, s.WriteLoaded),
		ops.Handle(ops.RepoStatus, func(context.Context, *ops.None, ops.Progress) (*ops.RepoStatusAnswer, error) { return s.status(), nil }),
		ops.Handle(ops.RepoList, s.list),
	}
}

// Open opens the repository of the settings, for a program that has no store.
func Open(ctx context.Context, settings *config.Backup, access target.Access) (*backuprepo.Repository, error) {
	return (&Service{Options: Options{Access: access}, settings: settings}).open(ctx)
}

// open reads the passphrase each time, so that a backup fails if the file no longer opens the
// repository. The operator would otherwise learn that only from a restore.
func (s *Service) open(ctx context.Context) (*backuprepo.Repository, error) {
	t, passphrase, err := s.openTarget(ctx)
	if err != nil {
		return nil, err
	}
	r, err := backuprepo.Open(ctx, t, passphrase)
	if err != nil {
		t.Close()
	}
	return r, err
}

func (s *Service) openTarget(ctx context.Context) (t target.Target, passphrase string, err error) {
	if !s.settings.On() {
		return nil, "", errs.E("", errs.InvalidRequest, "no repository is configured: start the server, or every coordinator of a cluster, "+
			"with backup.to and backup.password-file")
	}
	if passphrase, err = backuprepo.ReadPassphrase(s.settings.PasswordFile); err != nil {
		return nil, "", err
	}
	if t, err = target.Open(ctx, s.settings.To, s.Access); err == nil && s.Wrap != nil {
		t = s.Wrap(t)
	}
	return t, passphrase, err
}

// Probe returns an error unless this node can open the repository.
func (s *Service) Probe(ctx context.Context) error {
	r, err := s.open(ctx)
	if err == nil {
		r.Close()
	}
	return err
}

// checkOutside refuses a repository that would be lost together with the store.
func (s *Service) checkOutside(ctx context.Context, t target.Target) error {
	to := s.settings.To
	inside := errs.E("", errs.InvalidRequest, "backup.to is %s, which is inside this store: choose another disk or server", to)
	if to.Server == "" {
		for _, data := range s.DataPaths() {
			if IsInside(to.Dir, data) {
				return inside
			}
		}
		return nil
	}
	// The server's address may be that of a proxy, so look for a new file among the own objects.
	check := func(name string) error {
		a, err := s.Coordinator.Read(ctx, &metapb.Query{Asker: &metapb.Asker{Level: meta.Level},
			Q: &metapb.Query_GetObject{GetObject: &metapb.GetObjectQuery{Bucket: to.Bucket, Key: to.Prefix + name}}})
		if a.GetGetObject().GetRow() != nil {
			return inside
		}
		if errs.Is(err, errs.NoSuchKey) {
			return nil
		}
		return err
	}
	if errs.Is(check("-"), errs.NoSuchBucket) {
		return nil
	}
	return backuprepo.Probe(ctx, t, check)
}

// IsInside reports whether path is the directory dir, or below it.
func IsInside(path, dir string) bool { return strings.HasPrefix(resolved(path)+"/", resolved(dir)+"/") }

// resolved returns an absolute path without symbolic links. The end of the path need not exist.
func resolved(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if real, err := filepath.EvalSymlinks(path); err == nil || filepath.Dir(path) == path {
		return cmp.Or(real, path)
	}
	return filepath.Join(resolved(filepath.Dir(path)), filepath.Base(path))
}

func (s *Service) cluster() *metapb.ClusterRow { return s.Coordinator.LastLayout().GetCluster() }

func positionOf(c *metapb.ClusterRow, p *metapb.LogPosition) backuprepo.Position {
	return backuprepo.Position{Cluster: hex.EncodeToString(c.GetId()), Timeline: p.GetTimeline(), Index: p.GetIndex()}
}

// position returns the store's current position, or an error if it cannot own a repository.
func (s *Service) position(ctx context.Context) (backuprepo.Position, error) {
	now, _, err := s.Coordinator.Position(ctx)
	c := s.cluster()
	switch {
	case err != nil:
	case c.GetLoading():
		err = errs.E("", errs.Conflict, "a backup is being restored into this store")
	case now == nil:
		err = errs.E("", errs.Unavailable, "the store has no log position yet")
	}
	return positionOf(c, now), err
}

// inPast reports whether the store has passed through the state at p. A restored store shares the
// past of its backup.
func (s *Service) inPast(ctx context.Context, p backuprepo.Position) (bool, error) {
	_, lost, err := s.Coordinator.Position(ctx, &metapb.LogPosition{Timeline: p.Timeline, Index: p.Index})
	return !lost, err
}

// adoptionError means that this store may write to the repository only after minikv repo adopt.
type adoptionError struct{ error }

func (e adoptionError) Unwrap() error { return e.error }

func needsAdoption(format string, args ...any) error {
	return adoptionError{errs.E("", errs.Conflict, format+". No backup is made until you run minikv repo adopt", args...)}
}

// ownedState reads the repository, and checks that this store may write to it. An empty or
// rolled-back store would otherwise replace the good backups with its own.
func (s *Service) ownedState(ctx context.Context, r *backuprepo.Repository) (*backuprepo.State, backuprepo.Position, error) {
	now, err := s.position(ctx)
	if err != nil {
		return nil, now, err
	}
	state, list, err := readList(ctx, r, false)
	if err != nil {
		return nil, now, err
	}
	s.noteList(state, list)
	return state, now, s.checkOwner(ctx, r, state, now)
}

// checkOwner returns an adoptionError unless the store at the position now owns the repository.
func (s *Service) checkOwner(ctx context.Context, r *backuprepo.Repository, state *backuprepo.State, now backuprepo.Position) error {
	if state.HeadErr != nil {
		return needsAdoption("the list of backups in %s cannot be read, because %s. "+
			"Any holds are lost with it: adopt with backup.every off, and hold those backups again", r, errs.Plain(state.HeadErr))
	}
	for _, owner := range state.Owners() {
		switch past, err := s.inPast(ctx, owner); {
		case err != nil:
			return err
		case owner.Cluster != now.Cluster && meta.RestoredAt(s.cluster()) == 0:
			return needsAdoption("the repository %s belongs to another store. To restore that store here, run minikv repo load", r)
		case owner.Cluster != now.Cluster:
			return needsAdoption("the repository %s belongs to another store, or to this one before it was restored", r)
		case !past:
			return needsAdoption("the repository %s has a state that this store does not know: "+
				"the store was rolled back, or a copy of it writes there", r)
		}
	}
	return nil
}

func (s *Service) init(ctx context.Context, q *ops.RepoInitRequest, _ ops.Progress) (*ops.RepoInitAnswer, error) {
	t, passphrase, err := s.openTarget(ctx)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	if dir := s.settings.To.Dir; dir != "" && s.Access.FS == nil {
		if point := disks.ReadMounts().Unmounted(dir); point != "" {
			return nil, errs.E("", errs.InvalidRequest, "%s is not mounted, although /etc/fstab lists it", point)
		}
	}
	owner, err := s.position(ctx)
	if err != nil {
		return nil, err
	}
	if err := s.checkOutside(ctx, t); err != nil {
		return nil, err
	}
	err = backuprepo.Init(ctx, t, backuprepo.InitOptions{
		Passphrase: passphrase, Owner: owner, Now: s.Now(), SingleWriter: q.SingleWriter, Lock: s.settings.Lock, KeyMemory: s.KeyMemory,
	})
	if err != nil {
		return nil, err
	}
	s.Log.Info("created the backup repository", zap.Stringer("repository", t))
	s.refresh(ctx)
	return &ops.RepoInitAnswer{Repository: t.String(), EverySeconds: int64(s.settings.Every / time.Second), Problems: s.ProbeOthers(ctx)}, nil
}

func (s *Service) adopt(ctx context.Context, q *ops.RepoAdoptRequest, _ ops.Progress) (*ops.RepoListAnswer, error) {
	r, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	_, owner, err := s.ownedState(ctx, r)
	if _, needed := err.(adoptionError); needed {
		if err = s.takeOver(ctx, r, owner, q.Force); err == nil {
			s.refresh(ctx)
		}
	}
	if err != nil {
		return nil, err
	}
	return List(ctx, r, false)
}

func (s *Service) hold(ctx context.Context, q *ops.RepoHoldRequest, _ ops.Progress) (*ops.RepoBackupInfo, error) {
	if q.Backup == "" {
		return nil, errs.E("", errs.Invalid, "name a backup from minikv repo list")
	}
	if err := s.busy.LockContext(ctx); err != nil {
		return nil, err
	}
	defer s.busy.Unlock()
	r, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	state, owner, err := s.ownedState(ctx, r)
	if err != nil {
		return nil, err
	}
	b, err := r.SetHold(ctx, state, owner, q.Backup, !q.Release)
	if err != nil {
		return nil, err
	}
	_, _ = s.checkRepository(ctx) // the status shows a failure
	s.Log.Info("changed the hold of a backup", zap.String("backup", b.ID()), zap.Bool("held", b.Held))
	return new(describe(b)), nil
}

func (s *Service) takeOver(ctx context.Context, r *backuprepo.Repository, owner backuprepo.Position, force bool) error {
	state, err := r.State(ctx)
	if err != nil {
		return err
	}
	if !force {
		if err := s.checkHasNewest(ctx, state); err != nil {
			return err
		}
	}
	s.Log.Warn("adopting the backup repository", zap.Stringer("repository", r))
	return r.Adopt(ctx, state, owner, s.Now())
}

// checkHasNewest returns an error unless this store has passed through the state of the newest
// backup. Otherwise, that backup may be the only copy of some data, or its store may still run.
func (s *Service) checkHasNewest(ctx context.Context, state *backuprepo.State) error {
	for _, b := range slices.Backward(state.Backups) {
		if b.Time.IsZero() { // its manifest cannot be read
			continue
		}
		if past, err := s.inPast(ctx, b.Position); err != nil || past {
			return err
		}
		return errs.E("", errs.Conflict, "this store does not have the state of the newest backup, %s of %s. Its own backups would replace that one over time, "+
			"and the store that made it would make no more. Restore that backup, choose another backup.to, or add --force", b.ID(), b.Time.UTC().Format(time.RFC3339))
	}
	if state.HasBackups() {
		return errs.E("", errs.Conflict, "no manifest of the repository can be read, so its backups may be those of another store. "+
			"Run minikv repo verify, choose another backup.to, or add --force")
	}
	return nil
}
