package datadir

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"minikv/coordinator/consensus"
	"minikv/internal/errs"
	"minikv/internal/node/disks"
	"minikv/internal/vfs"
)

// OpenDisks is like Open, for a process that may have several disks. The caller sets FS and the
// configured values in opt, and OpenDisks fills in the fields that describe the directory layout.
// If the store has one disk, the result's Disks is nil.
func OpenDisks(paths []string, opt disks.Options) (*Dir, error) { return openDisks(paths, opt, false) }

// OpenDisksToRestore is like OpenToRestore, for all disks of a store. The metadata is restored to
// the first one.
func OpenDisksToRestore(paths []string, opt disks.Options) (*Dir, error) {
	return openDisks(paths, opt, true)
}

func withLayout(opt disks.Options) disks.Options {
	opt.MarkerName, opt.ReadMarker = markerName, readMarker
	opt.Inspect, opt.Combine = consensus.Inspect, consensus.Combine
	opt.Ballast = []string{filepath.Join(disks.MetadataDir, coordinatorBallast), filepath.Join((&Dir{}).Volume(1), "ballast")}
	opt.WriteMarker = func(fs vfs.FS, dir string) error { return writeMarker(fs, dir, disks.Format) }
	opt.Files = map[string]func(vfs.FS, string) error{
		credentialsName: func(fs vfs.FS, dir string) error {
			_, err := readCredentials(fs, filepath.Join(dir, credentialsName))
			return err
		},
		ringKeyName: func(fs vfs.FS, dir string) error {
			_, err := ReadRingKey(fs, dir)
			return err
		},
		EncryptedRingKeyName: func(vfs.FS, string) error { return nil }, // Only the KMS key can check it.
		nodeIDName: func(fs vfs.FS, dir string) error {
			_, err := (&Dir{Path: dir, fs: fs}).storedNodeID()
			return err
		},
	}
	if opt.Timeout == 0 {
		opt.Timeout = 30 * time.Second
	}
	if opt.Logf == nil {
		opt.Logf = func(string, ...any) {}
	}
	opt.Secrets = secretNames
	opt.ProtectFiles = func(fs vfs.FS, dir string) error { return protectSecrets(fs, dir, opt.Logf) }
	if opt.Fatal == nil {
		opt.Fatal = func(error) {} // the call that hit the failure still returns an error
	}
	return opt
}

// OneOfSeveral reports whether a directory is one of several disks.
func OneOfSeveral(fs vfs.FS, path string) bool {
	if format, _ := readMarker(fs, path); format == disks.Format {
		return true
	}
	names, _ := fs.List(path) // an error is reported later, when the directory is opened
	return slices.Contains(names, disks.RecordName) && slices.Contains(names, markerName)
}

func openDisks(paths []string, opt disks.Options, restore bool) (*Dir, error) {
	const op = "datadir.Open"
	opt = withLayout(opt)
	if len(paths) == 1 && !OneOfSeveral(opt.FS, paths[0]) {
		return openSingle(paths[0], opt, restore, nil)
	}
	abs := make([]string, len(paths))
	for i, path := range paths {
		var err error
		if abs[i], err = filepath.Abs(path); err != nil {
			return nil, errs.WrapKind(op, errs.Invalid, err)
		}
		if slices.Contains(abs[:i], abs[i]) {
			return nil, errs.E(op, errs.Invalid, "%s is listed twice; allowed: each directory once", abs[i])
		}
	}
	if restore {
		opt.CheckNew = func(int) error {
			return errs.E("", errs.Invalid, "none of the directories is a disk of a store: name the disks that hold its objects, or one empty directory")
		}
	}
	set, err := disks.Open(abs, opt)
	if single, ok := errors.AsType[*disks.SingleError](err); ok {
		return openSingle(single.Path, opt, restore, single.Unused)
	}
	if err != nil {
		return nil, errs.Wrap(op, err)
	}
	d := &Dir{Disks: set, lock: set, Fresh: set.Record().Generation.Epoch == 1, diskOptions: opt}
	d.selectDisk(set.InUse(), abs[0])
	if err := d.checkRestoreOnDisks(restore); err != nil {
		return nil, errs.Wrap(op, errors.Join(err, set.Close()))
	}
	return d, nil
}

func openSingle(path string, opt disks.Options, restore bool, unused []disks.Status) (*Dir, error) {
	if _, err := opt.FS.Stat(filepath.Join(path, markerName)); vfs.IsNotExist(err) {
		if err := checkNew(path, opt); err != nil {
			return nil, err
		}
	}
	d, err := openDir(opt, path, restore, nil)
	if err == nil {
		d.Unused = unused
	}
	return d, err
}

