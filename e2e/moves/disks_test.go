package moves

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/testenv"
)

// unplug leaves an empty directory in place of a disk.
func unplug(t *testing.T, path string) {
	require.NoError(t, errors.Join(os.Rename(path, path+".gone"), os.Mkdir(path, 0o700)))
}

func emptyDir(t *testing.T, beside, name string) string {
	path := filepath.Join(filepath.Dir(beside), name)
	require.NoError(t, os.Mkdir(path, 0o700))
	return path
}

func requireRefused(t *testing.T, n *harness.Node, why string, args ...string) {
	t.Helper()
	r := n.CLI(t, args...)
	require.NotZero(t, r.Code)
	require.Contains(t, r.Err, why)
}

func requireStartRefused(t *testing.T, n *harness.Node, why string) {
	t.Helper()
	require.NoError(t, n.Launch())
	require.Error(t, n.Wait(t.Context()))
	require.Contains(t, n.Log(), why)
}

// TestTheFirstDiskIsLost (I26, I27): objects, metadata and the encryption key survive, and the
// empty directory is left alone.
func TestTheFirstDiskIsLost(t *testing.T) {
	if harness.Tiers() {
		t.Skip("removes the disks of a single process")
	}
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4})
	load := newDiskLoad(t, n)
	load.write(10)
	requireRefused(t, n, "needs a spare disk", "disk", "drain", "2")
	n.Kill()
	unplug(t, n.Disks[0])
	n.Run()
	load.write(5)
	load.checkAll()
	awaitAdvice(t, n, "minikv disk add "+n.Disks[0]+" --replace 1")
	requireRefused(t, n, "mount that disk again", "disk", "add", n.Disks[0])
	requireRefused(t, n, "use --replace 1", "disk", "add", n.Disks[0], "--replace", "2")
	require.Equal(t, 3.0, harness.Metric(t, n, "minikv_disk_metadata_copies"))
	require.NoError(t, n.Stop())
	require.NoError(t, os.Remove(n.Disks[0]), "it is empty")
}

// TestAStoreGrowsFromOneDisk: the second disk counts from the next start, the others at once. Disks
// that the flags do not name are found.
func TestAStoreGrowsFromOneDisk(t *testing.T) {
	testenv.Part(t, "growth")
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--disks.shared", "--shards", "16", "--ballast.size", "1MiB"}})
	load := newDiskLoad(t, n)
	load.write(10)
	second := emptyDir(t, n.Data, "second")
	require.Contains(t, mustRun(t, n, "disk", "add", second), "restart the server")
	load.write(5)
	n.Restart()
	awaitAdvice(t, n, "add --data "+second)
	harness.AwaitPool(t, n, "two replicas", harness.SteadyAt(2))

	// With two disks, one alone cannot know that it is current.
	n.Kill()
	n.Set("--data", second)
	unplug(t, n.Data)
	requireStartRefused(t, n, "start once with --disks.lost")
	n.Set("--disks.lost", n.Data)
	n.Run()
	load.checkAll()
	mustRun(t, n, "disk", "add", n.Data, "--replace", "1")
	awaitDisks(t, n, "the old disk is gone", func(all []ops.Disk) bool { return len(all) == 2 })
	load.write(5)

	mustRun(t, n, "disk", "add", emptyDir(t, n.Data, "third"))
	harness.AwaitPool(t, n, "three replicas", harness.SteadyAt(3))
	requireRefused(t, n, "needs a spare disk", "disk", "drain", "2")
	requireRefused(t, n, "still holds", "disk", "remove", "2")
	requireRefused(t, n, "already a disk", "disk", "add", second)
	requireRefused(t, n, "is not empty", "disk", "add", filepath.Dir(second))
	mustRun(t, n, "disk", "add", emptyDir(t, n.Data, "fourth"))
	require.Contains(t, mustRun(t, n, "disk", "drain", "2", "--wait"), "remove it with minikv disk remove 2")
	mustRun(t, n, "disk", "remove", "2")
	n.Restart()
	awaitAdvice(t, n, second+" is not used: the directory holds the removed disk")
	require.NoError(t, os.RemoveAll(second))
	awaitHealthy(t, n)
	load.checkAll()
}

