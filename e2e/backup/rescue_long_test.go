//go:build e2e && long

package backup

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestClusterTakesLostDataFromTheRepository(t *testing.T) {
	t.Parallel()
	c := harness.StartClusterWithDisks(t, 3, 1, inDirectory(t).serveFlags(harness.StableLeader)...)
	n := c.Nodes[0]
	run(t, n, 0, "repo", "init")
	putMany(t, n, "data", 1, 1<<20)
	want := objectsIn(t, n, "data")
	backUp(t, n)
	awaitSound(t, n)
	for _, node := range c.Nodes {
		rotLargeSegments(t, node.Data)
	}
	awaitSound(t, n)
	awaitRescue(t, c.Nodes...)
	require.Equal(t, want, objectsIn(t, n, "data"))
}
