// Package datadir forwards to the code that manages the data directory of a node.
//
// Deprecated: it only keeps programs working that were written against earlier releases.
package datadir

import (
	"minikv/internal/disks"
	"minikv/internal/node/datadir"
	"minikv/internal/vfs"
)

// Format is deprecated.
const Format = datadir.Format

// The types have moved.
type (
	Credentials = datadir.Credentials
	Dir         = datadir.Dir
	Marker      = datadir.Marker
)

// Claim is deprecated.
func Claim(fs vfs.FS, path string, beside []string) error { return datadir.Claim(fs, path, beside) }

// OneOfSeveral is deprecated.
func OneOfSeveral(fs vfs.FS, path string) bool { return datadir.OneOfSeveral(fs, path) }

// Own is deprecated.
func Own(name string) bool { return datadir.Own(name) }

// ReadRingKey is deprecated.
func ReadRingKey(fs vfs.FS, path string) ([]byte, error) { return datadir.ReadRingKey(fs, path) }

// VolumeOn is deprecated.
func VolumeOn(disk *disks.Disk) string { return datadir.VolumeOn(disk) }

// StoredCredentials is deprecated.
func StoredCredentials(path string) (Credentials, error) { return datadir.StoredCredentials(path) }

// Open is deprecated.
func Open(fs vfs.FS, path string) (*Dir, error) { return datadir.Open(fs, path) }

// OpenDisks is deprecated.
func OpenDisks(paths []string, opt disks.Options) (*Dir, error) { return datadir.OpenDisks(paths, opt) }

// OpenDisksToRestore is deprecated.
func OpenDisksToRestore(paths []string, opt disks.Options) (*Dir, error) {
	return datadir.OpenDisksToRestore(paths, opt)
}

// OpenToRestore is deprecated.
func OpenToRestore(fs vfs.FS, path string) (*Dir, error) { return datadir.OpenToRestore(fs, path) }
