//go:build e2e

package cluster

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// errorLines returns the lines of a log whose level is ERROR or higher.
func errorLines(log string) (out []string) {
	for line := range strings.Lines(log) {
		if field := strings.SplitN(line, "\t", 3); len(field) == 3 && !slices.Contains([]string{"DEBUG", "INFO", "WARN"}, field[1]) {
			out = append(out, line)
		}
	}
	return out
}

// TestCleanRunLogsNoErrors checks that a server logs no errors when it starts, stores an object and
// stops.
func TestCleanRunLogsNoErrors(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("about one process")
	}
	n := harness.Start(t, harness.Options{})
	bucket := n.Bucket(t)
	for range 3 {
		require.NoError(t, harness.PutKey(t.Context(), n.AWS(), bucket, "key", harness.Noise(1, 1<<20)))
		require.NoError(t, n.Stop())
		n.Run()
	}
	require.NoError(t, n.Stop())
	require.Empty(t, errorLines(n.Log()))
	harness.AwaitLog(t, n, "shutting down")
}

// TestClusterShutdownLogsNoErrors stops the nodes of a cluster one by one. No node may log an
// error, even when it is left without a quorum.
func TestClusterShutdownLogsNoErrors(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, harness.StableLeader)
	bucket := c.Nodes[0].Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), c.Nodes[1].AWS(), bucket, "key", harness.Noise(1, 1<<20)))
	leader, followers := c.Roles()
	before := map[*harness.Node]int{}
	all := append([]*harness.Node{leader}, followers...)
	for _, n := range all {
		before[n] = len(n.Log())
	}
	for _, n := range all {
		require.NoError(t, n.Stop())
	}
	for _, n := range all {
		require.Empty(t, errorLines(n.Log()[before[n]:]))
	}
}
