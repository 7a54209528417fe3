package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/vfs"
)

// After a restore has failed or was killed, Open refuses the directory, but another restore can use
// it (D4).
func TestAnUnfinishedRestoreIsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	d, err := OpenToRestore(vfs.OS(), path)
	require.NoError(t, err)
	require.NoError(t, d.Close()) // simulates a killed restore
	_, err = Open(vfs.OS(), path)
	require.True(t, errs.Is(err, errs.Invalid), "%v", err)
	require.ErrorContains(t, err, "it was interrupted")
	require.ErrorContains(t, err, filepath.Join(path, "RESTORING"))

	d, err = OpenToRestore(vfs.OS(), path)
	require.NoError(t, err)
	require.NoError(t, d.Restored(errors.New("the backup is cut short")))
	require.NoError(t, d.Close())
	_, err = Open(vfs.OS(), path)
	require.ErrorContains(t, err, "the backup is cut short. Run minikv restore again")

	d, err = OpenToRestore(vfs.OS(), path)
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(d.Coordinator(), 0o700))
	require.NoError(t, d.Restored(nil))
	require.NoError(t, d.Close())
	require.NoError(t, open(t, path).Close())
	_, err = OpenToRestore(vfs.OS(), path)
	require.True(t, errs.Is(err, errs.Conflict), "%v", err)
	require.NoError(t, open(t, path).Close(), "a refused restore changes nothing")
}

// A directory that holds only volumes and ring.key is not a data directory yet, but a restore can
// turn it into one.
func TestRestoreBesideVolumes(t *testing.T) {
	path := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(path, "volume-1"), 0o700))
	_, err := Open(vfs.OS(), path)
	require.True(t, errs.Is(err, errs.Invalid), "%v", err)
	require.ErrorContains(t, err, "volume-1")
	require.NoError(t, os.WriteFile(filepath.Join(path, "ring.key"), []byte("key"), 0o600))
	d, err := OpenToRestore(vfs.OS(), path)
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(d.Coordinator(), 0o700))
	require.NoError(t, d.Restored(nil))
	require.NoError(t, d.Close())
	require.NoError(t, open(t, path).Close())
	for _, other := range []string{"holiday.jpg", "volume-x", "volume-", "coordinator"} {
		path := t.TempDir()
		require.NoError(t, os.Mkdir(filepath.Join(path, other), 0o700))
		_, err = OpenToRestore(vfs.OS(), path)
		require.True(t, errs.Is(err, errs.Invalid), "%s: %v", other, err)
	}
}

// Open accepts a directory with an unfinished restore once it has a coordinator directory. The
// operator may have moved the old one back, or the restore may have stopped just before it removed
// RESTORING.
func TestCoordinatorDirectoryClearsRestoreMarker(t *testing.T) {
	path := t.TempDir()
	d, err := OpenToRestore(vfs.OS(), path)
	require.NoError(t, err)
	require.NoError(t, os.Mkdir(d.Coordinator(), 0o700))
	require.NoError(t, d.Close())
	require.NoError(t, open(t, path).Close())
	require.NoFileExists(t, filepath.Join(path, "RESTORING"))
}

// The test simulates a power failure after each file operation of OpenToRestore. Once the marker
// exists, Open must refuse the directory instead of starting an empty store.
func TestCrashDuringRestoreNeverYieldsEmptyStore(t *testing.T) {
	mem := vfs.NewMem()
	refused := 0
	fs := vfs.NewInject(mem, vfs.Hooks{After: func(op vfs.Op, _ error) {
		for _, s := range vfs.Survivals {
			cut := mem.CrashClone(s)
			if _, err := cut.Stat("/data/minikv.json"); err != nil {
				continue
			}
			d, err := Open(cut, "/data")
			if err == nil {
				d.Close()
			}
			if !errs.Is(err, errs.Invalid) {
				t.Errorf("after %v of %s, %+v: %v", op.Kind, op.Path, s, err)
			}
			refused++
		}
	}})
	d, err := OpenToRestore(fs, "/data")
	require.NoError(t, err)
	require.NoError(t, d.Close())
	require.Positive(t, refused)
}
