//go:build e2e

package damage

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// unplug simulates an unmounted disk by replacing its directory with an empty one. The returned
// function puts the disk back.
func unplug(t *testing.T, path string) (plug func()) {
	require.NoError(t, errors.Join(os.Rename(path, path+".away"), os.Mkdir(path, 0o700)))
	return func() { require.NoError(t, errors.Join(os.Remove(path), os.Rename(path+".away", path))) }
}

var lostFlag = regexp.MustCompile(`start once with --disks.lost ([\w,]+)`)

// startWithoutMissingDisks starts a server that lacks half of its disks. The first start must be
// refused, and the second uses the --disks.lost flag that the refusal suggests.
func (s *store) startWithoutMissingDisks(t *testing.T) {
	t.Helper()
	n := s.nodes[0]
	from := len(n.Log())
	s.launch(t)
	refusal := refusalOf(t, n, from)
	require.Regexp(t, lostFlag, refusal)
	n.Set("--disks.lost", lostFlag.FindStringSubmatch(refusal)[1])
	s.run(t)
}

// TestALostDiskReturnsWithNewerWrites brings back a disk that was declared lost and has newer
// metadata than the disk in use (I31). The status must report that. Whichever copy of the metadata
// the operator chooses, the other must be kept as coordinator.old-1.
func TestALostDiskReturnsWithNewerWrites(t *testing.T) {
	t.Parallel()
	for _, choice := range []string{"go on", "go back"} {
		t.Run(choice, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, 2)
			n := s.nodes[0]
			older, newer := n.Disks[0], n.Disks[1]
			s.write(t, n, 5)
			plugOlder := unplug(t, older)
			harness.StatusShows(t, n, "a missing disk", func(st ops.StatusAnswer) bool { return len(st.Disks) == 2 && st.Disks[0].Health != ops.DiskUp })
			// These two objects are inline, so they exist only in the metadata of the newer disk.
			s.write(t, n, 2)
			s.stop(t)
			plugOlder()
			plugNewer := unplug(t, newer)
			s.startWithoutMissingDisks(t)
			require.Len(t, s.read(t, n), 2)
			s.stop(t)
			plugNewer()

			kept := newer
			if choice == "go back" {
				ran := harness.Command(t, nil, "restore", "--from-coordinator", newer, "--data", newer, "--yes")
				require.Zero(t, ran.Code, ran.Err)
				kept = older
			}
			s.run(t)
			status := harness.StatusShows(t, n, "the disk", func(st ops.StatusAnswer) bool { return len(st.Problems) > 0 && len(st.Disks) == 2 })
			require.Contains(t, status.Problems, ops.Problem{
				Code: ops.ProblemDiskDeclaredLost.Code, Health: ops.Degraded, Message: status.Disks[1].Advice, Remedy: "minikv disk add " + newer,
			})
			require.Contains(t, status.Disks[1].Advice, "may be newer")
			require.Zero(t, n.CLI(t, "disk", "add", newer).Code)
			s.awaitRepaired(t)
			require.FileExists(t, filepath.Join(kept, "coordinator.old-1", "NODE"))
			require.Len(t, s.read(t, n), map[string]int{"go on": 2}[choice])
		})
	}
}

// TestMetadataSurvivesAsManyLostDisksAsPools loses the first four of eight disks of a store whose
// pools claim to survive that (I33). The metadata must survive too, even directly after the first
// writes to a new store.
func TestMetadataSurvivesAsManyLostDisksAsPools(t *testing.T) {
	t.Parallel()
	s := newStore(t, harness.Start(t, harness.Options{Disks: 8, Args: []string{"--code", "4+4", "--replication", "5"}}))
	n := s.nodes[0]
	s.write(t, n, 10)
	var list ops.PoolListAnswer
	require.NoError(t, n.Operate("pool/list", ops.None{}, &list))
	for _, p := range list.Pools {
		require.Equal(t, 4, p.Whole.Disks, p.Code)
	}
	n.Kill()
	for _, path := range n.Disks[:4] {
		unplug(t, path)
	}
	s.startWithoutMissingDisks(t)
	require.Empty(t, s.read(t, n))
}

// TestPoolListCountsTheCoordinators checks that minikv pool list does not claim to survive the loss
// of a disk if there are three replicas but only one coordinator (I33).
func TestPoolListCountsTheCoordinators(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 1, Volumes: 3, Gateways: 1})
	list := f.Gateways()[0].Ask(t, "pool", "list").Out
	require.Contains(t, list, "The store survives no loss of a disk")
	require.Contains(t, list, "the metadata is on 1 disk")
}

// TestALeaderReplacesItsDamagedDatabase corrupts a table in the leader's database (I31). minikv
// verify --deep --repair must replace that database with a copy from the next leader, while the
// process keeps running.
func TestALeaderReplacesItsDamagedDatabase(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, append([]string{harness.StableLeader}, fastArgs...)...)
	s := newStore(t, c.Nodes...)
	s.write(t, c.Nodes[0], 40)
	s.takeSnapshots(t)
	// The verification also loads all rows into the caches.
	s.awaitRepaired(t)
	leader, followers := c.Roles()
	badSector{kind: "coordinator/state/N/N.sst", place: "start"}.apply(t, readImage(t, leader.Data))
	ran := followers[0].CLI(t, "verify", "--deep", "--repair")
	require.Contains(t, ran.Out, "metadata repaired", ran.Err)
	require.Contains(t, ran.Out, "40 objects", ran.Err)
	require.NotContains(t, ran.Err, "the store is degraded")
	require.False(t, exited(leader))
	s.write(t, leader, 5)
	s.requireNothingLost(t)
}
