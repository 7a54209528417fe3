package datadir

import (
	"errors"

	"minikv/coordinator/consensus"
)

// Recovered returns the path at which a restore from this directory's own coordinator prepares the
// new one.
func (d *Dir) Recovered() string { return d.Coordinator() + ".restored" }

// RemoveLeftovers removes the partial copies of the metadata that a crash or a failure has left.
// They may fill the disk, so it must be called before any role is opened.
func (d *Dir) RemoveLeftovers() error {
	if d.Disks == nil {
		return consensus.RemoveLeftovers(d.fs, d.Coordinator(), d.Coordinator(), d.Recovered(), d.Loaded())
	}
	var failures []error
	for _, disk := range d.Disks.InUse() {
		failures = append(failures, (&Dir{Path: disk.Path, fs: disk.FS}).RemoveLeftovers())
	}
	return errors.Join(failures...)
}
