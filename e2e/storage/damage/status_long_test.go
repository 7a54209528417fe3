//go:build e2e && long

package damage

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

func startStableCluster(t *testing.T) *store {
	return newStore(t, harness.StartCluster(t, 3, nil, append([]string{harness.StableLeader}, fastArgs...)...).Nodes...)
}

// The first volume has a damaged segment, and the last one is lost. A script that always runs the
// first remedy of the status makes the cluster healthy.
func TestRemediesRepairDamagedSegmentAndLostNode(t *testing.T) {
	t.Parallel()
	s := startStableCluster(t)
	n := s.nodes[0]
	s.write(t, n, 20)
	operator.ApplyRemedies(t, n, nil)
	var st ops.StatusAnswer
	dirOfNode := map[string]string{}
	for _, node := range s.nodes {
		st, _ = harness.StatusOf(t, node)
		dirOfNode[st.Node] = dirsOf(node)[0]
	}
	damaged, lost := dirOfNode[st.Volumes[0].Node], dirOfNode[st.Volumes[2].Node]

	s.stop(t)
	corruptSegment(t, damaged, 4096)
	require.NoError(t, os.Remove(filepath.Join(damaged, "volume-1", "INDEX")))
	require.NoError(t, os.RemoveAll(lost))
	require.NoError(t, os.Mkdir(lost, 0o700))
	s.run(t)
	harness.StatusShows(t, n, "the damage", hasProblem(ops.ProblemVolumeDamaged))
	harness.StatusShows(t, n, "the lost volume", hasProblem(ops.ProblemVolumeGone))

	operator.ApplyRemedies(t, n, nil)
	require.Zero(t, n.CLI(t, "verify", "--deep").Code)
	require.Empty(t, s.read(t, n))
}

// A node starts without its disk, which has the only intact copies of some blobs. No remedy gives
// them up. If a person does, and the disk returns, the remedies bring them back.
func TestRemediesRecoverDataFromAReplacedDisk(t *testing.T) {
	t.Parallel()
	s := startStableCluster(t)
	n, behind, unmounted := s.nodes[0], s.nodes[1], s.nodes[2]
	operator.ApplyRemedies(t, n, nil)
	st, _ := harness.StatusOf(t, unmounted)
	name := st.Node
	require.NoError(t, behind.Stop())
	s.write(t, n, 20)
	require.NoError(t, unmounted.Stop())
	require.NoError(t, n.Stop())
	corruptSegment(t, n.Data, 4096)
	require.NoError(t, os.Remove(filepath.Join(n.Data, "volume-1", "INDEX")))
	disk := unmounted.Data + ".unmounted"
	require.NoError(t, os.Rename(unmounted.Data, disk))
	require.NoError(t, os.Mkdir(unmounted.Data, 0o700))

	s.run(t)
	st = harness.StatusShows(t, n, "the missing disk", func(st ops.StatusAnswer) bool {
		return hasProblem(ops.ProblemVolumeGone)(st) && hasProblem(ops.ProblemDataUnreadable)(st)
	})
	require.Empty(t, problemOf(st, ops.ProblemVolumeGone).Remedy)
	require.Contains(t, n.CLI(t, "verify", "--deep").Out, "verdict     some objects cannot be read")

	require.Zero(t, n.CLI(t, "node", "replace", name).Code)
	st = harness.StatusShows(t, n, "the loss", func(st ops.StatusAnswer) bool {
		return hasProblem(ops.ProblemDataLost)(st) && !hasProblem(ops.ProblemVolumeLost)(st)
	})
	require.Empty(t, problemOf(st, ops.ProblemVolumeDamaged).Remedy)
	successor := st.Volumes[len(st.Volumes)-1].Number

	require.NoError(t, unmounted.Stop())
	require.NoError(t, os.RemoveAll(unmounted.Data))
	require.NoError(t, os.Rename(disk, unmounted.Data))
	require.NoError(t, os.RemoveAll(filepath.Join(unmounted.Data, "coordinator")))
	unmounted.Run()
	require.Contains(t, n.CLI(t, "node", "replace", name).Err, "to use it again, run minikv node add")
	require.Zero(t, n.CLI(t, "node", "remove", fmt.Sprint(successor), "--force").Code)
	st, _ = harness.StatusOf(t, n)
	require.False(t, hasProblem(ops.ProblemDataLost)(st), "%+v", st.Problems)

	operator.ApplyRemedies(t, n, nil)
	require.Empty(t, s.read(t, n))
}

// problemOf returns the first problem of a kind, which the status must have.
func problemOf(st ops.StatusAnswer, kind ops.ProblemKind) ops.Problem {
	return st.Problems[slices.IndexFunc(st.Problems, func(p ops.Problem) bool { return p.Code == kind.Code })]
}
