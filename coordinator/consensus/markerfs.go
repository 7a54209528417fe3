package consensus

import (
	"strings"

	"minikv/internal/vfs"
)

// markerFS enforces an order of file operations that Pebble leaves to the file system. To switch to
// another MANIFEST, Pebble creates a marker file that names it, removes the old marker, and only
// then syncs the directory. A power failure could thus leave the marker without the MANIFEST, or
// neither marker. markerFS syncs the directory before and after it creates a marker. That costs
// little, because markers rarely change.
type markerFS struct{ vfs.FS }

const markerPrefix = "marker."

// Create creates a file. If the file is a marker, Create syncs the directory before and afterwards.
func (m markerFS) Create(name string, c vfs.Category) (vfs.File, error) {
	if !strings.HasPrefix(m.PathBase(name), markerPrefix) {
		return m.FS.Create(name, c)
	}
	dir := m.PathDir(name)
	if err := vfs.SyncDir(m.FS, dir); err != nil {
		return nil, err
	}
	f, err := m.FS.Create(name, c)
	if err != nil {
		return nil, err
	}
	if err := vfs.SyncDir(m.FS, dir); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}
