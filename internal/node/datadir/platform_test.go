package datadir

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/errs"
	"minikv/internal/node/disks"
	"minikv/internal/vfs"
)

// diskLayouts are the directories of a store with one disk and of one with several.
var diskLayouts = map[string][]string{"one disk": {"/a"}, "three disks": {"/a", "/b", "/c"}}

func openOn(fs vfs.FS, paths []string) (*Dir, error) {
	return OpenDisks(paths, disks.Options{FS: fs, Shared: true})
}

// storeWithSecrets creates a store with all its secret files, and closes it.
func storeWithSecrets(t *testing.T, fs vfs.FS, paths []string) Credentials {
	t.Helper()
	d, err := openOn(fs, paths)
	require.NoError(t, err)
	c, _, err := d.Credentials()
	require.NoError(t, err)
	_, err = d.MakeRingKey()
	require.NoError(t, err)
	require.NoError(t, d.WriteACME([]byte("keys")))
	require.NoError(t, d.Close())
	return c
}

// expose gives files the mode that fsGroup gives them, and creates those that do not exist.
func expose(t *testing.T, fs vfs.FS, paths []string, names ...string) {
	t.Helper()
	for _, path := range paths {
		for _, name := range names {
			file := filepath.Join(path, name)
			content, err := vfs.ReadFile(fs, file, smallFileMax)
			if vfs.IsNotExist(err) {
				content = []byte("secret")
			}
			require.NoError(t, vfs.AtomicWriteFile(fs, file, content, 0o660))
		}
	}
}

func requirePrivate(t *testing.T, fs vfs.FS, paths []string, names ...string) {
	t.Helper()
	for _, path := range paths {
		for _, name := range names {
			info, err := fs.Stat(filepath.Join(path, name))
			require.NoError(t, err)
			require.EqualValues(t, 0o600, info.Mode().Perm(), "%s/%s", path, name)
		}
	}
}

// The mode of a file in memory cannot be changed, like that of a file of another user.
func TestOpenReplacesExposedSecretsAndRemovesTemporaryCopies(t *testing.T) {
	kept := []string{credentialsName, ringKeyName, acmeName, "ring.key.other-12ab", "credentials.json.damaged"}
	temporary := []string{"credentials.json.tmp", "ring.key.tmp", "acme.json.tmp"}
	for name, paths := range diskLayouts {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			want := storeWithSecrets(t, fs, paths)
			expose(t, fs, paths, kept...)
			expose(t, fs, paths, temporary...)

			d, err := openOn(fs, paths)
			require.NoError(t, err)
			defer d.Close()
			crashed := fs.CrashClone(vfs.Survival{})
			requirePrivate(t, crashed, paths, kept...)
			for _, name := range temporary {
				_, err := crashed.Stat(filepath.Join(paths[0], name))
				require.ErrorIs(t, err, os.ErrNotExist, name)
			}
			got, made, err := d.Credentials()
			require.NoError(t, err)
			require.False(t, made)
			require.Equal(t, want, got)
		})
	}
}

func TestCrashWhileSecretsAreReplacedLosesNone(t *testing.T) {
	paths := diskLayouts["one disk"]
	mem := vfs.NewMem()
	want := storeWithSecrets(t, mem, paths)
	expose(t, mem, paths, credentialsName)
	var crashes []*vfs.Mem
	d, err := openOn(vfs.NewInject(mem, vfs.Hooks{Before: func(vfs.Op) vfs.Fault {
		for _, survival := range vfs.Survivals {
			crashes = append(crashes, mem.CrashClone(survival))
		}
		return vfs.Fault{}
	}}), paths)
	require.NoError(t, err)
	require.NoError(t, d.Close())
	for _, fs := range crashes {
		require.Equal(t, want, storeWithSecrets(t, fs, paths))
	}
}

