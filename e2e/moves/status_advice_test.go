//go:build e2e && long

package moves

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// awaitProblem waits until the status reports a problem of the given kind. It returns that problem
// and the whole status.
func awaitProblem(t *testing.T, n *harness.Node, kind ops.ProblemKind) (ops.Problem, ops.StatusAnswer) {
	t.Helper()
	is := func(p ops.Problem) bool { return p.Code == kind.Code }
	st := harness.StatusShows(t, n, string(kind.Code), func(st ops.StatusAnswer) bool { return slices.ContainsFunc(st.Problems, is) })
	return st.Problems[slices.IndexFunc(st.Problems, is)], st
}

// requireNoWaiting fails the test if the status advises the operator to wait, or claims that data
// is being rebuilt.
func requireNoWaiting(t *testing.T, st ops.StatusAnswer) {
	t.Helper()
	require.NotRegexp(t, `\bwait\b|being rebuilt`, strings.Join(st.Reasons, "\n"))
}

// TestStatusOfAPausedRebuild replaces a disk of a single server while rebalancing is paused. The
// status must advise minikv rebalance resume instead of waiting.
//
//ci:part layouts
func TestStatusOfAPausedRebuild(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4})
	mustRun(t, n, "rebalance", "pause")
	unplug(t, n.Disks[3])
	missing, _ := awaitProblem(t, n, ops.ProblemDiskMissing)
	mustRun(t, n, strings.Fields(missing.Remedy)[1:]...)
	paused, st := awaitProblem(t, n, ops.ProblemRebuildPaused)
	require.Equal(t, "minikv rebalance resume", paused.Remedy)
	requireNoWaiting(t, st)
	require.Contains(t, mustRun(t, n, "disk", "list"), "moves are paused")
	applyRemedies(t, n, nil)
}

// TestStatusOfALostMajority loses two of six disks (I14). After out-after, only the shards that
// still have a quorum are rebuilt. The other moves must be reported as blocked in the status, in
// minikv rebalance status and in the log, until an operator declares the disks lost.
//
//ci:part layouts
func TestStatusOfALostMajority(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 6, Args: []string{"--code", "2+2", "--shards", "64", "--down-after", "2s", "--out-after", "3s"}})
	objects := storeAllKinds(t, n, "2+2")
	unplug(t, n.Disks[4])
	unplug(t, n.Disks[5])
	st := harness.StatusShows(t, n, "only blocked moves are left", func(st ops.StatusAnswer) bool {
		moves := st.Rebalance
		return moves != nil && moves.Moved > 0 && moves.Moving+moves.Planned == 0 && moves.Blocked > 0 &&
			!slices.ContainsFunc(st.Problems, func(p ops.Problem) bool { return p.Code == ops.ProblemPoolDegraded.Code })
	})
	require.Equal(t, "loss-unconfirmed", st.Rebalance.Blocks[0].Cause)
	requireNoWaiting(t, st)
	blocked, _ := awaitProblem(t, n, ops.ProblemRebuildBlocked)
	require.Contains(t, mustRun(t, n, "rebalance", "status"), blocked.Message)
	require.Eventually(t, func() bool { return strings.Contains(n.Log(), "shard moves are blocked") }, time.Minute, 100*time.Millisecond)

	mustRun(t, n, "disk", "remove", "5", "--force")
	mustRun(t, n, "disk", "remove", "6", "--force")
	applyRemedies(t, n, nil)
	awaitDisks(t, n, "the lost disks are gone", func(all []ops.Disk) bool {
		return !slices.ContainsFunc(all, func(d ops.Disk) bool { return d.Number > 4 })
	})
	objects.checkRecovered(n)
}

// TestStatusOfReplicasOnOneMachine turns a server with three disks into one node of a cluster. The
// status must report that the replicas share that node, and its remedy must spread them over the
// nodes.
//
//ci:part layouts
func TestStatusOfReplicasOnOneMachine(t *testing.T) {
	t.Parallel()
	alone := harness.Start(t, harness.Options{Disks: 3, Args: []string{"--shards", "16"}})
	require.NoError(t, alone.Stop())
	n := harness.GrowCluster(t, alone, 3, "--shards", "16", "--disks.shared", "--rebalance.auto=false").Nodes[0]
	harness.AwaitVolumes(t, n, "three nodes have volumes", func(all map[string]ops.NodeVolume) bool { return len(all) == 3 })
	shared, _ := awaitProblem(t, n, ops.ProblemFailureDomainShared)
	require.Equal(t, "minikv rebalance start", shared.Remedy)
	applyRemedies(t, n, nil)
	require.Equal(t, 2, defaultPool(t, n).Present.Nodes)
}

// TestStatusOfAWideCode uses the code 3+3 with three replicas for small blobs. The pool must report
// that it survives only two lost disks, until the advised command has raised the replication factor
// to four.
//
//ci:part layouts
func TestStatusOfAWideCode(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 6, Args: []string{"--code", "3+3", "--shards", "16"}})
	require.Equal(t, 2, defaultPool(t, n).Whole.Disks)
	require.Equal(t, 2.0, harness.Metric(t, n, `minikv_pool_tolerated_failures{code="3+3"}`))
	require.Contains(t, mustRun(t, n, "pool", "list"), "minikv pool set-replication 4")
	mustRun(t, n, "pool", "set-replication", "4")
	applyRemedies(t, n, nil)
	require.NotContains(t, mustRun(t, n, "pool", "list"), "set-replication")
}

// TestMetadataOnSSDs follows docs/guides/disks.md to reserve two of six disks of a new server for
// the metadata. The automatic erasure code was chosen for all six disks, so it must be replaced by
// one that fits the other four.
//
//ci:part layouts
func TestMetadataOnSSDs(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 6, Args: []string{"--shards", "16"}})
	require.Contains(t, n.CLI(t, "node", "set-weight", "5", "0").Err, "the empty pool 3+2 was replaced by 2+2")
	mustRun(t, n, "node", "set-weight", "6", "0")
	mustRun(t, n, "rebalance", "start", "--wait")
	storeAllKinds(t, n, "2+2")
	awaitDisks(t, n, "the SSDs have the metadata, and nothing else", func(all []ops.Disk) bool {
		return !slices.ContainsFunc(all[4:], func(d ops.Disk) bool { return d.Shards > 0 || !d.Metadata })
	})
	requireRefused(t, n, "no spare disk", "node", "set-weight", "4", "0")
}
