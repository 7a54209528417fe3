//go:build e2e && long

package filesystems

import (
	"fmt"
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

// fileSystemBytes is above 300 MiB, the smallest size of XFS.
const fileSystemBytes = 512 << 20

// mountWith runs a program that mounts a file system at its last argument, a new directory. It
// skips the test if this machine cannot mount it.
func mountWith(t *testing.T, program string, args ...string) string {
	dir := t.TempDir()
	if out, err := exec.Command(program, append(args, dir)...).CombinedOutput(); err != nil {
		t.Skipf("needs a kernel and privileges that allow the mount: %v %s", err, out)
	}
	t.Cleanup(func() {
		harness.Eventually(t, time.Minute, "unmount", func() error { return syscall.Unmount(dir, 0) })
	})
	return dir
}

func newImage(t *testing.T, bytes int64) string {
	if os.Getuid() != 0 {
		t.Skip("needs root, to mount a small file system")
	}
	image := filepath.Join(t.TempDir(), "fs.img")
	require.NoError(t, os.WriteFile(image, nil, 0o600))
	require.NoError(t, os.Truncate(image, bytes))
	return image
}

// mountLoop mounts a new file system of the given type and size, and returns its mount point.
func mountLoop(t *testing.T, kind string, bytes int64) string {
	image := newImage(t, bytes)
	out, err := exec.Command(testenv.Need(t, "mkfs."+kind), "-q", image).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return mountWith(t, "mount", "-o", "loop", image)
}

// ext4Dirs returns new directories on one new ext4 file system.
func ext4Dirs(t *testing.T, names ...string) (dirs []string) {
	base := mountLoop(t, "ext4", fileSystemBytes)
	for _, name := range names {
		dir := filepath.Join(base, name)
		require.NoError(t, os.Mkdir(dir, 0o700))
		dirs = append(dirs, dir)
	}
	return dirs
}

func mountOverlay(t *testing.T) string {
	dirs := ext4Dirs(t, "lower", "upper", "work")
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", dirs[0], dirs[1], dirs[2])
	return mountWith(t, "mount", "-t", "overlay", "-o", options, "overlay")
}

// mountMergerfs lowers minfreespace, below which mergerfs creates no files, from its 4 GiB.
func mountMergerfs(t *testing.T) string {
	dirs := ext4Dirs(t, "a", "b")
	return mountWith(t, testenv.Need(t, "mergerfs"), "-o", "cache.files=off,minfreespace=0", dirs[0]+":"+dirs[1])
}

// mountZFS starts zfs-fuse, and creates a pool with compression, in which zeros take no space.
func mountZFS(t *testing.T) string {
	image, dir := newImage(t, fileSystemBytes), t.TempDir()
	program := testenv.Need(t, "zfs-fuse")
	zpool := func(args ...string) error {
		if out, err := exec.Command("zpool", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	}
	if exec.Command("pgrep", "-x", "zfs-fuse").Run() == nil {
		t.Skip("needs a zfs-fuse of its own, and a machine can run only one: stop the running one")
	}
	daemon := exec.Command(program, "--no-daemon", "--no-kstat-mount")
	require.NoError(t, daemon.Start())
	t.Cleanup(func() {
		_ = daemon.Process.Kill()
		_ = daemon.Wait()
	})
	harness.Eventually(t, time.Minute, "the start of zfs-fuse", func() error { return zpool("list") })
	pool := fmt.Sprintf("minikv-test-%d", os.Getpid())
	if err := zpool("create", "-o", "cachefile=none", "-O", "compression=on", "-m", dir, pool, image); err != nil {
		t.Skipf("needs a kernel and privileges that allow the mount: %v", err)
	}
	t.Cleanup(func() {
		harness.Eventually(t, time.Minute, "unmount", func() error { return zpool("destroy", pool) })
	})
	return dir
}
