//go:build e2e && long

package observability

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestNodesOfAnOlderRelease checks that nodes of release 2790657, which has no live views, are
// reported as missing because of their version.
func TestNodesOfAnOlderRelease(t *testing.T) {
	c := harness.StartClusterOfRelease(t, harness.SecondRelease, 3)
	upgraded := c.Nodes[0]
	require.NoError(t, upgraded.Stop())
	upgraded.SetRelease(false)
	upgraded.Run()
	joinGateway(t, c, "old", true)
	g := joinGateway(t, c, "new", false)
	for _, n := range []*harness.Node{g, upgraded} {
		for _, m := range awaitSettings(t, n, []string{"n1", "new"}, []string{"n2", "n3", "old"}).Missing {
			require.Contains(t, m.Reason, "version of minikv", m.Node)
		}
	}
	require.NotContains(t, c.Nodes[1].Log(), "Node/Poll")
}
