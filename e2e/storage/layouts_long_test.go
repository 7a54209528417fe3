//go:build e2e && long

package storage

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// TestEveryLayoutRecovers has servers with three to eight disks, and clusters with as many nodes,
// lose two of them, from which they claim to recover (I14, I26). An operator who only follows the
// advice in the status and in refused starts must end up with a healthy store and all objects.
//
// The first three disks hold the metadata, and the first three nodes are the coordinators, so the
// cases lose different numbers of those.
func TestEveryLayoutRecovers(t *testing.T) {
	for n := 3; n <= 8; n++ {
		for i, lost := range [][]int{{0, 1}, {0, n - 1}, {n - 2, n - 1}} {
			for _, running := range []bool{false, true} {
				name := fmt.Sprintf("without-%d-and-%d-%s", lost[0]+1, lost[1]+1, map[bool]string{false: "stopped", true: "running"}[running])
				t.Run(fmt.Sprintf("1x%d-%s", n, name), func(t *testing.T) {
					t.Parallel()
					loseDisks(t, n, lost, running)
				})
				// Clusters take longer, so each cluster case runs either stopped or running, not both.
				if running == ((n+i)%2 == 0) {
					t.Run(fmt.Sprintf("%dx1-%s", n, name), func(t *testing.T) { loseNodes(t, n, lost, running) })
				}
			}
		}
	}
}

// TestEveryLayoutRecoversDisksOfNodes is like TestEveryLayoutRecovers, for a cluster in which two
// nodes each lose one of their two disks.
func TestEveryLayoutRecoversDisksOfNodes(t *testing.T) {
	c := harness.StartClusterWithDisks(t, 3, 2, "--shards", "32", "--code", "3+2")
	n := c.Nodes[2]
	objects := storeAllKinds(t, n, "3+2", 2)
	disktest.Unplug(t, c.Nodes[0].Disks[0])
	disktest.Unplug(t, c.Nodes[1].Disks[1])
	operator.AwaitDisks(t, n, "two disks are missing", func(all []ops.Disk) bool {
		return len(slices.DeleteFunc(all, func(d ops.Disk) bool { return d.Health != ops.DiskMissing })) == 2
	})
	objects.checkDegraded()
	operator.ApplyRemedies(t, n, nil)
	objects.checkRecovered(n)
}

// TestVerifyNamesWritesMissingFromLastReplica has disk 3 miss some writes, and then loses the two
// disks that have them. The store must recover everything else, and minikv verify must list exactly
// the unreadable objects. Those must become readable when one of the lost disks is added again.
func TestVerifyNamesWritesMissingFromLastReplica(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 5, Args: []string{"--code", "off", "--shards", "32", "--rebalance.auto=false"}})
	load := disktest.NewLoad(t, n)
	disktest.Unplug(t, n.Disks[2])
	operator.AwaitProblem(t, n, ops.ProblemDiskMissing)
	load.Write(200)
	harness.StatusShows(t, n, "no object is staged", func(st ops.StatusAnswer) bool { return st.Counts != nil && st.Counts.StagedObjects == 0 })
	require.NoError(t, n.Stop())
	require.NoError(t, errors.Join(os.Remove(n.Disks[2]), os.Rename(n.Disks[2]+".gone", n.Disks[2])))
	disktest.Unplug(t, n.Disks[3])
	disktest.Unplug(t, n.Disks[4])
	operator.StartAsAdvised(t, n)
	operator.MustRun(t, n, "disk", "add", n.Disks[3], "--replace", "4")
	operator.MustRun(t, n, "disk", "add", n.Disks[4], "--replace", "5")
	operator.AwaitAdvice(t, n, "has the only copy of", "minikv verify names their objects")
	st := harness.StatusShows(t, n, "the rebuild has ended", func(st ops.StatusAnswer) bool { return st.Rebalance != nil && st.Rebalance.State == "idle" })
	require.NotEqual(t, ops.Healthy, st.Health)
	operator.RequireNoWaiting(t, st)

	report, unreadable := n.CLI(t, "verify").Out, 0
	load.Client = n.AWS(s3test.NoRetries)
	for _, i := range load.Acked {
		err := load.Check(t.Context(), i)
		require.Equal(t, err != nil, strings.Contains(report, fmt.Sprintf("%q", fmt.Sprint(i))), "object %d: %v\n%s", i, err, report)
		if err != nil {
			unreadable++
		}
	}
	require.Positive(t, unreadable)
	require.NoError(t, harness.PutKey(t.Context(), load.Client, load.Bucket, "new", disktest.Body(3)))

	operator.MustRun(t, n, "disk", "add", n.Disks[3]+".gone")
	operator.AwaitHealthy(t, n)
	operator.AwaitDisks(t, n, "the lost disks are gone", func(all []ops.Disk) bool {
		return !slices.ContainsFunc(all, func(d ops.Disk) bool { return d.Number == 4 || d.Number == 5 })
	})
	load.CheckAll()
}

// TestTwoOfThreeDisksAreReplaced runs one quick case of the long test TestEveryLayoutRecovers.
func TestTwoOfThreeDisksAreReplaced(t *testing.T) {
	if harness.Tiers() {
		t.Skip("removes the disks of a single process")
	}
	t.Parallel()
	loseDisks(t, 3, []int{0, 2}, false, "--shards", "16")
}
