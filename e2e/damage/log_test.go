//go:build e2e

package damage

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestABadSectorInTheOnlyLog (I29, I32): the start is refused and changes nothing, and the command
// that it names recovers the writes before and behind the sector.
func TestABadSectorInTheOnlyLog(t *testing.T) {
	t.Parallel()
	s := startServer(t, 1)
	n := s.nodes[0]
	s.write(t, n, 60)
	n.Kill()
	path := logSector("middle").apply(t, readImage(t, n.Data))
	before := readImage(t, filepath.Dir(path))
	s.launch(t)
	refusal := refusalOf(t, n, 0)
	require.Contains(t, refusal, path)
	require.Equal(t, before, readImage(t, before.root))

	report, _ := acceptLoss(t, refusal)
	require.Contains(t, report, "entries of the Raft log cannot be read")
	s.run(t)
	require.LessOrEqual(t, len(s.read(t, n)), 4, "only the writes in that sector are lost")
}

// TestABadSectorAndAnOldDisk (I26, I30): the first disk is damaged and the second is put back from
// a snapshot of the same run. The third has every write.
func TestABadSectorAndAnOldDisk(t *testing.T) {
	t.Parallel()
	s := startServer(t, 3)
	n := s.nodes[0]
	s.write(t, n, 10)
	n.Freeze()
	old := readImage(t, n.Disks[1])
	n.Thaw()
	s.write(t, n, 30)
	n.Kill()
	logSector("middle").apply(t, readImage(t, n.Disks[0]))
	old.restore(t)
	s.run(t)
	require.Contains(t, n.Log(), "the copy of the metadata on "+n.Disks[0]+" is damaged")
	require.Contains(t, n.Log(), "the copy of the metadata on "+n.Disks[1]+" is behind")
	s.requireNothingLost(t)
}

// TestADamagedCoordinatorDoesNotVote (I29): two of three coordinators acknowledge writes, and one
// of them loses these. It must not form a majority with the third, which never had them.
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
			harness.Eventually(t, time.Minute, "both wait", func() error {
				if !strings.Contains(damaged.Log(), "This coordinator does not vote") || !strings.Contains(behind.Log()[from:], "waiting for the cluster") {
					return errors.New("not yet")
				}
				return nil
			})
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

// TestCoordinatorWithTornLogTailStillVotes (I29): what a power failure leaves needs no third
// coordinator.
func TestCoordinatorWithTornLogTailStillVotes(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 1)
	s.write(t, s.nodes[0], 20)
	s.kill()
	s.nodes = s.nodes[:2]
	for _, n := range s.nodes {
		log := readImage(t, n.Data).largest(logSector("").kind)
		overwrite(t, filepath.Join(n.Data, log.name), int64(len(log.written)/sector+2)*sector, harness.Noise(1, sector))
		require.NoError(t, os.Truncate(filepath.Join(n.Data, "coordinator", "log", "SYNCED"), 0))
	}
	s.run(t)
	require.Empty(t, s.read(t, s.nodes[0]))
}
