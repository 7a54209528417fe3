package backups

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"slices"

	"go.uber.org/zap"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/storage/layout"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// Load copies the blobs of a backup to the volumes of this store, which must be empty, and prepares
// the metadata for WriteLoaded. A repeated Load skips the blobs that the volumes have.
func (s *Service) Load(ctx context.Context, q *ops.RepoLoadRequest, progress ops.Progress) (answer *ops.RepoLoadAnswer, err error) {
	err = s.perform(ctx, progress, func(ctx context.Context, a *activity) error {
		r, err := s.open(ctx)
		if err != nil {
			return err
		}
		defer r.Close()
		m, err := Select(ctx, r, q.Backup)
		if err != nil {
			return err
		}
		// Volumes refuse the ids of blobs that they have deleted, so an emptied store does not qualify.
		c := s.cluster()
		madeTheBackup := m.Position.Cluster == hex.EncodeToString(c.GetId())
		if madeTheBackup || meta.RestoredAt(c) > 0 || s.Coordinator.Counts().GetObjects() > 0 {
			return errs.E("", errs.Conflict, "this store is or was in use: a backup is restored only into a new store with empty data directories. "+
				"To copy single buckets into this one, see minikv repo restore")
		}
		a.step.Store("reading the metadata")
		s.loaded = nil
		fs, dir := s.Coordinator.Scratch()
		answer, err = s.extractAndLoad(ctx, a, r, m, fs, dir)
		if err != nil {
			fs.RemoveAll(dir) // on failure, the next start removes the directory
			return err
		}
		s.loaded = &m.Backup
		s.Log.Info("loaded a backup", zap.String("backup", m.ID()), zap.Int64("lost", answer.Lost))
		return nil
	})
	return answer, err
}

// extractAndLoad loads a backup, and leaves its adapted database in dir.
func (s *Service) extractAndLoad(
	ctx context.Context, a *activity, r *backuprepo.Repository, m *backuprepo.Manifest, fs vfs.FS, dir string,
) (*ops.RepoLoadAnswer, error) {
	db, err := extract(ctx, r, m, fs, dir)
	if err != nil {
		return nil, withAlternative(ctx, r, err)
	}
	answer, err := s.load(ctx, a, r, m, db)
	return answer, cmp.Or(err, db.Close())
}

func (s *Service) load(ctx context.Context, a *activity, r *backuprepo.Repository, m *backuprepo.Manifest, db *kv.DB) (*ops.RepoLoadAnswer, error) {
	summary, err := meta.Summarize(db)
	if err != nil {
		return nil, err
	}
	if err := completeRingKeys(ctx, r, m, databaseOf(db)); err != nil {
		return nil, err
	}
	// A single server without ring.key had MinIO's KMS key.
	if ring := summary.Outer.Ring; len(ring) > 0 && m.Settings["cluster-secret"] == "" {
		if err := s.Ring().CheckStaysOffVolume(ring[len(ring)-1]); err != nil {
			return nil, err
		}
	}
	if err := s.Ring().ImportKeys(summary.Outer.Ring, m.RingKeys); err != nil {
		return nil, err
	}
	if err := s.Coordinator.BeginLoad(ctx); err != nil {
		return nil, err
	}
	if err := s.Volumes.RefreshLayout(ctx); err != nil {
		return nil, err
	}
	a.step.Store("copying data")
	a.total.Store(m.Catalog.Bytes)
	lost, err := loadBlobs(ctx, a, r, m, databaseOf(db), s.Volumes)
	if err != nil {
		return nil, err
	}
	if len(lost) > 0 {
		if _, err := r.Manifest(ctx, m.Manifest); err != nil {
			return nil, errs.E("", errs.Unavailable, "the backup %s has expired or become unreachable during the restore: %s", m.ID(), errs.Plain(err))
		}
	}
	a.step.Store("adapting the metadata")
	l, err := s.Coordinator.Layout(ctx)
	if err != nil {
		return nil, err
	}
	answer := &ops.RepoLoadAnswer{
		RepoProgress: *a.progress(), Backup: describe(&m.Backup), Notes: s.notesOn(m, summary, l), Settings: m.Settings,
	}
	own := settingsOf(s.Config)
	maps.DeleteFunc(answer.Settings, func(key, value string) bool { return own[key] == value })
	reportLost := func(name string) error { return a.send(ops.RepoEvent{Lost: name}) }
	if answer.Lost, err = databaseOf(db).affected(ctx, lost, reportLost); err != nil {
		return nil, err
	}
	return answer, meta.Transplant(ctx, db, meta.Destination{Layout: l, Ring: summary.Outer.Ring, Lost: lost})
}

// notesOn describes what a backup relies on that this store does not have.
func (s *Service) notesOn(m *backuprepo.Manifest, summary *meta.Summary, l *metapb.Layout) (notes []string) {
	own := usersOf(s.Config)
	for _, user := range m.Users {
		if !slices.Contains(own, user) {
			notes = append(notes, "the configuration file had the account "+user+": add it again, or its buckets are unreachable")
		}
	}
	if len(summary.Outer.Vault) > 0 && s.Config.VaultAddress == "" {
		notes = append(notes, "some objects are encrypted with keys in Vault: start the server with vault.address and vault.token-file")
	}
	for _, pool := range slices.Sorted(maps.Keys(summary.Pools)) {
		if layout.Pool(l, pool) == nil {
			notes = append(notes, fmt.Sprintf("storage rules name the code %v, which this store lacks: see minikv storage and minikv pool add", object.Code(pool)))
		}
	}
	return notes
}

// WriteLoaded writes the metadata that the last Load has prepared to w, as a metadata backup.
func (s *Service) WriteLoaded(ctx context.Context, q *ops.RepoLoadRequest, w io.Writer) error {
	if err := s.busy.LockContext(ctx); err != nil {
		return err
	}
	defer s.busy.Unlock()
	if s.loaded == nil || (q.Backup != "" && q.Backup != s.loaded.ID()) {
		return errs.E("", errs.Conflict, "this leader has not loaded that backup: run minikv repo load again")
	}
	err := s.Coordinator.BackupScratch(ctx, w, s.loaded.Time)
	if vfs.IsNoSpace(err) { // a full disk leaves a temporary database unusable
		s.loaded = nil
		fs, dir := s.Coordinator.Scratch()
		_ = fs.RemoveAll(dir) // on failure, the next start removes the directory
	}
	return err
}

// MoveLoaded is like WriteLoaded, for a restore to the same disk. It frees the space of the
// metadata as it goes, so it can be called only once, after Load has succeeded.
func (s *Service) MoveLoaded(ctx context.Context, w io.Writer) error {
	if err := s.busy.LockContext(ctx); err != nil {
		return err
	}
	defer s.busy.Unlock()
	made := s.loaded.Time
	s.loaded = nil
	return s.Coordinator.MoveScratch(ctx, w, made)
}
