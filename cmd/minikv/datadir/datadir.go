// Package datadir forwards to minikv/internal/node/datadir, which manages the data directory of a
// node.
//
// Deprecated: This package exists only so that programs written against earlier releases still
// compile.
package datadir

import (
	"minikv/internal/disks"
	"minikv/internal/node/datadir"
	"minikv/internal/vfs"
)

// Format is an alias of the constant in internal/node/datadir.
const Format = datadir.Format

// These types are aliases of those in internal/node/datadir.
type (
	Credentials = datadir.Credentials
	Dir         = datadir.Dir
	Marker      = datadir.Marker
)

// Claim forwards to Claim in internal/node/datadir.
func Claim(fs vfs.FS, path string, beside []string) error { return datadir.Claim(fs, path, beside) }

// OneOfSeveral forwards to OneOfSeveral in internal/node/datadir.
func OneOfSeveral(fs vfs.FS, path string) bool { return datadir.OneOfSeveral(fs, path) }

// Own forwards to Own in internal/node/datadir.
func Own(name string) bool { return datadir.Own(name) }

// ReadRingKey forwards to ReadRingKey in internal/node/datadir.
func ReadRingKey(fs vfs.FS, path string) ([]byte, error) { return datadir.ReadRingKey(fs, path) }

// VolumeOn forwards to VolumeOn in internal/node/datadir.
func VolumeOn(disk *disks.Disk) string { return datadir.VolumeOn(disk) }

// StoredCredentials forwards to StoredCredentials in internal/node/datadir.
func StoredCredentials(path string) (Credentials, error) { return datadir.StoredCredentials(path) }

// Open forwards to Open in internal/node/datadir.
func Open(fs vfs.FS, path string) (*Dir, error) { return datadir.Open(fs, path) }

// OpenDisks forwards to OpenDisks in internal/node/datadir.
func OpenDisks(paths []string, opt disks.Options) (*Dir, error) { return datadir.OpenDisks(paths, opt) }

// OpenDisksToRestore forwards to OpenDisksToRestore in internal/node/datadir.
func OpenDisksToRestore(paths []string, opt disks.Options) (*Dir, error) {
	return datadir.OpenDisksToRestore(paths, opt)
}

// OpenToRestore forwards to OpenToRestore in internal/node/datadir.
func OpenToRestore(fs vfs.FS, path string) (*Dir, error) { return datadir.OpenToRestore(fs, path) }
