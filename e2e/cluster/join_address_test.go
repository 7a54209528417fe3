//go:build e2e

package cluster

import (
	"testing"
	"time"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// Nodes keep serving after the loss of the only coordinator that their --join names. A node with a
// coordinator also starts without it.
func TestNodesOutlastTheirJoinAddress(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	first := c.Nodes[0]
	bucket := first.Bucket(t)
	address := members(t, first)["n1"].Address
	if !members(t, first)["n1"].Leader {
		operator.MustRun(t, first, "raft", "transfer", "n1")
	}
	coordinator, _ := c.Join("n4", "gateway,coordinator", "--join", address)
	coordinator.Run()
	gateway, _ := c.Join("n5", "gateway", "--join", address)
	gateway.Run()
	harness.StatusShows(t, gateway, "four voters", func(st ops.StatusAnswer) bool {
		return st.Health == ops.Healthy && len(st.Coordinators) == 4
	})
	requireServing := func(n *harness.Node, what string) {
		harness.Eventually(t, time.Minute, "a write through "+what, func() error {
			return harness.PutKey(t.Context(), n.AWS(), bucket, "key", []byte(what))
		})
		harness.StatusShows(t, n, "a leader at "+what, func(st ops.StatusAnswer) bool { return st.Leader != "" })
	}

	first.Kill()
	requireServing(gateway, "the gateway")
	requireServing(coordinator, "the coordinator")

	coordinator.Kill()
	coordinator.Run()
	requireServing(coordinator, "the restarted coordinator")
}
