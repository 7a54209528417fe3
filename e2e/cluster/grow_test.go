//go:build e2e

package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestOneProcessBecomesACluster turns a single-process store into the first node of a cluster. That
// node must be a full member of the Raft group, which another leader can reach.
func TestOneProcessBecomesACluster(t *testing.T) {
	if harness.Tiers() {
		t.Skip("it begins with one process")
	}
	t.Parallel()
	alone := harness.Start(t, harness.Options{})
	b := alone.Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), alone.AWS(), b, "before", harness.ForVolumes("before")))
	require.NoError(t, alone.Stop())
	c := harness.GrowCluster(t, alone, 3)
	n1, n2 := c.Nodes[0], c.Nodes[1]
	members := func() (ms ops.RaftMembers, err error) {
		if err = n2.Operate("raft/list", ops.None{}, &ms); err == nil && len(ms.Members) != 3 {
			err = fmt.Errorf("%+v", ms)
		}
		return ms, err
	}
	whole := func() error {
		ms, err := members()
		for _, m := range ms.Members {
			if !m.Voter || !m.Up || m.Behind > 0 || m.RaftAddress == "" {
				return fmt.Errorf("%+v", ms)
			}
		}
		return err
	}
	harness.Eventually(t, time.Minute, "three voters with addresses", whole)
	transferLeadership(t, n2, "n2")
	require.NoError(t, harness.PutKey(t.Context(), n2.AWS(harness.Retries), b, "after", harness.ForVolumes("after")))
	harness.Eventually(t, time.Minute, "n1 follows", whole)
	c.Nodes[2].Kill()
	require.NoError(t, harness.PutKey(t.Context(), n1.AWS(harness.Retries), b, "two are left", harness.ForVolumes("x")))
}
