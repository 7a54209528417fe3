package backups

import (
	"context"
	"time"

	"minikv/internal/errs"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
)

// List lists the retained backups or, if all is set, every backup whose manifest exists.
func List(ctx context.Context, r *backuprepo.Repository, all bool) (*ops.RepoListAnswer, error) {
	_, list, err := readList(ctx, r, all)
	return list, err
}

func readList(ctx context.Context, r *backuprepo.Repository, all bool) (*backuprepo.State, *ops.RepoListAnswer, error) {
	read := r.State
	if all {
		read = r.StateOfManifests
	}
	state, err := read(ctx)
	if err != nil {
		return nil, nil, err
	}
	backups, err := r.CheckNewest(ctx, state)
	if err != nil {
		return nil, nil, err
	}
	list := &ops.RepoListAnswer{Repository: r.String(), Bytes: state.Bytes(), Backups: describeAll(backups)}
	if state.HeadErr != nil {
		list.Damage = errs.Plain(state.HeadErr)
	}
	return state, list, nil
}

// list also updates the status, unless a running backup is about to.
func (s *Service) list(ctx context.Context, q *ops.RepoListRequest, _ ops.Progress) (*ops.RepoListAnswer, error) {
	if s.settings.On() && !q.All && s.busy.TryLock() {
		defer s.busy.Unlock()
		return s.checkRepository(ctx)
	}
	r, err := s.open(ctx)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return List(ctx, r, q.All)
}

// checkRepository lists the backups, and records whether this store can write the next one. The
// caller must hold the Service's lock.
func (s *Service) checkRepository(ctx context.Context) (*ops.RepoListAnswer, error) {
	r, err := s.open(ctx)
	if err != nil {
		s.noteUsable(ctx, err)
		return nil, err
	}
	defer r.Close()
	state, list, err := readList(ctx, r, false)
	if err != nil {
		s.noteUsable(ctx, err)
		return nil, err
	}
	now, unusable := s.position(ctx)
	if unusable != nil {
		s.noteUsable(ctx, unusable)
		return list, nil // the list is valid even if this store cannot add to it
	}
	s.noteList(state, list)
	s.noteUsable(ctx, s.checkOwner(ctx, r, state, now))
	return list, nil
}

func (s *Service) noteList(state *backuprepo.State, list *ops.RepoListAnswer) {
	s.learn(func(k *knowledge) {
		k.contents = contents{read: true, checked: time.Now(), backups: list.Backups, bytes: list.Bytes, since: state.Since()}
	})
}

func describe(b *backuprepo.Backup) ops.RepoBackupInfo {
	info := ops.RepoBackupInfo{
		ID: b.ID(), Time: b.Time, Cluster: b.Position.Cluster,
		Buckets: b.Buckets, Objects: b.Objects, Bytes: b.Bytes,
		Lacks: b.Lacks, Damaged: b.Damaged, Held: b.Held,
	}
	if !b.LockedUntil.IsZero() {
		info.LockedUntil = new(b.LockedUntil)
	}
	return info
}

func describeAll(backups []backuprepo.Backup) []ops.RepoBackupInfo {
	all := make([]ops.RepoBackupInfo, len(backups))
	for i := range backups {
		all[i] = describe(&backups[i])
	}
	return all
}
