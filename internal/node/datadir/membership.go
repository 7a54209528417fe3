package datadir

import (
	"errors"
	"path/filepath"
	"slices"

	"minikv/coordinator/consensus"
	"minikv/internal/errs"
	"minikv/internal/node/disks"
	"minikv/internal/storage/integrity"
	"minikv/internal/vfs"
)

const (
	joiningName = "JOINING"
	joinedName  = "JOINED"
)

// Membership is what a data directory shows about its node's past in a cluster.
type Membership uint8

const (
	NeverJoined Membership = iota
	Joined
	// Unrecorded is the Membership of a node that has only run with releases up to 0.6.0.
	Unrecorded
)

// Membership returns whether the node has been a member of a cluster. One disk that shows it is
// enough.
func (d *Dir) Membership() Membership {
	switch {
	case d.anyDiskHas(joinedName):
		return Joined
	case d.anyDiskHas(joiningName), !d.anyDiskHas(nodeIDName):
		return NeverJoined
	}
	return Unrecorded
}

// MarkJoined durably records that the node is a member of a cluster. If no coordinator has the
// metadata at a later start, that is then known to be a loss and not a first start.
func (d *Dir) MarkJoined() error {
	failures := []error{d.mark(joinedName)}
	for _, disk := range d.eachDisk() { // the removal also succeeds on a disk that is too full for the mark
		if disk.hasFile(joiningName) {
			failures = append(failures, disk.remove(filepath.Join(disk.Path, joiningName)))
		}
	}
	return errs.Wrap("datadir.MarkJoined", errors.Join(failures...))
}

// mark creates an empty file on each disk that lacks it. It fails only if no disk then has it.
func (d *Dir) mark(name string) error {
	var failures []error
	for _, disk := range d.eachDisk() {
		if !disk.hasFile(name) {
			failures = append(failures, vfs.AtomicWriteFile(disk.fs, filepath.Join(disk.Path, name), nil, 0o600))
		}
	}
	if d.anyDiskHas(name) {
		return nil
	}
	return errors.Join(failures...)
}

// eachDisk returns a Dir for each disk in use.
func (d *Dir) eachDisk() (dirs []*Dir) {
	if d.Disks == nil {
		return []*Dir{d}
	}
	for _, disk := range d.Disks.InUse() {
		dirs = append(dirs, &Dir{Path: disk.Path, fs: disk.FS})
	}
	return dirs
}

func (d *Dir) anyDiskHas(name string) bool {
	for _, disk := range d.eachDisk() {
		if disk.hasFile(name) {
			return true
		}
	}
	return false
}

func (d *Dir) hasFile(name string) bool {
	_, err := d.fs.Stat(filepath.Join(d.Path, name))
	return err == nil
}

// HasMetadata is like HasCoordinator, but does not count the blank coordinator that a node leaves
// while it waits for its cluster.
func (d *Dir) HasMetadata() (bool, error) {
	if there, err := d.HasCoordinator(); !there || err != nil {
		return false, err
	}
	isUsed := func(disk *Dir) bool { return disk.hasFile(disks.MetadataDir) && !disk.isBlankCoordinator() }
	return slices.ContainsFunc(d.eachDisk(), isUsed), nil
}

// moveBlankCoordinator makes room for a restore on one disk, if the coordinator's directory is
// intact and has never had an entry in its log. A node that waits for its cluster leaves such a
// directory.
func (d *Dir) moveBlankCoordinator() error {
	if !d.isBlankCoordinator() {
		return nil
	}
	_, err := (&Dir{Path: d.Path, fs: d.fs}).GiveUpCoordinator()
	return err
}

func (d *Dir) isBlankCoordinator() bool {
	if !d.hasFile(disks.MetadataDir) {
		return false
	}
	r, err := consensus.Inspect(d.fs, d.Coordinator(), integrity.Start)
	intact := err == nil && r.ID != "" && len(r.Damage) == 0
	return intact && r.LogIndex == 0 && r.Synced == 0
}