// checkNew returns an error if a new store with one disk must not be created at path.
func checkNew(path string, opt disks.Options) error {
	abs, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	if err := disks.CheckNewStore(abs, opt); err != nil {
		return err
	}
	if opt.CheckNew == nil {
		return nil
	}
	return opt.CheckNew(1)
}

// selectDisk sets Path to the disk at path, or to the first disk in among if none is at path.
func (d *Dir) selectDisk(among []*disks.Disk, path string) {
	d.disk = among[max(0, slices.IndexFunc(among, func(x *disks.Disk) bool { return x.Path == path }))]
	d.Path, d.fs = d.disk.Path, d.disk.FS
}

// UseCurrentCopy changes Path so that Coordinator returns the best current copy of the metadata, if
// the disks have one.
func (d *Dir) UseCurrentCopy() { d.BestCoordinator(d.Path) }

// BestCoordinator returns the coordinator directory to recover from when an operator names the data
// directory at path. With several disks, it returns the best current copy and sets Path to that
// copy's disk. It returns the directory under path if no current copy is left, or if the disk at
// path was declared lost and has one.
func (d *Dir) BestCoordinator(path string) string {
	named := (&Dir{Path: path}).Coordinator()
	if d.Disks == nil {
		return named
	}
	lost := slices.ContainsFunc(d.Disks.Status(), func(st disks.Status) bool { return st.Path == path && st.Lost })
	if _, err := d.diskOptions.FS.Stat(named); err == nil && lost {
		return named
	}
	best := d.Disks.BestCopy()
	if best == nil {
		return named
	}
	d.selectDisk([]*disks.Disk{best}, "")
	return d.Coordinator()
}

// Includes reports whether an absolute path is the data directory or one of its disks.
func (d *Dir) Includes(path string) bool {
	if path == d.Path {
		return true
	}
	isAtPath := func(st disks.Status) bool { return st.ID != "" && st.Path == path }
	return d.Disks != nil && slices.ContainsFunc(d.Disks.Status(), isAtPath)
}

// checkRestoreOnDisks is checkRestore for a node with several disks.
func (d *Dir) checkRestoreOnDisks(begin bool) error {
	var there []string
	for _, one := range d.eachDisk() {
		if begin {
			if err := one.moveBlankCoordinator(); err != nil {
				return err
			}
		}
		if _, err := one.fs.Stat(one.Coordinator()); err == nil {
			there = append(there, one.Coordinator())
		}
		if one.hasFile(restoringName) && !begin {
			if err := one.checkRestore(false); err != nil {
				return err
			}
		}
	}
	switch {
	case !begin:
		return nil
	case len(there) > 0:
		return errs.E("", errs.Conflict, "the disks still have metadata: move %s away before you restore a backup", strings.Join(there, ", "))
	}
	return d.checkRestore(true)
}

// useRestored makes the coordinator in Path the only current copy.
func (d *Dir) useRestored() error {
	if d.Disks == nil {
		return nil
	}
	return d.Disks.UseOnly(d.disk)
}

// Grow returns a disk set whose first disk is this directory. Disks that are added to it are used
// from the next start. volume is the ID of the directory's volume. The caller must close the set.
func (d *Dir) Grow(volume string) (*disks.Set, error) {
	metadata, err := d.HasCoordinator()
	if err != nil {
		return nil, err
	}
	return disks.Adopt(d.Path, volume, metadata, d.diskOptions)
}

// VolumeOn returns the path of the volume's directory on one of several disks.
func VolumeOn(disk *disks.Disk) string { return (&Dir{Path: disk.Path}).Volume(1) }

// Records returns the file system and the names of the node's metrics history and job records.
func (d *Dir) Records() (fs vfs.FS, history, jobs string) {
	if d.Disks == nil {
		return d.fs, d.HistoryFile(), d.JobsFile()
	}
	return d.Disks.AnyDisk(), filepath.Base(d.HistoryFile()), filepath.Base(d.JobsFile())
}

// read reads one of the small files that every disk has a copy of.
func (d *Dir) read(name string) ([]byte, error) {
	if d.Disks == nil {
		b, err := vfs.ReadFile(d.fs, filepath.Join(d.Path, name), smallFileMax)
		if err == nil {
			d.contents.LoadOrStore(name, b) // the content is valid, or else the start fails
		}
		return b, err
	}
	b, err := d.Disks.ReadFile(name)
	if b != nil {
		return b, nil // ignore an error from copying the file to a disk that lacks it
	}
	return nil, cmp.Or(err, os.ErrNotExist)
}

// write writes a small file with mode 0600 to every disk.
func (d *Dir) write(name string, content []byte) error {
	if d.Disks == nil {
		d.contents.Store(name, content)
		return vfs.AtomicWriteFile(d.fs, filepath.Join(d.Path, name), content, 0o600)
	}
	return d.Disks.WriteFile(name, content)
}
