//go:build e2e

package storage

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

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
	harness.AwaitLog(t, n, why)
}

// TestStoreSurvivesLossOfFirstDisk checks that the objects, the metadata and the encryption key
// survive the loss of the first of four disks (I26). The server must not format the empty directory
// that is left in its place (I27).
func TestStoreSurvivesLossOfFirstDisk(t *testing.T) {
	if harness.Tiers() {
		t.Skip("removes the disks of a single process")
	}
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4})
	load := disktest.NewLoad(t, n)
	load.Write(10)
	requireRefused(t, n, "needs a spare disk", "disk", "drain", "2")
	n.Kill()
	disktest.Unplug(t, n.Disks[0])
	n.Run()
	load.Write(5)
	load.CheckAll()
	operator.AwaitAdvice(t, n, "minikv disk add "+n.Disks[0]+" --replace 1")
	requireRefused(t, n, "mount that disk again", "disk", "add", n.Disks[0])
	requireRefused(t, n, "use --replace 1", "disk", "add", n.Disks[0], "--replace", "2")
	harness.AwaitMetric(t, n, "minikv_disk_metadata_copies", 3)
	require.NoError(t, n.Stop())
	require.NoError(t, os.Remove(n.Disks[0]), "it is empty")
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
