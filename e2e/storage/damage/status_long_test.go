//go:build e2e && long

package damage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// The first volume has a damaged segment, and the last one is lost. A script that always runs the
// first remedy of the status makes the cluster healthy.
func TestRemediesRepairDamagedSegmentAndLostNode(t *testing.T) {
	t.Parallel()
	s := newStore(t, harness.StartCluster(t, 3, nil, append([]string{harness.StableLeader}, fastArgs...)...).Nodes...)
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
