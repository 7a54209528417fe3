//go:build e2e

package damage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestABadSectorInTheOnlyLog damages the middle of the Raft log of a server with one disk (I29,
// I32). The start must be refused without changing the log. The command that the refusal names must
// recover the writes before and after the bad sector.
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

// TestABadSectorAndAnOldDisk damages the Raft log on the first of three disks, and rolls the second
// back to a copy from earlier in the same run (I26, I30). The server must log both, and recover
// every write from the third disk.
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
	harness.AwaitLog(t, n, "the copy of the metadata on "+n.Disks[0]+" is damaged")
	harness.AwaitLog(t, n, "the copy of the metadata on "+n.Disks[1]+" is behind")
	s.requireNothingLost(t)
}

// TestStatusNamesDamagedCoordinators damages the logs of two of three coordinators. The status at
// the third must give the cause and the remedy, and advise starting only a node that is down.
func TestStatusNamesDamagedCoordinators(t *testing.T) {
	t.Parallel()
	s := startCluster(t, 1)
	intact := s.nodes[0]
	s.write(t, intact, 40)
	// The first damaged node may start before this leader notices that it has no majority.
	harness.StatusShows(t, intact, "n1 leads", func(st ops.StatusAnswer) bool {
		return st.Leader == "n1" || intact.CLI(t, "raft", "transfer", "n1").Code == 0
	})
	harness.StatusShows(t, intact, "all logs are equally long", func(st ops.StatusAnswer) bool {
		c := st.Coordinators
		return len(c) == 3 && c[0].Up && c[0].LastIndex == c[1].LastIndex && c[0].LastIndex == c[2].LastIndex
	})
	var paths []string
	for _, n := range s.nodes[1:] {
		n.Kill()
		paths = append(paths, logSector("middle").apply(t, readImage(t, n.Data)))
	}
	awaitStatus := func(wanted ...string) (text string) {
		harness.Eventually(t, time.Minute, "the status explains the damage", func() error {
			text = intact.CLI(t, "status").Out
			if slices.ContainsFunc(wanted, func(part string) bool { return !strings.Contains(text, part) }) {
				return errors.New(text)
			}
			return nil
		})
		return text
	}

	require.NoError(t, s.nodes[1].Launch())
	awaitStatus(paths[0], "start those that are down")

	require.NoError(t, s.nodes[2].Launch())
	text := awaitStatus(paths[0], paths[1], "on n2 is waiting", "on n3 is waiting",
		"2 of 3 coordinators have damaged metadata", "restore --from-coordinator "+s.nodes[2].Data)
	require.NotRegexp(t, "(?i)start (a majority|the others|those|its node)", text)
}

// TestCoordinatorWithTornLogTailStillVotes simulates the torn log writes of a power failure on two
// of three coordinators (I29). Those two must elect a leader without the third, and lose no write.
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
