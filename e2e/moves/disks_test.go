//go:build e2e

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
)

// unplug simulates an unmounted disk. It renames the directory to path+".gone", and leaves an empty
// directory in its place.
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

// TestStoreSurvivesLossOfFirstDisk checks that the objects, the metadata and the encryption key
// survive the loss of the first of four disks (I26). The server must not format the empty directory
// that is left in its place (I27).
func TestStoreSurvivesLossOfFirstDisk(t *testing.T) {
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

// TestClusterNodeSurvivesLossOfFirstDisk checks that a cluster node survives the loss of the disk
// that has its first copy of the metadata, and that the disk can be replaced with a command that is
// sent to another node.
func TestClusterNodeSurvivesLossOfFirstDisk(t *testing.T) {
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
