//go:build e2e

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/kv"
	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// TestStatusReportsDivergedCoordinator adds a row to the database of one coordinator, as a faulty
// disk or a bug in an earlier release might. The status must name that coordinator and a remedy.
// After the remedy, all coordinators must have the same metadata again.
func TestStatusReportsDivergedCoordinator(t *testing.T) {
	// The test spends most of its time waiting.
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Nodes: 3, Args: []string{harness.StableLeader, "--epoch.interval", "2s"}})
	n1, n3 := f.Nodes["n1"], f.Nodes["n3"]
	require.NoError(t, harness.PutKey(t.Context(), n1.AWS(), n1.Bucket(t), "k", []byte("v")))
	compared := func(as ...string) func(ops.StatusAnswer) bool {
		return func(st ops.StatusAnswer) bool {
			for i, c := range st.Coordinators {
				if len(st.Coordinators) != len(as) || c.Metadata != as[i] {
					return false
				}
			}
			return len(st.Coordinators) > 0
		}
	}
	harness.StatusShows(t, n1, "all are the same", compared("same", "same", "same"))

	require.NoError(t, n3.Stop())
	dir := filepath.Join(n3.Data, "coordinator")
	stores, err := filepath.Glob(filepath.Join(dir, "state", "0*"))
	require.NoError(t, err)
	require.Len(t, stores, 1)
	db, err := kv.Open(vfs.OS(), stores[0], kv.Options{})
	require.NoError(t, err)
	b := db.NewBatch()
	require.NoError(t, b.Set([]byte("zz"), []byte("a row that no entry wrote")))
	require.NoError(t, b.Commit())
	require.NoError(t, db.Flush())
	require.NoError(t, db.Close())
	n3.Run()
	st := harness.StatusShows(t, n1, "n3 differs", compared("same", "same", "differs"))
	require.Equal(t, ops.Degraded, st.Health)
	require.Contains(t, st.Reasons, "the metadata of coordinator n3 differs from that of n1, n2: "+st.Coordinators[2].Remedy)
	// Only the leader reports the difference, and an election can replace it during the wait.
	harness.Eventually(t, 2*time.Minute, "the leader's log and metrics", func() error {
		leader, err := f.FindLeader()
		if err != nil {
			return err
		}
		return errors.Join(
			operator.ContainsAll(leader.Log(), "the metadata of a coordinator differs from that of the others"),
			operator.ContainsAll(metricsOf(t, leader),
				`minikv_coordinator_metadata_differs{coordinator="n1"} 0`,
				`minikv_coordinator_metadata_differs{coordinator="n3"} 1`))
	})

	if st.Coordinators[2].State == "leader" {
		require.Zero(t, n1.Ask(t, "raft", "transfer", "n1").Code)
	}
	require.NoError(t, n3.Stop())
	require.NoError(t, os.Rename(dir, dir+".old"))
	n3.Run()
	harness.StatusShows(t, n1, "all are the same again", compared("same", "same", "same"))
}
