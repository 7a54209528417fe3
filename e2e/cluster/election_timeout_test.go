//go:build e2e

package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// TestElectionTimeout checks that with a long election-timeout, the leader outlasts a silence that
// causes an election by default, and that a request waits for the slower failover.
func TestElectionTimeout(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, "--election-timeout", "10s")
	bucket := c.Nodes[0].Bucket(t)
	harness.Eventually(t, 2*time.Minute, "three voters", func() error {
		if m := members(t, c.Nodes[0]); !m["n2"].Voter || !m["n3"].Voter {
			return fmt.Errorf("%+v", m)
		}
		return nil
	})
	leader, followers := c.Roles()
	// write sends one request without retries, and returns the status after it.
	write := func(key string) ops.StatusAnswer {
		require.NoError(t, harness.PutKey(t.Context(), followers[0].AWS(), bucket, key, nil))
		return harness.StatusShows(t, followers[0], "a leader", func(st ops.StatusAnswer) bool { return st.Leader != "" })
	}
	first := write("first")

	// The silence is three times the default lease, and far below this cluster's lease of 5 s.
	for _, n := range followers {
		n.Freeze()
	}
	harness.Pause(t.Context(), 1500*time.Millisecond)
	for _, n := range followers {
		n.Thaw()
	}
	thawed := write("thawed")
	require.Equal(t, first.Leader, thawed.Leader)
	require.Equal(t, first.Term, thawed.Term)

	leader.Kill()
	replaced := write("during the failover")
	require.NotEqual(t, first.Leader, replaced.Leader)
	require.Greater(t, replaced.Term, first.Term)
}

func TestElectionTimeoutOutOfRangeIsRefused(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"500ms", "2m", "soon"} {
		out := harness.ServeFails(t, []string{"MINIKV_ELECTION_TIMEOUT=" + value},
			"--data", t.TempDir(), "--s3", "127.0.0.1:0", "--rest", "127.0.0.1:0")
		require.NoError(t, operator.ContainsAll(out, "election-timeout", value, "from 1s to 1m"))
	}
}
