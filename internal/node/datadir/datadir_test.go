package datadir

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/node/disks"
	"minikv/internal/vfs"
)

func open(t *testing.T, path string) *Dir {
	t.Helper()
	d, err := Open(vfs.OS(), path)
	require.NoError(t, err)
	t.Cleanup(func() { d.Close() })
	return d
}

func TestFirstAndSecondStart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a", "data")
	d := open(t, path)
	require.True(t, d.Fresh)
	first, made, err := d.Credentials()
	require.NoError(t, err)
	require.True(t, made)
	require.Len(t, first.AccessKey, 20)
	require.Len(t, first.SecretKey, 40)
	st, err := os.Stat(filepath.Join(path, "credentials.json"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), st.Mode().Perm())
	require.NoError(t, d.Close())

	d = open(t, path)
	require.False(t, d.Fresh)
	again, made, err := d.Credentials()
	require.NoError(t, err)
	require.False(t, made)
	require.Equal(t, first, again)
	stored, err := StoredCredentials(path)
	require.NoError(t, err)
	require.Equal(t, first, stored)
	require.NotContains(t, first.String()+first.GoString(), first.SecretKey)
}

func TestLockErrorNamesTheHolder(t *testing.T) {
	path := t.TempDir()
	open(t, path)
	_, err := Open(vfs.OS(), path)
	require.True(t, errs.Is(err, errs.Conflict), "%v", err)
	require.Contains(t, err.Error(), strconv.Itoa(os.Getpid()))
	require.Contains(t, err.Error(), "pid")
}

// A directory of a newer format is refused with both version numbers, and is not changed (D2).
func TestNewerFormatIsRefusedAndUnchanged(t *testing.T) {
	path := t.TempDir()
	require.NoError(t, open(t, path).Close())
	marker := filepath.Join(path, "minikv.json")
	require.NoError(t, os.WriteFile(marker, []byte(`{"format": 99}`), 0o600))
	_, err := Open(vfs.OS(), path)
	require.True(t, errs.Is(err, errs.Unsupported), "%v", err)
	require.Contains(t, err.Error(), "99")
	require.Contains(t, err.Error(), "up to 2")
	b, err := os.ReadFile(marker)
	require.NoError(t, err)
	require.Equal(t, `{"format": 99}`, string(b))
}

func TestInvalidDirectoriesAreRefused(t *testing.T) {
	for name, tc := range map[string]struct {
		file, content string
		kind          errs.Kind
	}{
		"foreign":        {"holiday.jpg", "x", errs.Invalid}, // invariant D3
		"damaged marker": {"minikv.json", "{", errs.Corrupt},
		"no format":      {"minikv.json", "{}", errs.Corrupt},
	} {
		t.Run(name, func(t *testing.T) {
			path := t.TempDir()
			require.NoError(t, os.WriteFile(filepath.Join(path, tc.file), []byte(tc.content), 0o600))
			_, err := Open(vfs.OS(), path)
			require.True(t, errs.Is(err, tc.kind), "%v", err)
			_, err = Open(vfs.OS(), path)
			require.False(t, errs.Is(err, errs.Conflict), "the lock was given back: %v", err)
		})
	}
}

func TestReadableCredentialsAreRefused(t *testing.T) {
	path := t.TempDir()
	d := open(t, path)
	_, _, err := d.Credentials()
	require.NoError(t, err)
	require.NoError(t, os.Chmod(filepath.Join(path, "credentials.json"), 0o644))
	_, _, err = d.Credentials()
	require.True(t, errs.Is(err, errs.AccessDenied), "%v", err)
}

// fixedModes is a file system that ignores the mode of new files, as an SMB mount does.
type fixedModes struct{ *vfs.Mem }

func (fs fixedModes) OpenFile(name string, flag int, _ os.FileMode) (vfs.File, error) {
	return fs.Mem.OpenFile(name, flag, 0o755)
}

func TestNoCredentialsAreGeneratedWithFixedModes(t *testing.T) {
	fs := fixedModes{vfs.NewMem()}
	d, err := Open(fs, "/data")
	require.NoError(t, err)
	defer d.Close()
	_, _, err = d.Credentials()
	require.ErrorContains(t, err, "set MINIKV_ROOT_USER and MINIKV_ROOT_PASSWORD")
	names, err := fs.List("/data")
	require.NoError(t, err)
	require.NotContains(t, names, credentialsName)
	require.NotContains(t, names, credentialsName+".tmp")
}

