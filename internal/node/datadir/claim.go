package datadir

import (
	"path/filepath"
	"slices"
	"strings"

	"minikv/internal/node/disks"
	"minikv/internal/vfs"
)

// Claim turns an existing directory into a data directory. The directory may only contain the
// entries in allowedNames, which are left in place.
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

// Own reports whether name is reserved for a subdirectory of a data directory, such as that of the
// coordinator or of a volume.
func Own(name string) bool {
	return name == "coordinator" || strings.HasPrefix(name, "coordinator.") || isVolume(name) || name == "lost+found"
}

// Reserved reports whether a data directory can have an entry of its own with the given name.
func Reserved(name string) bool {
	files := []string{
		markerName, foundedName, credentialsName, ringKeyName, acmeName, nodeIDName, historyName, jobsName, MinIOKeyFile, disks.RecordName,
		EncryptedRingKeyName,
		joiningName, joinedName,
	}
	return Own(name) || slices.Contains(files, name) || strings.HasPrefix(name, "DISK-")
}
