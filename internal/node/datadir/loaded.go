package datadir

import (
	"fmt"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// Loaded returns the path at which a restore from a repository prepares the coordinator's
// directory.
func (d *Dir) Loaded() string { return d.Coordinator() + ".loaded" }

// BeginLoad creates Loaded in a new data directory, so that CheckNotLoading refuses the directory
// even before its metadata records the restore.
func (d *Dir) BeginLoad() error {
	if exists, err := d.HasCoordinator(); err != nil || exists || !d.Fresh {
		return err
	}
	return errs.Wrap("datadir.BeginLoad", vfs.MkdirAll(d.fs, d.Loaded(), 0o700))
}

// CheckNotLoading returns an error if a restore from a repository was interrupted.
func (d *Dir) CheckNotLoading() error {
	if _, err := d.fs.Stat(d.Loaded()); err == nil {
		return errs.E("", errs.Conflict, "the restore into %s is not finished: repeat minikv restore --repo", d.Path)
	}
	return nil
}

// UseLoaded replaces the coordinator's directory with Loaded. If keep is set, it returns the new
// path of the previous directory, and otherwise deletes that.
func (d *Dir) UseLoaded(keep bool) (old string, err error) {
	if old, err = d.ReplaceCoordinator(d.Loaded()); err != nil || keep || old == "" {
		return old, err
	}
	return "", errs.Wrap("datadir.UseLoaded", d.fs.RemoveAll(old))
}

// UndoUseLoaded puts the previous coordinator back if a crash has interrupted UseLoaded between its
// two renames, so that the restore can be repeated.
func UndoUseLoaded(fs vfs.FS, path string) error {
	d := &Dir{Path: path, fs: fs}
	exists := func(name string) bool {
		_, err := fs.Stat(name)
		return err == nil
	}
	old := ""
	for i := 1; exists(d.oldCoordinatorPath(i)); i++ {
		old = d.oldCoordinatorPath(i)
	}
	if old == "" || exists(d.Coordinator()) || !exists(d.Loaded()) {
		return nil
	}
	lock, err := vfs.LockDir(fs, path)
	if err != nil {
		return err
	}
	defer lock.Close()
	return errs.Wrap("datadir.UndoUseLoaded", fs.Rename(old, d.Coordinator()))
}

func (d *Dir) oldCoordinatorPath(i int) string { return fmt.Sprintf("%s.old-%d", d.Coordinator(), i) }