// The node ID is generated once for each directory, and again if its file is damaged.
func TestNodeIDIsStablePerDirectory(t *testing.T) {
	path := t.TempDir()
	d := open(t, path)
	id, err := d.NodeID()
	require.NoError(t, err)
	require.Len(t, id, 16)
	again, err := d.NodeID()
	require.NoError(t, err)
	require.Equal(t, id, again)
	other, err := open(t, t.TempDir()).NodeID()
	require.NoError(t, err)
	require.NotEqual(t, id, other)
	require.NoError(t, os.WriteFile(filepath.Join(path, "node-id"), []byte("short\n"), 0o600))
	renewed, err := d.NodeID()
	require.NoError(t, err, "a damaged id is replaced")
	require.Len(t, renewed, 16)
	require.NotEqual(t, id, renewed)
}

// Claim turns a directory into a data directory only if its caller lists all existing entries.
func TestClaim(t *testing.T) {
	data := t.TempDir()
	for _, name := range []string{"photos", "other"} {
		require.NoError(t, os.Mkdir(filepath.Join(data, name), 0o700))
	}
	require.True(t, errs.Is(Claim(vfs.OS(), data, []string{"photos"}), errs.Invalid))
	require.NoError(t, Claim(vfs.OS(), data, []string{"photos", "other"}))
	require.NoError(t, open(t, data).Close())
	require.Equal(t, []bool{true, true, true, false}, []bool{Own("coordinator"), Own("volume-1"), Own("coordinator.old-1"), Own("photos")})
}

func TestALostMarkerIsWrittenAgainAsAdvised(t *testing.T) {
	path := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(path, "coordinator"), 0o700))
	_, err := Open(vfs.OS(), path)
	require.ErrorContains(t, err, "run touch ")
	require.NoError(t, os.WriteFile(filepath.Join(path, "minikv.json"), nil, 0o600))
	d, err := Open(vfs.OS(), path)
	require.NoError(t, err)
	require.NoError(t, d.Close())
}

// TestADamagedFormatNumber covers the two files whose format number has no checksum, so that one
// flipped bit makes them look like the files of a newer version.
func TestADamagedFormatNumber(t *testing.T) {
	for _, c := range []struct {
		paths              []string
		file, good, broken string
	}{
		{[]string{"/d1"}, markerName, `"format": 1`, `"format": 9`},
		{[]string{"/d1", "/d2", "/d3"}, markerName, `"format": 2`, `"format": 6`},
		{[]string{"/d1", "/d2", "/d3"}, disks.RecordName, "mkvdisks 1", "mkvdisks 3"},
	} {
		t.Run(c.broken, func(t *testing.T) {
			fs, file := vfs.NewMem(), "/d1/"+c.file
			options := disks.Options{FS: fs, Shared: true, Logf: t.Logf}
			damage := func() {
				content, err := vfs.ReadFile(fs, file, 1<<20)
				require.NoError(t, err)
				require.Contains(t, string(content), c.good)
				content = bytes.Replace(content, []byte(c.good), []byte(c.broken), 1)
				require.NoError(t, vfs.AtomicWriteFile(fs, file, content, 0o600))
			}
			d, err := OpenDisks(c.paths, options)
			require.NoError(t, err)
			require.NoError(t, fs.MkdirAll("/d1/volume-1", 0o700))
			damage()
			found := d.ScrubFiles(true)
			require.Len(t, found, 1, "no other version can have written to a locked directory")
			require.True(t, found[0].Repaired)
			require.NoError(t, d.Close())

			damage()
			_, err = OpenDisks(c.paths, options)
			require.ErrorContains(t, err, "use a newer minikv")
			require.ErrorContains(t, err, "move it aside, run touch "+file+",")
			require.NoError(t, vfs.AtomicWriteFile(fs, file, nil, 0o600))
			d, err = OpenDisks(c.paths, options)
			require.NoError(t, err)
			require.NoError(t, d.Close())
		})
	}
}
