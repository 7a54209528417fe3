package consensus

import (
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"

	"minikv/internal/storage/integrity"
	"minikv/internal/storage/space"
	"minikv/internal/vfs"
)

// RemoveLeftovers frees the space that interrupted copies of the metadata take in the directory of
// a stopped coordinator (C11). Open does that too, but other parts of a node start earlier, and
// need space. restores are the directories that Restore may have been creating beside dir.
// It changes nothing if Open would refuse the directory (C8).
func RemoveLeftovers(fs vfs.FS, dir string, restores ...string) error {
	partial := partialCopies(fs, dir)
	for _, target := range restores {
		if _, err := fs.Stat(target + tmpSuffix); err == nil {
			partial = append(partial, target+tmpSuffix)
		}
	}
	isFull := func() bool { return space.CheckCopy(fs, dir, startBytes) != nil }
	if len(partial) == 0 && !isFull() {
		return nil
	}
	in, err := inspect(fs, dir, integrity.Start)
	if err != nil || !in.Usable || in.Damaged() || in.ID == "" {
		return err
	}
	for _, name := range partial {
		if err := fs.RemoveAll(name); err != nil {
			return err
		}
	}
	if !isFull() {
		return nil
	}
	return in.removeSupersededState()
}

// startBytes is about what a node needs to start, with its ballast files.
const startBytes = 16 << 20

// partialCopies returns the paths of the databases in a coordinator's directory that are neither
// the live one nor a snapshot.
func partialCopies(fs vfs.FS, dir string) []string {
	all := slices.Concat(pathsIn(fs, dir), pathsIn(fs, fs.PathJoin(dir, snapshotDir)))
	all = slices.DeleteFunc(all, func(name string) bool {
		isPartialSnapshot := fs.PathBase(fs.PathDir(name)) == snapshotDir && strings.HasSuffix(name, tmpSuffix)
		return !isPartialSnapshot && !strings.HasPrefix(fs.PathBase(name), backupDir)
	})
	current, err := readSealed(fs, fs.PathJoin(dir, currentFile), currentMagic)
	if err != nil {
		return all
	}
	live, _ := strconv.ParseUint(string(current), 10, 64) // the inspection reports a wrong number
	return append(all, pathsIn(fs, fs.PathJoin(dir, stateDir), currentName, stateName(live))...)
}

// removeSupersededState removes the live database and the older snapshots if the start is going to
// replace them with a leader's snapshot, and that snapshot is intact and durable.
func (in *inspection) removeSupersededState() error {
	if len(in.snapshots) == 0 || !in.has(stateDir) || in.state.covered >= in.snapshots[0].index {
		return nil
	}
	in.deep = true
	id := path.Base(in.snapshots[0].name)
	if s := in.checkSnapshot(id, id); in.err != nil || !s.intact || s.covered < s.index {
		return in.err
	}
	if err := vfs.SyncDir(in.fs, in.path(snapshotDir)); err != nil {
		return err
	}
	(&snapshotStore{fs: in.fs, dir: in.path(snapshotDir)}).keepNewest(1)
	if err := errors.Join(in.fs.RemoveAll(in.path(currentFile)), vfs.SyncDir(in.fs, in.path(stateDir))); err != nil {
		return err
	}
	return (&state{fs: in.fs, dir: in.path(stateDir)}).removeOthers()
}
