//go:build e2e && long

package storage

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// TestStatusOfAPausedRebuild replaces a disk of a single server while rebalancing is paused. The
// status must advise minikv rebalance resume instead of waiting.
func TestStatusOfAPausedRebuild(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4})
	operator.MustRun(t, n, "rebalance", "pause")
	disktest.Unplug(t, n.Disks[3])
	missing, _ := operator.AwaitProblem(t, n, ops.ProblemDiskMissing)
	operator.MustRun(t, n, strings.Fields(missing.Remedy)[1:]...)
	paused, st := operator.AwaitProblem(t, n, ops.ProblemRebuildPaused)
	require.Equal(t, "minikv rebalance resume", paused.Remedy)
	operator.RequireNoWaiting(t, st)
	require.Contains(t, operator.MustRun(t, n, "disk", "list"), "moves are paused")
	operator.ApplyRemedies(t, n, nil)
}

// TestStatusOfALostMajority loses two of six disks (I14). After out-after, only the shards that
// still have a quorum are rebuilt. The other moves must be reported as blocked in the status, in
// minikv rebalance status and in the log, until an operator declares the disks lost.
func TestStatusOfALostMajority(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 6, Args: []string{"--code", "2+2", "--shards", "64", "--down-after", "2s", "--out-after", "3s"}})
	objects := storeAllKinds(t, n, "2+2", 2)
	disktest.Unplug(t, n.Disks[4])
	disktest.Unplug(t, n.Disks[5])
	st := harness.StatusShows(t, n, "only blocked moves are left", func(st ops.StatusAnswer) bool {
		moves := st.Rebalance
		return moves != nil && moves.Moved > 0 && moves.Moving+moves.Planned == 0 && moves.Blocked > 0 &&
			!slices.ContainsFunc(st.Problems, func(p ops.Problem) bool { return p.Code == ops.ProblemPoolDegraded.Code })
	})
	require.Equal(t, "loss-unconfirmed", st.Rebalance.Blocks[0].Cause)
	operator.RequireNoWaiting(t, st)
	blocked, _ := operator.AwaitProblem(t, n, ops.ProblemRebuildBlocked)
	require.Contains(t, operator.MustRun(t, n, "rebalance", "status"), blocked.Message)
	harness.AwaitLog(t, n, "shard moves are blocked")

	operator.MustRun(t, n, "disk", "remove", "5", "--force")
	operator.MustRun(t, n, "disk", "remove", "6", "--force")
	operator.ApplyRemedies(t, n, nil)
	operator.AwaitDisks(t, n, "the lost disks are gone", func(all []ops.Disk) bool {
		return !slices.ContainsFunc(all, func(d ops.Disk) bool { return d.Number > 4 })
	})
	objects.checkRecovered(n)
}

// TestStatusOfReplicasOnOneMachine turns a server with three disks into one node of a cluster. The
// status must report that the replicas share that node, and its remedy must spread them over the
// nodes.
func TestStatusOfReplicasOnOneMachine(t *testing.T) {
	t.Parallel()
	alone := harness.Start(t, harness.Options{Disks: 3, Args: []string{"--shards", "16"}})
	require.NoError(t, alone.Stop())
	n := harness.GrowCluster(t, alone, 3, "--shards", "16", "--disks.shared", "--rebalance.auto=false").Nodes[0]
	harness.AwaitVolumes(t, n, "three nodes have volumes", func(all map[string]ops.NodeVolume) bool { return len(all) == 3 })
	shared, _ := operator.AwaitProblem(t, n, ops.ProblemFailureDomainShared)
	require.Equal(t, "minikv rebalance start", shared.Remedy)
	operator.ApplyRemedies(t, n, nil)
	require.Equal(t, 2, operator.DefaultPool(t, n).Recoverable.Nodes)
}

// TestStatusOfAWideCode uses the code 3+3 with three replicas for small blobs. The pool must report
// that it survives only two lost disks, until the advised command has raised the replication factor
// to four.
func TestStatusOfAWideCode(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 6, Args: []string{"--code", "3+3", "--shards", "16"}})
	require.Equal(t, 2, operator.DefaultPool(t, n).Whole.Disks)
	harness.AwaitMetric(t, n, `minikv_pool_tolerated_failures{code="3+3"}`, 2)
	require.Contains(t, operator.MustRun(t, n, "pool", "list"), "minikv pool set-replication 4")
	operator.MustRun(t, n, "pool", "set-replication", "4")
	operator.ApplyRemedies(t, n, nil)
	require.NotContains(t, operator.MustRun(t, n, "pool", "list"), "set-replication")
}

// TestMetadataOnSSDs follows docs/guides/disks.md to reserve two of six disks of a new server for
// the metadata. The automatic erasure code was chosen for all six disks, so it must be replaced by
// one that fits the other four.
func TestMetadataOnSSDs(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 6, Args: []string{"--shards", "16"}})
	require.Contains(t, n.CLI(t, "node", "set-weight", "5", "0").Err, "the empty pool 3+2 was replaced by 2+2")
	operator.MustRun(t, n, "node", "set-weight", "6", "0")
	operator.MustRun(t, n, "rebalance", "start", "--wait")
	storeAllKinds(t, n, "2+2", 2)
	operator.AwaitDisks(t, n, "the SSDs have the metadata, and nothing else", func(all []ops.Disk) bool {
		return !slices.ContainsFunc(all[4:], func(d ops.Disk) bool { return d.Shards > 0 || !d.Metadata })
	})
	requireRefused(t, n, "no spare disk", "node", "set-weight", "4", "0")
}
