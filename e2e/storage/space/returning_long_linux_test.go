//go:build e2e && long

package space

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

func TestNodeWithoutRoomCatchesUpWithoutItsOldMetadata(t *testing.T) {
	o := beforeOutage(t, harness.StartCluster(t, 3, nil, smallReserve...))
	o.returnWith(22 * mib)
	message, _ := o.awaitProblem(ops.ProblemCoordinatorNoRoom)
	require.Contains(t, message, "delete the directory coordinator")
	require.NoError(t, o.away.Stop())

	// Moving the directory on the same disk frees nothing, and the new coordinator says so.
	dir := filepath.Join(o.away.Data, "coordinator")
	require.NoError(t, os.Rename(dir, dir+".old-1"))
	o.away.Run()
	harness.StatusShows(t, o.away, "the remedy", func(st ops.StatusAnswer) bool {
		return strings.Contains(strings.Join(st.Reasons, " "), "coordinator.old-1")
	})
	require.NoError(t, os.RemoveAll(dir+".old-1"))
	o.requireRecovered()
}

func TestNodeThatRelease050FilledWithSnapshotsStarts(t *testing.T) {
	o := beforeOutage(t, harness.StartClusterOfRelease(t, harness.FifthRelease, 3, smallReserve...))
	o.returnWith(40 * mib)
	harness.AwaitLog(t, o.away, "failed to restore snapshot")
	o.away.Kill()
	require.NoError(t, o.away.Launch())
	require.Eventually(t, func() bool { return operator.Exited(t, o.away) }, 2*time.Minute, time.Millisecond)
	leaveFree(t, o.away.Data, 0)
	filled := usageOf(t, o.away.Data).UsedBytes
	operator.SwitchRelease(t, false, o.first, o.second)
	o.away.SetRelease(false)
	o.away.Run()
	// The leader's new snapshot can be larger than the one that the node has removed.
	leaveFree(t, o.away.Data, filled+8*mib-usageOf(t, o.away.Data).UsedBytes)
	o.requireRecovered()
}

func TestAddedDiskWithoutRoomForTheMetadataNamesWhatItLacks(t *testing.T) {
	n := harness.Start(t, harness.Options{Disks: 2, Args: smallReserve})
	growMetadata(t, n, 0, 20)
	n.Restart()
	disk := filepath.Dir(smallDisk(t, "20m"))
	added := n.CLI(t, "disk", "add", disk)
	require.Zero(t, added.Code, added.Err)
	harness.StatusShows(t, n, "the missing bytes", func(st ops.StatusAnswer) bool {
		return strings.Contains(strings.Join(st.Reasons, " "), "the most room lacks")
	})
	require.NoDirExists(t, filepath.Join(disk, "coordinator"))
	var given uint64
	harness.StatusShows(t, n, "three copies", func(st ops.StatusAnswer) bool {
		if lacking := st.Nodes[0].MetadataCopyLacking; lacking != given { // a compaction changes the amount
			given = lacking
			leaveFree(t, disk, usageOf(t, disk).AvailBytes+lacking+4*mib)
		}
		return len(st.Disks) == 3 && st.Disks[0].Metadata && st.Disks[1].Metadata && st.Disks[2].Metadata
	})
}

func TestRepairWithoutRoomNamesWhatItLacks(t *testing.T) {
	o := beforeOutage(t, harness.StartCluster(t, 3, nil, smallReserve...))
	leaveFree(t, o.away.Data, 12*mib)
	// The running database keeps its files open, but no snapshot is left to rebuild it from.
	for _, pattern := range []string{"state/*/MANIFEST-*", "snapshots/*/db/MANIFEST-*"} {
		manifests, err := filepath.Glob(filepath.Join(o.away.Data, "coordinator", pattern))
		require.NoError(t, err)
		for _, name := range manifests {
			require.NoError(t, os.Remove(name))
		}
	}
	require.NotZero(t, o.first.CLI(t, "verify", "--deep", "--repair").Code)
	harness.StatusShows(t, o.first, "the missing bytes", func(st ops.StatusAnswer) bool {
		return strings.Contains(strings.Join(st.Reasons, " "), "MiB more free space")
	})
	require.NoDirExists(t, filepath.Join(o.away.Data, "coordinator", "state", "rebuilt.tmp"))
	leaveFree(t, o.away.Data, 36*mib)
	o.first.CLI(t, "verify", "--deep", "--repair")
	verified := o.first.CLI(t, "verify", "--deep")
	require.Zero(t, verified.Code, verified.Out+verified.Err)
}

func TestNodeWithoutRoomForASnapshotServesAndNamesWhatItLacks(t *testing.T) {
	t.Parallel()
	o := beforeOutage(t, harness.StartCluster(t, 3, nil, smallReserve...))
	leaveFree(t, o.away.Data, 12*mib)
	o.awaitProblem(ops.ProblemCoordinatorLowRoom)
	o.returnWith(14 * mib)
	o.awaitProblem(ops.ProblemCoordinatorNoRoom)
	o.away.Kill()
	o.away.Run()
	require.NoError(t, harness.PutKey(t.Context(), o.away.AWS(harness.Retries), "minikv", "large", noise[:100_000]))
	harness.StatusShows(t, o.away, "a blob on each volume", func(st ops.StatusAnswer) bool {
		return len(st.Volumes) == 3 && !slices.ContainsFunc(st.Volumes, func(v ops.StatusVolume) bool { return v.Blobs == 0 })
	})

	_, lacking := o.awaitProblem(ops.ProblemCoordinatorNoRoom)
	enough := usageOf(t, o.away.Data).AvailBytes + lacking
	require.Less(t, enough, uint64(mibAfterOutage*mib*3/2), "one copy is enough")
	leaveFree(t, o.away.Data, enough)
	o.requireRecovered()
}
