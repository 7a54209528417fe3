//go:build e2e && long

package damage

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestADamagedCoordinatorDoesNotVote has two of three coordinators acknowledge writes, and then
// damages the log of one of the two (I29). The damaged coordinator must not elect a leader together
// with the third, which never had those writes.
func TestADamagedCoordinatorDoesNotVote(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		disks int
		place string
	}{"the middle": {1, "middle"}, "the last batch": {1, "end"}, "both disks of the node": {2, "middle"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startCluster(t, c.disks)
			intact, damaged, behind := s.nodes[0], s.nodes[1], s.nodes[2]
			require.NoError(t, behind.Stop())
			s.write(t, intact, 40)
			s.kill()
			for _, dir := range dirsOf(damaged) {
				logSector(c.place).apply(t, readImage(t, dir))
			}
			from := len(behind.Log())
			require.NoError(t, errors.Join(damaged.Launch(), behind.Launch()))
			harness.AwaitLog(t, damaged, "This coordinator does not vote")
			harness.AwaitText(t, func() string { return behind.Log()[from:] }, "waiting for the cluster")
			status, _ := harness.StatusOf(t, behind)
			require.Empty(t, status.Leader)
			require.NoDirExists(t, filepath.Join(damaged.Data, "coordinator.old-1"), "it has moved nothing yet")

			require.NoError(t, intact.Launch())
			for _, n := range s.nodes {
				n.WaitReady()
			}
			s.requireNothingLost(t)
			for _, dir := range dirsOf(damaged) {
				require.DirExists(t, filepath.Join(dir, "coordinator.old-1"))
			}
		})
	}
}
