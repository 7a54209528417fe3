package datadir

import (
	"path/filepath"
	"strings"

	"minikv/internal/disks"
	"minikv/internal/vfs"
)

// Claim makes a data directory of a folder that holds nothing but these names, which stay.
func Claim(fs vfs.FS, path string, allowedNames []string) error {
	opt := withLayout(disks.Options{FS: fs, Mounts: disks.ReadMounts})
	if _, err := fs.Stat(filepath.Join(path, markerName)); vfs.IsNotExist(err) {
		if err := checkNew(path, opt); err != nil {
			return err
		}
	}
	d, err := openDir(opt, path, false, allowedNames)
	if err != nil {
		return err
	}
	return d.Close()
}

// Own says whether minikv gives something in a data directory such a name.
func Own(name string) bool {
	return name == "coordinator" || strings.HasPrefix(name, "coordinator.") || isVolume(name) || name == "lost+found"
}
