package datadir

import (
	"context"
	"errors"
	"path/filepath"
	"slices"

	"minikv/internal/errs"
	"minikv/internal/node/disks"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

// damagedSuffix is appended to the name under which a damaged file is kept when it is replaced.
const damagedSuffix = ".damaged"

// replaceDamaged keeps a damaged file under its name plus damagedSuffix, and calls write to create
// a new one.
func (d *Dir) replaceDamaged(name string, write func() error) error {
	path := filepath.Join(d.Path, name)
	if err := d.fs.RemoveAll(path + damagedSuffix); err != nil {
		return err
	}
	// Keeping the old file is optional: it may be missing, and some file systems have no hard links.
	_ = d.fs.Link(path, path+damagedSuffix)
	return write()
}

// repairMarker replaces the damaged format marker of a store with one disk. This cannot lead to
// changes in a directory of a newer format, because the files of the coordinator and of the volume
// have their own version numbers. It returns cause if the directory has neither a coordinator nor a
// volume.
func (d *Dir) repairMarker(cause error) error {
	names, err := d.fs.List(d.Path)
	hasData := slices.Contains(names, disks.MetadataDir) || slices.ContainsFunc(names, isVolume)
	if err != nil || !hasData {
		return cause
	}
	if err := d.replaceDamaged(markerName, func() error { return writeMarker(d.fs, d.Path, Format) }); err != nil {
		return errors.Join(cause, err)
	}
	d.diskOptions.Logf("%s was damaged, and has been written again", filepath.Join(d.Path, markerName))
	return nil
}

// ScrubFiles verifies the small files next to the coordinator's directory, such as the marker and
// ring.key, on every disk. If repair is set, it rewrites damaged files with the content that this
// process read earlier.
func (d *Dir) ScrubFiles(repair bool) (found []integrity.Finding) {
	if d.Disks != nil {
		return d.Disks.ScrubFiles(repair)
	}
	fs := integrity.Reading{FromDisk: true}.FS(context.Background(), d.fs)
	check := func(name string, cause error, write func() error) {
		if !integrity.IsDamage(cause) {
			return
		}
		finding := integrity.Finding{Path: filepath.Join(d.Path, name), Cause: errors.New("it cannot be read or parsed")}
		if repair {
			finding.Repaired = d.replaceDamaged(name, write) == nil
		}
		found = append(found, finding)
	}
	if !OneOfSeveral(fs, d.Path) { // minikv disk add may have converted the directory since it was opened
		check(markerName, disks.CheckMarker(readMarker(fs, d.Path)), func() error { return writeMarker(d.fs, d.Path, Format) })
	}
	for name, parse := range d.diskOptions.Files {
		if content, ok := d.contents.Load(name); ok {
			if err := parse(fs, d.Path); !vfs.IsNotExist(err) { // a missing file is not damage, because an operator may remove it
				check(name, err, func() error { return d.write(name, content.([]byte)) })
			}
		}
	}
	return found
}

// GiveUpCoordinator moves the coordinator's directory aside, so that a new coordinator can take its
// place. It returns the location of the old directory, for messages.
func (d *Dir) GiveUpCoordinator() (kept string, err error) {
	if d.Disks != nil {
		return disks.MetadataDir + ".old-N on its disks", d.Disks.GiveUpCopies()
	}
	if kept, err = d.nextOldCoordinatorPath(); err != nil {
		return "", err
	}
	if err := d.fs.Rename(d.Coordinator(), kept); err != nil {
		return "", err
	}
	_ = d.fs.Remove(filepath.Join(kept, coordinatorBallast)) // the ballast only takes up space
	return kept, vfs.SyncDir(d.fs, d.Path)
}

// nextOldCoordinatorPath returns the first unused path of the form coordinator.old-N.
func (d *Dir) nextOldCoordinatorPath() (string, error) {
	for i := 1; ; i++ {
		old := d.oldCoordinatorPath(i)
		if _, err := d.fs.Stat(old); vfs.IsNotExist(err) {
			return old, nil
		} else if err != nil {
			return "", err
		}
	}
}

// RestoreFlags returns the flags with which minikv restore opens the same disks as this process,
// and restores into the directory first.
func (d *Dir) RestoreFlags(first string) []string {
	flags := []string{"--data", errs.ShellWord(first)}
	if d.Disks == nil {
		return flags
	}
	for _, st := range d.Disks.Status() {
		switch {
		case st.InUse && st.Path != first:
			flags = append(flags, "--data", errs.ShellWord(st.Path))
		case st.Lost && (slices.Contains(d.diskOptions.Lost, st.ID) || slices.Contains(d.diskOptions.Lost, st.Path)):
			flags = append(flags, "--disks.lost", st.ID)
		}
	}
	return flags
}
