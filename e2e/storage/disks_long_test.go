//go:build e2e && long

package storage

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// TestAStoreGrowsFromOneDisk adds, replaces, drains and removes disks of a server that began with
// one. The second disk is used only after a restart, and later ones immediately. The server must
// also find disks that its --data flags do not list.
func TestAStoreGrowsFromOneDisk(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--disks.shared", "--shards", "16"}})
	load := disktest.NewLoad(t, n)
	load.Write(10)
	second := disktest.EmptyDir(t, n.Data, "second")
	require.Contains(t, operator.MustRun(t, n, "disk", "add", second), "restart the server")
	load.Write(5)
	n.Restart()
	operator.AwaitAdvice(t, n, "add --data "+second)
	harness.AwaitPool(t, n, "two replicas", harness.SteadyAt(2))

	// With two disks, the server cannot know whether a single remaining disk is up to date, so it
	// refuses to start without --disks.lost.
	n.Kill()
	n.Set("--data", second)
	disktest.Unplug(t, n.Data)
	requireStartRefused(t, n, "start once with --disks.lost")
	n.Set("--disks.lost", n.Data)
	n.Run()
	load.CheckAll()
	operator.MustRun(t, n, "disk", "add", n.Data, "--replace", "1")
	operator.AwaitDisks(t, n, "the old disk is gone", func(all []ops.Disk) bool { return len(all) == 2 })
	load.Write(5)

	operator.MustRun(t, n, "disk", "add", disktest.EmptyDir(t, n.Data, "third"))
	harness.AwaitPool(t, n, "three replicas", harness.SteadyAt(3))
	requireRefused(t, n, "needs a spare disk", "disk", "drain", "2")
	requireRefused(t, n, "still holds", "disk", "remove", "2")
	requireRefused(t, n, "already a disk", "disk", "add", second)
	requireRefused(t, n, "is not empty", "disk", "add", filepath.Dir(second))
	operator.MustRun(t, n, "disk", "add", disktest.EmptyDir(t, n.Data, "fourth"))
	require.Contains(t, operator.MustRun(t, n, "disk", "drain", "2", "--wait"), "remove it with minikv disk remove 2")
	operator.MustRun(t, n, "disk", "remove", "2")
	n.Restart()
	operator.AwaitAdvice(t, n, second+" is not used: the directory holds the removed disk")
	require.NoError(t, os.RemoveAll(second))
	operator.AwaitHealthy(t, n)
	load.CheckAll()
}

// TestRestoreOnSeveralDisks restores a server with four disks, first from a backup and then from
// the metadata on one disk. Each time, the restored metadata must become the only current copy.
func TestRestoreOnSeveralDisks(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4})
	load := disktest.NewLoad(t, n)
	load.Write(10)
	backup := filepath.Join(t.TempDir(), "backup")
	operator.MustRun(t, n, "backup", backup)
	require.NoError(t, n.Stop())
	requireRefused(t, n, "the disks still have metadata", "restore", backup, "--data", n.Data)
	for _, path := range n.Disks {
		require.NoError(t, os.RemoveAll(filepath.Join(path, "coordinator")))
	}
	requireStartRefused(t, n, "minikv restore")
	operator.MustRun(t, n, "restore", backup, "--data", n.Disks[3], "--data", n.Disks[0])
	n.Run()
	load.CheckAll()
	load.Write(5)
	operator.AwaitHealthy(t, n)

	n.Kill()
	operator.MustRun(t, n, "restore", "--from-coordinator", n.Disks[2], "--data", n.Disks[2], "--yes")
	n.Run()
	load.CheckAll()
	operator.AwaitHealthy(t, n)
}

// TestStartSkipsDamagedMetadataCopy checks that if the metadata on the first disk is damaged, the
// server logs that and starts from the copy on another disk.
func TestStartSkipsDamagedMetadataCopy(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 3})
	load := disktest.NewLoad(t, n)
	load.Write(10)
	n.Kill()
	name := filepath.Join(n.Data, "coordinator", "log", "META")
	info, err := os.Stat(name)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(name, make([]byte, info.Size()), 0o600))
	n.Run()
	harness.AwaitLog(t, n, "the copy of the metadata on "+n.Data+" is damaged")
	load.CheckAll()
	operator.AwaitHealthy(t, n)
}

// TestCodeSettingCreatesDefaultPoolInCluster checks that --code makes an erasure-coded pool the
// default of a new cluster, even if each node has only one disk.
func TestCodeSettingCreatesDefaultPoolInCluster(t *testing.T) {
	t.Parallel()
	n := harness.StartClusterWithDisks(t, 3, 1, harness.StableLeader, "--shards", "24", "--code", "2+1").Nodes[0]
	load := disktest.NewLoad(t, n)
	load.Write(5)
	var list ops.PoolListAnswer
	require.NoError(t, n.Operate("pool/list", ops.None{}, &list))
	require.Len(t, list.Pools, 2)
	require.Equal(t, "2+1", list.Pools[1].Code)
	require.True(t, list.Pools[1].Default)
	load.CheckAll()
}

// TestAStoreGrowsFromOneDiskToThree checks that empty directories that are added to the --data
// flags are used only after minikv disk add (I27). Each added disk then raises the replication
// factor by one.
func TestAStoreGrowsFromOneDiskToThree(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--disks.shared", "--shards", "16"}})
	load := disktest.NewLoad(t, n)
	load.Write(5)
	more := []string{disktest.EmptyDir(t, n.Data, "second"), disktest.EmptyDir(t, n.Data, "third")}
	n.Set("--data", more[0], "--data", more[1])
	n.Restart()
	for _, path := range more {
		operator.AwaitAdvice(t, n, path+" is not used: the directory is empty")
		operator.MustRun(t, n, "disk", "add", path)
	}
	n.Restart()
	harness.AwaitPool(t, n, "three replicas", harness.SteadyAt(3))
	load.CheckAll()
}

// TestClusterNodeSurvivesLossOfFirstDisk checks that a cluster node survives the loss of the disk
// that has its first copy of the metadata, and that the disk can be replaced with a command that is
// sent to another node.
func TestClusterNodeSurvivesLossOfFirstDisk(t *testing.T) {
	t.Parallel()
	c := harness.StartClusterWithDisks(t, 3, 2, harness.StableLeader, "--shards", "24")
	n1, n2 := c.Nodes[0], c.Nodes[1]
	load := disktest.NewLoad(t, n1)
	load.Write(10)
	all := operator.AwaitDisks(t, n1, "six disks", func(all []ops.Disk) bool {
		return len(all) == 6 && !slices.ContainsFunc(all, func(d ops.Disk) bool { return d.Number == 0 || d.Path == "" })
	})
	number := fmt.Sprint(all[slices.IndexFunc(all, func(d ops.Disk) bool { return d.Path == n2.Data })].Number)
	disktest.Unplug(t, n2.Data)
	operator.AwaitAdvice(t, n1, "minikv disk add "+n2.Data+" --node n2 --replace "+number)
	load.Write(5)
	operator.MustRun(t, n1, "disk", "add", n2.Data, "--replace", number)
	operator.AwaitDisks(t, n1, "the old disk is gone", func(all []ops.Disk) bool { return len(all) == 6 })
	operator.AwaitHealthy(t, n1)
	requireRefused(t, n1, `there is no node "n9"`, "disk", "add", "/nowhere", "--node", "n9")
	requireRefused(t, n1, "does not exist", "disk", "add", "/nowhere", "--node", "n2")
	n2.Restart()
	operator.AwaitHealthy(t, n2)
	load.CheckAll()
}
