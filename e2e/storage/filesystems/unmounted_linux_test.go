//go:build e2e && long

package filesystems

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/testutil/testenv"
)

func requireEmpty(t *testing.T, dir string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, entries)
}

// TestAnUnmountedDiskIsNotFormatted checks that neither minikv disk add nor a start formats the
// mount point of an unmounted disk (I27). The evidence for such a path is the store's list of
// disks, or /etc/fstab.
func TestAnUnmountedDiskIsNotFormatted(t *testing.T) {
	if !harness.InMountNamespace(t) {
		return
	}
	disks, paths := newLoopDisks(t, 3)
	first := filepath.Join(paths[0], "data")
	n := harness.Start(t, harness.Options{Data: first})
	for _, path := range paths[1:] {
		require.Zero(t, n.CLI(t, "disk", "add", path).Code)
	}
	n.Restart()
	operator.AwaitHealthy(t, n)
	require.NoError(t, n.Stop())

	require.NoError(t, unix.Unmount(paths[2], 0))
	n.Run()
	ran := n.CLI(t, "disk", "add", paths[2], "--replace", "3")
	require.NotZero(t, ran.Code)
	require.Contains(t, ran.Err, paths[2]+" is not mounted")
	requireEmpty(t, paths[2])
	require.NoError(t, n.Stop())

	require.NoError(t, unix.Unmount(paths[0], 0))
	ports := []string{"--s3", harness.FreePort(t), "--rest", harness.FreePort(t)}
	require.Contains(t, harness.ServeFails(t, nil, append(ports, "--data", first)...), "is a disk of a store that had another disk there")
	requireEmpty(t, paths[0])

	require.NoError(t, unix.Unmount(paths[1], 0))
	fstab := filepath.Join(t.TempDir(), "fstab")
	require.NoError(t, os.WriteFile(fstab, []byte(disks[0].image+" "+paths[0]+" ext4 loop 0 0\n"), 0o644))
	if err := unix.Mount(fstab, "/etc/fstab", "", unix.MS_BIND, ""); err != nil {
		testenv.Missing(t, "a file /etc/fstab")
	}
	require.Contains(t, harness.ServeFails(t, nil, append(ports, "--data", first)...), "/etc/fstab lists it")
	requireEmpty(t, paths[0])
}

// TestBtrfs checks that directories in different subvolumes of one Btrfs file system count as one
// disk. A store must also start on full Btrfs disks, where even overwriting a file needs free space
// (I11).
func TestBtrfs(t *testing.T) {
	mkfs := testenv.Need(t, "mkfs.btrfs")
	if !harness.InMountNamespace(t) {
		return
	}
	disks, paths := newLoopDisks(t, 2)
	for _, d := range disks {
		require.NoError(t, unix.Unmount(d.path, 0))
		require.NoError(t, os.Truncate(d.image, 500<<20))
		d.run(mkfs, "-q", "-f", d.image)
		d.run("mount", "-o", "loop", d.image, d.path)
		d.run(testenv.Need(t, "btrfs"), "subvolume", "create", d.path+"/one")
	}
	require.NoError(t, os.Mkdir(paths[0]+"/other", 0o700))
	require.Contains(t, harness.ServeFails(t, nil, "--s3", harness.FreePort(t), "--rest", harness.FreePort(t),
		"--data", paths[0]+"/one", "--data", paths[0]+"/other"), "on the same file system")

	n := harness.Start(t, harness.Options{Data: paths[0] + "/one", Args: []string{"--data", paths[1] + "/one"}})
	load := disktest.NewLoad(t, n)
	load.Write(3)
	require.NoError(t, n.Stop())
	for _, d := range disks {
		d.run("sh", "-c", `for size in 1M 64k 4k 4k; do dd if=/dev/zero of="$(mktemp -p "$0")" bs=$size conv=fsync; sync -f "$0"; done; true`, d.path)
	}
	n.Run()
	load.CheckAll()
	require.NoError(t, n.Stop())
}
