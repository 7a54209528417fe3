package backups

import (
	"context"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/vfs"
)

// VerifyOptions configure Verify.
type VerifyOptions struct {
	Backup string // the only backup to check; if empty, all retained ones
	// Deep reads every pack, and checks that each backup has all the blobs that its metadata needs.
	Deep bool
	// Scratch is a directory in FS for the metadata of one backup at a time.
	FS      vfs.FS
	Scratch string
	// Started is called once, with the source of the progress and the bytes of the repository.
	Started func(c *backuprepo.Checker, bytes int64)
	Report  func(Finding) error
}

// Finding is one problem of a repository. It has a file or an object.
type Finding struct {
	Backup string `json:"backup,omitempty"` // the backup that lacks the object's data
	Object string `json:"object,omitempty"`
	File   string `json:"file,omitempty"` // describes a missing or damaged file
}

// Verified is the result of Verify.
type Verified struct {
	Sound        bool             `json:"sound"` // nothing is damaged, and every backup is complete
	Deep         bool             `json:"deep"`
	Files        int64            `json:"files"`
	BytesRead    int64            `json:"bytes_read"`
	DamagedFiles int              `json:"damaged_files"`
	Backups      []VerifiedBackup `json:"backups"`
}

// VerifiedBackup is the result for one backup.
type VerifiedBackup struct {
	ops.RepoBackupInfo
	Lost         int64 `json:"lost"`                   // objects whose data is missing or damaged
	Healed       bool  `json:"healed,omitempty"`       // a later backup has replaced its damaged packs
	Unrestorable bool  `json:"unrestorable,omitempty"` // its manifest or metadata is damaged
}

// verifier is the state of Verify.
type verifier struct {
	VerifyOptions
	repository *backuprepo.Repository
	checker    *backuprepo.Checker
	reported   map[string]bool
}

// Verify checks a repository, and changes nothing in it. A store may write to it meanwhile.
func Verify(ctx context.Context, r *backuprepo.Repository, o VerifyOptions) (*Verified, error) {
	state, err := r.State(ctx)
	if err != nil {
		return nil, err
	}
	backups := state.Backups
	if o.Backup != "" {
		file, err := state.Find(o.Backup)
		if err != nil {
			return nil, err
		}
		backups = []backuprepo.Backup{{Manifest: file}}
	}
	v := &verifier{VerifyOptions: o, repository: r, checker: r.NewChecker(state, o.Deep), reported: map[string]bool{}}
	o.Started(v.checker, state.Bytes())
	damage, err := v.checker.CheckRepository(ctx)
	if err != nil {
		return nil, err
	}
	if err := v.reportFiles(damage); err != nil {
		return nil, err
	}
	result := &Verified{Deep: o.Deep, Backups: []VerifiedBackup{}}
	for _, b := range backups {
		found, err := v.verifyBackup(ctx, b)
		if err != nil {
			return nil, err
		}
		if found != nil {
			result.Backups = append(result.Backups, *found)
		}
	}
	result.Files = v.checker.Files.Load()
	result.BytesRead = v.checker.BytesRead.Load()
	result.DamagedFiles = len(v.reported)
	result.Sound = len(result.Backups) > 0 && result.DamagedFiles == 0 &&
		!slices.ContainsFunc(result.Backups, func(b VerifiedBackup) bool { return b.Damaged || b.Lost > 0 || len(b.Lacks) > 0 })
	return result, nil
}

func (v *verifier) reportFiles(damage []error) error {
	for _, cause := range damage {
		if text := errs.Plain(cause); !v.reported[text] {
			v.reported[text] = true
			if err := v.Report(Finding{File: text}); err != nil {
				return err
			}
		}
	}
	return nil
}

// verifyBackup returns nil for a backup that has expired since the verification began.
func (v *verifier) verifyBackup(ctx context.Context, b backuprepo.Backup) (*VerifiedBackup, error) {
	m, err := v.repository.Manifest(ctx, b.Manifest)
	if errs.Is(err, errs.Corrupt) {
		return v.reportUnrestorable(ctx, b, []error{err})
	}
	if err != nil {
		return nil, err
	}
	damage, err := v.checker.CheckBackup(ctx, m)
	if err != nil {
		return nil, err
	}
	if len(damage) > 0 && v.hasExpired(ctx, b) {
		return nil, nil
	}
	unlocked, err := v.checker.CheckLocks(ctx, m)
	if err != nil {
		return nil, err
	}
	found := &VerifiedBackup{RepoBackupInfo: describe(&m.Backup)}
	if v.Deep || len(damage) > 0 || !m.Complete() {
		found.Lost, err = v.reportObjects(ctx, m)
		found.Lacks = m.Lacks // without the keys that other backups have
	}
	if errs.Is(err, errs.Corrupt) {
		return v.reportUnrestorable(ctx, m.Backup, damage)
	}
	if err != nil {
		return nil, err
	}
	found.Healed = len(damage) > 0 && found.Lost == 0 && v.checker.OnlyReplaced(m)
	if found.Healed {
		damage = nil
	}
	found.Damaged = len(damage) > 0
	return found, v.reportFiles(slices.Concat(damage, unlocked))
}

func (v *verifier) reportUnrestorable(ctx context.Context, b backuprepo.Backup, damage []error) (*VerifiedBackup, error) {
	if v.hasExpired(ctx, b) {
		return nil, nil
	}
	b.Damaged = true
	return &VerifiedBackup{RepoBackupInfo: describe(&b), Unrestorable: true}, v.reportFiles(damage)
}

func (v *verifier) hasExpired(ctx context.Context, b backuprepo.Backup) bool {
	state, err := v.repository.State(ctx)
	return err == nil && v.Backup == "" && state.HeadErr == nil &&
		!slices.ContainsFunc(state.Backups, func(kept backuprepo.Backup) bool { return kept.ID() == b.ID() })
}

// reportObjects looks for every blob of a backup as a restore would, and reports the objects that
// need one that is missing or damaged.
func (v *verifier) reportObjects(ctx context.Context, m *backuprepo.Manifest) (int64, error) {
	defer v.FS.RemoveAll(v.Scratch)
	db, err := extract(ctx, v.repository, m, v.FS, v.Scratch)
	if err != nil {
		return 0, err
	}
	defer db.Close()
	if err := completeRingKeys(ctx, v.repository, m, databaseOf(db)); err != nil {
		return 0, err
	}
	var lost []object.BlobID
	index := v.repository.Index(m)
	for blob, err := range databaseOf(db).blobs(ctx, nil) {
		if err != nil {
			return 0, err
		}
		entry, err := index.Locate(ctx, blob)
		if err != nil {
			return 0, err
		}
		readable, err := v.checker.Readable(ctx, entry)
		if err != nil {
			return 0, err
		}
		if !readable {
			lost = append(lost, blob.ID)
		}
	}
	if len(lost) > 0 && v.hasExpired(ctx, m.Backup) {
		return 0, errs.E("", errs.Corrupt, "the backup has expired")
	}
	return databaseOf(db).affected(ctx, lost, func(name string) error { return v.Report(Finding{Backup: m.ID(), Object: name}) })
}
