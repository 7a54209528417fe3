package consensus

import (
	"strings"

	"minikv/coordinator/kv"
	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// The file TICK belongs to package coordinator. Its version 1 is 16 bytes without a magic or
// checksum. Any later version must be a sealed file with this magic and its own version number.
const (
	tickName  = "TICK"
	tickMagic = "mkvtick\x01"
)

// checkFormats returns errs.Unsupported if a newer minikv wrote any file in a coordinator's
// directory. It runs before anything is changed, so that the newer release can continue where it
// stopped. All other errors are left to the code that needs the file.
func checkFormats(fs vfs.FS, dir string) error {
	checkVersion := func(path, magic string, decode func(name string, b []byte) error) error {
		b, err := readSealed(fs, path, magic)
		if err == nil && decode != nil {
			err = decode(path, b)
		}
		if !errs.Is(err, errs.Unsupported) {
			return nil
		}
		return err
	}
	for _, err := range []error{
		checkVersion(fs.PathJoin(dir, nodeName), nodeMagic, nil),
		checkVersion(fs.PathJoin(dir, restoredName), restoredMagic, nil),
		checkVersion(fs.PathJoin(dir, tickName), tickMagic, nil),
		checkVersion(fs.PathJoin(dir, stateDir, currentName), currentMagic, nil),
		checkVersion(fs.PathJoin(dir, logDir, walMetaName), walMetaMagic, func(name string, b []byte) error {
			_, err := decodeWALState(name, b)
			return err
		}),
	} {
		if err != nil {
			return err
		}
	}
	for _, path := range pathsIn(fs, fs.PathJoin(dir, stateDir), tmpSuffix) {
		if err := kv.CheckFormat(fs, path); errs.Is(err, errs.Unsupported) {
			return err
		}
	}
	for _, path := range pathsIn(fs, fs.PathJoin(dir, snapshotDir), tmpSuffix, badSuffix) {
		if err := checkVersion(fs.PathJoin(path, snapshotMeta), snapshotMagic, func(name string, b []byte) error {
			_, err := decodeSnapshotMeta(name, b)
			return err
		}); err != nil {
			return err
		}
		if err := kv.CheckFormat(fs, fs.PathJoin(path, snapshotDB)); errs.Is(err, errs.Unsupported) {
			return err
		}
	}
	return nil
}

// pathsIn returns the paths of the entries of dir, except those with one of the given suffixes. It
// ignores an error in listing dir.
func pathsIn(fs vfs.FS, dir string, skipSuffixes ...string) (paths []string) {
	names, _ := vfs.ListOwn(fs, dir)
names:
	for _, name := range names {
		for _, suffix := range skipSuffixes {
			if strings.HasSuffix(name, suffix) {
				continue names
			}
		}
		paths = append(paths, fs.PathJoin(dir, name))
	}
	return paths
}