// A change of the mode needs no space, so it also works on a full disk (I11).
func TestOwnSecretsAreRepairedInPlace(t *testing.T) {
	for _, paths := range [][]string{{t.TempDir()}, {t.TempDir(), t.TempDir()}} {
		storeWithSecrets(t, vfs.OS(), paths)
		file := filepath.Join(paths[0], credentialsName)
		require.NoError(t, os.Chmod(file, 0o660))
		before, err := os.Stat(file)
		require.NoError(t, err)
		d, err := openOn(vfs.OS(), paths)
		require.NoError(t, err)
		require.NoError(t, d.Close())
		requirePrivate(t, vfs.OS(), paths, credentialsName)
		after, err := os.Stat(file)
		require.NoError(t, err)
		require.True(t, os.SameFile(before, after))
	}
}

// refusing returns a file system on which one kind of operation fails for one file.
func refusing(fs vfs.FS, kind vfs.OpKind, name string) vfs.FS {
	return vfs.NewInject(fs, vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if op.Kind == kind && strings.Contains(op.Path, name) {
			return vfs.Fault{Err: syscall.EPERM}
		}
		return vfs.Fault{}
	}})
}

func TestSecretsThatStayExposedRefuseTheStart(t *testing.T) {
	for file, kind := range map[string]vfs.OpKind{credentialsName: vfs.OpRename, "ring.key.tmp": vfs.OpRemove} {
		for name, paths := range diskLayouts {
			t.Run(file+" on "+name, func(t *testing.T) {
				fs := vfs.NewMem()
				storeWithSecrets(t, fs, paths)
				expose(t, fs, paths, file)
				_, err := openOn(refusing(fs, kind, file), paths)
				require.True(t, errs.Is(err, errs.AccessDenied), "%v", err)
				require.ErrorContains(t, err, file)
				_, err = fs.Stat("/a/credentials.json.tmp")
				require.ErrorIs(t, err, os.ErrNotExist)
				storeWithSecrets(t, fs, paths)
			})
		}
	}
}

func TestRingKeyOnFixedModesIsReported(t *testing.T) {
	fs := fixedModes{vfs.NewMem()}
	d, err := Open(fs, "/a")
	require.NoError(t, err)
	_, err = d.MakeRingKey()
	require.NoError(t, err)
	require.NoError(t, d.Close())

	var log strings.Builder
	logf := func(format string, args ...any) { log.WriteString(fmt.Sprintf(format, args...)) }
	d, err = OpenDisks([]string{"/a"}, disks.Options{FS: fs, Logf: logf})
	require.NoError(t, err)
	require.NoError(t, d.Close())
	require.Contains(t, log.String(), "other users have access to /a/ring.key")
}

func TestNewDirectoriesMayHaveFilesOfThePlatform(t *testing.T) {
	names := []string{".snapshot", ".snapshots", ".zfs", "@eaDir", "#recycle", ".DS_Store", "._.DS_Store", ".gitkeep", ".Trash-1000"}
	prepare := func(t *testing.T, paths []string) *vfs.Mem {
		fs := vfs.NewMem()
		for _, path := range paths {
			require.NoError(t, fs.MkdirAll(path, 0o700))
		}
		expose(t, fs, paths, names...)
		return fs
	}
	for name, paths := range diskLayouts {
		t.Run(name, func(t *testing.T) {
			fs := prepare(t, paths)
			storeWithSecrets(t, fs, paths)
			left, err := fs.List(paths[0])
			require.NoError(t, err)
			require.Subset(t, left, names)

			fs = prepare(t, paths)
			expose(t, fs, paths, ".bashrc")
			_, err = openOn(fs, paths)
			require.ErrorContains(t, err, `".bashrc"`)
			require.ErrorContains(t, err, "subdirectory")
		})
	}
	d, err := OpenToRestore(prepare(t, []string{"/a"}), "/a")
	require.NoError(t, err)
	require.NoError(t, d.Close())
}

func TestFilesOfThePlatformAreNoCoordinator(t *testing.T) {
	fs := vfs.NewMem()
	d, err := Open(fs, "/a")
	require.NoError(t, err)
	defer d.Close()
	require.NoError(t, fs.MkdirAll(d.Coordinator()+"/@eaDir", 0o700))
	has, err := d.HasCoordinator()
	require.NoError(t, err)
	require.False(t, has)
}
