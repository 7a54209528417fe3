//go:build !e2e

package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

func TestLeaderWithAWrongClockHandsOver(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		c := inproc.StartCluster(t, new(memnet.Network), 3)
		site.AwaitStatus(t, c.Nodes[0], "a healthy store", site.Healthy)
		leader, follower := site.LeaderOf(t, c)

		leader.ClockOffset.Store(int64(3 * time.Hour))
		site.AwaitStatus(t, follower, "another leader", func(st *ops.StatusAnswer) bool {
			return st.Leader != "" && st.Leader != leader.Name
		})
		require.Contains(t, leader.Log(), "differ from the leader's: transferring leadership")
	})
}