// TestRestoreOnSeveralDisks: a backup, or the metadata of one disk, becomes the only current copy.
func TestRestoreOnSeveralDisks(t *testing.T) {
	testenv.Part(t, "growth")
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4})
	load := newDiskLoad(t, n)
	load.write(10)
	backup := filepath.Join(t.TempDir(), "backup")
	mustRun(t, n, "backup", backup)
	require.NoError(t, n.Stop())
	requireRefused(t, n, "the disks still have metadata", "restore", backup, "--data", n.Data)
	for _, path := range n.Disks {
		require.NoError(t, os.RemoveAll(filepath.Join(path, "coordinator")))
	}
	requireStartRefused(t, n, "minikv restore")
	mustRun(t, n, "restore", backup, "--data", n.Disks[3], "--data", n.Disks[0])
	n.Run()
	load.checkAll()
	load.write(5)
	awaitHealthy(t, n)

	n.Kill()
	mustRun(t, n, "restore", "--from-coordinator", n.Disks[2], "--data", n.Disks[2], "--yes")
	n.Run()
	load.checkAll()
	awaitHealthy(t, n)
}

// TestADamagedCopyOfTheMetadata: the start goes on with the next copy.
func TestADamagedCopyOfTheMetadata(t *testing.T) {
	testenv.Part(t, "growth")
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 3})
	load := newDiskLoad(t, n)
	load.write(10)
	n.Kill()
	name := filepath.Join(n.Data, "coordinator", "log", "META")
	info, err := os.Stat(name)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(name, make([]byte, info.Size()), 0o600))
	n.Run()
	require.Contains(t, n.Log(), "the copy of the metadata on "+n.Data+" is damaged")
	load.checkAll()
	awaitHealthy(t, n)
}

// TestDisksOfAClusterNode: a node outlives the disk with its first copy of the metadata, and
// another node changes its disks.
func TestDisksOfAClusterNode(t *testing.T) {
	testenv.Part(t, "growth")
	t.Parallel()
	c := harness.StartClusterWithDisks(t, 3, 2, "--shards", "24")
	n1, n2 := c.Nodes[0], c.Nodes[1]
	load := newDiskLoad(t, n1)
	load.write(10)
	all := awaitDisks(t, n1, "six disks", func(all []ops.Disk) bool {
		return len(all) == 6 && !slices.ContainsFunc(all, func(d ops.Disk) bool { return d.Number == 0 || d.Path == "" })
	})
	number := fmt.Sprint(all[slices.IndexFunc(all, func(d ops.Disk) bool { return d.Path == n2.Data })].Number)
	unplug(t, n2.Data)
	awaitAdvice(t, n1, "minikv disk add "+n2.Data+" --node n2 --replace "+number)
	load.write(5)
	mustRun(t, n1, "disk", "add", n2.Data, "--replace", number)
	awaitDisks(t, n1, "the old disk is gone", func(all []ops.Disk) bool { return len(all) == 6 })
	awaitHealthy(t, n1)
	requireRefused(t, n1, `there is no node "n9"`, "disk", "add", "/nowhere", "--node", "n9")
	requireRefused(t, n1, "does not exist", "disk", "add", "/nowhere", "--node", "n2")
	n2.Restart()
	awaitHealthy(t, n2)
	load.checkAll()
}

// TestDisksOfAClusterWithACode: the setting code makes a pool the default of a new cluster, also on
// nodes with one disk.
func TestDisksOfAClusterWithACode(t *testing.T) {
	testenv.Part(t, "growth")
	t.Parallel()
	n := harness.StartClusterWithDisks(t, 3, 1, "--shards", "24", "--code", "2+1").Nodes[0]
	load := newDiskLoad(t, n)
	load.write(5)
	var list ops.PoolListAnswer
	require.NoError(t, n.Operate("pool/list", ops.None{}, &list))
	require.Len(t, list.Pools, 2)
	require.Equal(t, "2+1", list.Pools[1].Code)
	require.True(t, list.Pools[1].Default)
	load.checkAll()
}

// TestAStoreGrowsFromOneDiskToThree: directories in the flags are used only after disk add (I27),
// and each then brings a replica.
func TestAStoreGrowsFromOneDiskToThree(t *testing.T) {
	testenv.Part(t, "growth")
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--disks.shared", "--shards", "16", "--ballast.size", "1MiB"}})
	load := newDiskLoad(t, n)
	load.write(5)
	more := []string{emptyDir(t, n.Data, "second"), emptyDir(t, n.Data, "third")}
	n.Set("--data", more[0], "--data", more[1])
	n.Restart()
	for _, path := range more {
		awaitAdvice(t, n, path+" is not used: the directory is empty")
		mustRun(t, n, "disk", "add", path)
	}
	n.Restart()
	harness.AwaitPool(t, n, "three replicas", harness.SteadyAt(3))
	load.checkAll()
}
