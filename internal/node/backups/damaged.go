package backups

import (
	"context"
	"iter"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/internal/storage/backuprepo"
)

// examplesMax is the number of objects that are named for each damaged backup.
const examplesMax = 100

// describeDamaged records what would be lost with each damaged backup.
func (j *job) describeDamaged(ctx context.Context, damaged, others []backuprepo.Backup) {
	for _, b := range damaged {
		d := ops.RepoDamagedBackup{ID: b.ID(), Time: b.Time}
		if err := j.findUnique(ctx, b, others, &d); err != nil {
			d.Unknown = errs.Plain(err)
		}
		j.damaged = append(j.damaged, d)
	}
}

// findUnique adds the objects of b to d that have a blob which the other backups lack.
func (j *job) findUnique(ctx context.Context, b backuprepo.Backup, others []backuprepo.Backup, d *ops.RepoDamagedBackup) error {
	m, err := j.repository.Manifest(ctx, b.Manifest)
	if err != nil {
		return err
	}
	if err := j.repository.CheckDatabase(ctx, m); err != nil { // the error of extract advises on restores
		return err
	}
	fs, dir := j.Coordinator.Scratch()
	defer fs.RemoveAll(dir) // on failure, the next start removes the directory
	db, err := extract(ctx, j.repository, m, fs, dir)
	if err != nil {
		return err
	}
	defer db.Close()
	unique, err := j.blobsNotIn(ctx, databaseOf(db), others)
	if err != nil {
		return err
	}
	d.Unique, err = databaseOf(db).affected(ctx, unique, func(name string) error {
		if len(d.Examples) < examplesMax {
			d.Examples = append(d.Examples, name)
		}
		return nil
	})
	return err
}

// blobsNotIn returns the blobs of db that none of the backups lists. It holds one catalog at a
// time, and begins with the newest, which usually leaves few blobs.
func (j *job) blobsNotIn(ctx context.Context, db database, backups []backuprepo.Backup) ([]object.BlobID, error) {
	var left []object.BlobID
	candidates := db.blobs(ctx, nil)
	for _, b := range slices.Backward(backups) {
		if b.Damaged {
			continue
		}
		m, err := j.repository.Manifest(ctx, b.Manifest)
		if err != nil {
			return nil, err
		}
		left = nil
		for blob, err := range j.repository.Index(m).Lacking(ctx, candidates) {
			if err != nil {
				return nil, err
			}
			left = append(left, blob.ID)
		}
		candidates = blobsOf(left)
	}
	return left, nil
}

func blobsOf(ids []object.BlobID) iter.Seq2[backuprepo.Blob, error] {
	return func(yield func(backuprepo.Blob, error) bool) {
		for _, id := range ids {
			if !yield(backuprepo.Blob{ID: id}, nil) {
				return
			}
		}
	}
}
