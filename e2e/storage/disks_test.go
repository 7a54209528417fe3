//go:build e2e

package storage

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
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
