//go:build e2e && long

package faults

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestThawedLeaderInMixedCluster is TestThawedLeaderServesNoStaleReads during a rolling upgrade.
// The first frozen leader runs the last release. The last one runs the current version, and has a
// follower of that release.
func TestThawedLeaderInMixedCluster(t *testing.T) {
	t.Parallel()
	r := newFaultRun(t, harness.Plan{Nodes: 3, Release: true})
	old := r.f.Leader()
	require.NoError(t, r.switchTo([]string{"followers"}, false))
	thawLeaders(t, r, old)
	for r.f.Leader() == old {
		thawLeaders(t, r, old)
	}
	thawLeaders(t, r, old)
}

// TestThawedLeaderKeepsRunning freezes all nodes in the middle of Raft log appends, for longer than
// an append may take. No node may mistake the pause for a hung disk and exit.
func TestThawedLeaderKeepsRunning(t *testing.T) {
	t.Parallel()
	r := newFaultRun(t, harness.Plan{Nodes: 3})
	require.NoError(t, r.store(t.Context(), "key", content{1, 100}))
	for range 4 {
		end := r.busy(r.f.Leader())
		for _, n := range r.f.Nodes {
			n.Freeze()
		}
		harness.Pause(t.Context(), 6*time.Second)
		for _, n := range r.f.Nodes {
			n.Thaw()
		}
		end()
		for _, n := range r.f.Nodes {
			harness.Eventually(t, 30*time.Second, n.Name+" serves", func() error {
				_, err := r.readOnce(n.AWS(), "key")
				return err
			})
		}
	}
}
