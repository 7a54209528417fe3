package backups

import (
	"bytes"
	"cmp"
	"context"
	"iter"
	"slices"

	"minikv/coordinator/kv"
	"minikv/coordinator/meta"
	"minikv/internal/errs"
	"minikv/internal/memlimit"
	"minikv/internal/object"
	"minikv/internal/storage/backuprepo"
	"minikv/internal/storage/layout"
	"minikv/internal/vfs"
)

// database calls a function with the metadata of a checkpoint or of a backup.
type database func(read func(*kv.DB) error) error

func databaseOf(db *kv.DB) database {
	return func(read func(*kv.DB) error) error { return read(db) }
}

// pages yields the items of a paged scan.
func pages[T any](ctx context.Context, d database, page func(db *kv.DB, cursor []byte) ([]T, []byte, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var items []T
		var cursor []byte
		for more := true; more; more = len(cursor) > 0 {
			err := d(func(db *kv.DB) (err error) {
				items, cursor, err = page(db, cursor)
				return cmp.Or(err, ctx.Err())
			})
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, item := range items {
				if !yield(item, nil) {
					return
				}
			}
		}
	}
}

// blobs yields the referenced blobs in the order of their keys. If code is not nil, their ids are
// those that they get in a store with that default code.
func (d database) blobs(ctx context.Context, code *object.Code) iter.Seq2[backuprepo.Blob, error] {
	return func(yield func(backuprepo.Blob, error) bool) {
		for run, err := range pages(ctx, d, meta.LiveRuns) {
			if err != nil {
				yield(backuprepo.Blob{}, err)
				return
			}
			if code != nil {
				run.Ranges, _ = layout.Recode(run, *code)
			}
			for id, length := range layout.Blobs(run) {
				if !yield(backuprepo.Blob{ID: id, Len: length, Opaque: run.Cipher != nil || run.Frames != nil}, nil) {
					return
				}
			}
		}
	}
}

// runsOf returns the runs of blobs, sorted.
func runsOf(blobs []object.BlobID) []object.RunBase {
	runs := make([]object.RunBase, len(blobs))
	for i, id := range blobs {
		runs[i] = id.Run()
	}
	slices.SortFunc(runs, func(a, b object.RunBase) int { return bytes.Compare(a[:], b[:]) })
	return slices.Compact(runs)
}

// affected calls report for each object that needs one of the lost blobs, and returns their number.
func (d database) affected(ctx context.Context, lost []object.BlobID, report func(object string) error) (count int64, err error) {
	if len(lost) == 0 {
		return 0, nil
	}
	runs := runsOf(lost)
	isLost := func(base []byte) bool {
		_, found := slices.BinarySearchFunc(runs, base, func(run object.RunBase, base []byte) int { return bytes.Compare(run[:], base) })
		return found
	}
	page := func(db *kv.DB, cursor []byte) ([]string, []byte, error) { return meta.ObjectsUsing(db, isLost, cursor) }
	for name, err := range pages(ctx, d, page) {
		if err != nil {
			return 0, err
		}
		if err := report(name); err != nil {
			return 0, err
		}
		count++
	}
	return count, nil
}

// Select reads the manifest of the backup with an ID, or of the newest backup if id is empty.
func Select(ctx context.Context, r *backuprepo.Repository, id string) (*backuprepo.Manifest, error) {
	state, err := r.State(ctx)
	if errs.Is(err, errs.Unsupported) && id != "" { // an intruder may have written the highest head
		state, err = r.StateOfManifests(ctx)
	}
	if err != nil {
		return nil, err
	}
	file, err := state.Find(id)
	if err != nil {
		return nil, withAlternative(ctx, r, err)
	}
	m, err := r.Manifest(ctx, file)
	if err != nil {
		return nil, withAlternative(ctx, r, unrestorable(&backuprepo.Backup{Manifest: file}, err))
	}
	return m, checkVersion(m)
}

// CheckMetadata returns an error if the metadata of a backup cannot be read.
func CheckMetadata(ctx context.Context, r *backuprepo.Repository, m *backuprepo.Manifest) error {
	return withAlternative(ctx, r, unrestorable(&m.Backup, r.CheckDatabase(ctx, m)))
}

func checkVersion(m *backuprepo.Manifest) error {
	if m.Level > meta.Level || m.StoreFormat > kv.Format {
		return errs.E("", errs.Unsupported, "the backup %s was made by minikv %s and needs at least that version: use a newer minikv", m.ID(), m.Version)
	}
	return nil
}

func unrestorable(b *backuprepo.Backup, err error) error {
	if !errs.Is(err, errs.Corrupt) {
		return err
	}
	return errs.E("", errs.Corrupt, "the backup %s cannot be restored, because %s: choose another one from minikv repo list with --backup", b.ID(), errs.Plain(err))
}

// withAlternative adds the newest backup that can be restored to the error of one that cannot.
func withAlternative(ctx context.Context, r *backuprepo.Repository, cause error) error {
	if !errs.Is(cause, errs.Corrupt) {
		return cause
	}
	state, err := r.State(ctx)
	if err != nil {
		return cause
	}
	for _, b := range slices.Backward(state.Backups) {
		err := checkDatabaseOf(ctx, r, b.Manifest)
		if err == nil {
			return errs.E("", errs.Corrupt, "%s. The newest one with intact metadata is %s", errs.Plain(cause), b.ID())
		}
		if !errs.Is(err, errs.Corrupt) {
			return cause
		}
	}
	return errs.E("", errs.Corrupt, "%s. No retained backup has intact metadata", errs.Plain(cause))
}

// checkDatabaseOf returns an error if a manifest, or the database that it lists, cannot be read.
func checkDatabaseOf(ctx context.Context, r *backuprepo.Repository, manifest backuprepo.File) error {
	m, err := r.Manifest(ctx, manifest)
	if err != nil {
		return err
	}
	return r.CheckDatabase(ctx, m)
}

// extract replaces dir with the database of a backup, and opens it.
func extract(ctx context.Context, r *backuprepo.Repository, m *backuprepo.Manifest, fs vfs.FS, dir string) (*kv.DB, error) {
	if err := checkVersion(m); err != nil {
		return nil, err
	}
	if err := fs.RemoveAll(dir); err != nil {
		return nil, err
	}
	if err := r.ExtractDatabase(ctx, m, fs, dir); err != nil {
		return nil, unrestorable(&m.Backup, err)
	}
	cache := max(memlimit.Cap(8<<20, 64), 1<<20) // enough for a database that is scanned once
	return kv.Open(fs, dir, kv.Options{CacheBytes: cache, MemTableBytes: uint64(2 * cache), Stop: ctx.Done(), Temporary: true})
}
