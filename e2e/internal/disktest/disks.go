package disktest

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/testutil/testenv"
)

// MountSmall mounts a loop-backed ext4 file system of the given size, and returns its mount point.
// It skips the test if it lacks the privileges.
func MountSmall(t *testing.T, bytes int64) string {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root, to mount a small file system")
	}
	mkfs, dir := testenv.Need(t, "mkfs.ext4"), t.TempDir()
	img, mnt := filepath.Join(dir, "fs.img"), filepath.Join(dir, "mnt")
	require.NoError(t, os.Mkdir(mnt, 0o755))
	f, err := os.Create(img)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(bytes))
	require.NoError(t, f.Close())
	out, err := exec.Command(mkfs, "-q", "-F", img).CombinedOutput()
	require.NoError(t, err, "%s", out)
	if out, err := exec.Command("mount", "-o", "loop", img, mnt).CombinedOutput(); err != nil {
		t.Skipf("needs the privilege to mount loop devices: %v %s", err, out)
	}
	t.Cleanup(func() {
		harness.Eventually(t, time.Minute, "unmount", func() error { return syscall.Unmount(mnt, 0) })
	})
	return mnt
}

// Unplug simulates an unmounted disk. It renames the directory to path+".gone", and leaves an empty
// directory in its place.
func Unplug(t *testing.T, path string) {
	require.NoError(t, errors.Join(os.Rename(path, path+".gone"), os.Mkdir(path, 0o700)))
}

// EmptyDir creates a directory with the same parent as beside, and returns its path.
func EmptyDir(t *testing.T, beside, name string) string {
	path := filepath.Join(filepath.Dir(beside), name)
	require.NoError(t, os.Mkdir(path, 0o700))
	return path
}
