package clusterops

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// A lost volume whose node has a new one degrades the health only until all its shards are rebuilt.
func TestHealthAfterALostDisk(t *testing.T) {
	a := &ops.StatusAnswer{Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Volumes: []ops.StatusVolume{{Number: 3, Node: "n3", Shards: 7}, {Number: 4, Node: "n3", Up: true}}}
	judge(a, &metapb.Layout{}, "")
	require.Equal(t, ops.Degraded, a.Health)
	require.Contains(t, a.Reasons[0], "minikv node replace n3")
	a.Reasons, a.Volumes[0].Shards = nil, 0
	judge(a, &metapb.Layout{}, "")
	require.Equal(t, ops.Healthy, a.Health, a.Reasons)
}

func TestHealthExplainsLostMajority(t *testing.T) {
	a := &ops.StatusAnswer{Coordinators: []ops.StatusCoordinator{{Voter: true, Up: true}, {Voter: true}, {Voter: true}}}
	judge(a, &metapb.Layout{}, "")
	require.Contains(t, strings.Join(a.Reasons, "\n"), "1 of 3 coordinators are reachable, but a quorum needs a majority")
	a.Coordinators[1].Up, a.Reasons = true, nil
	judge(a, &metapb.Layout{}, "")
	require.NotContains(t, strings.Join(a.Reasons, "\n"), "majority")
}

// A restarted coordinator that has not heard from the leader yet is a problem, because the cluster
// could not rely on it if another coordinator were stopped.
func TestCoordinatorWithoutLeaderContactIsReported(t *testing.T) {
	a := &ops.StatusAnswer{Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Coordinators: []ops.StatusCoordinator{
		{Node: "n1", State: "leader", Up: true, Voter: true, CommitIndex: 9, AppliedIndex: 9}, {Node: "n2", State: "follower", Up: true, Voter: true, AppliedIndex: 8},
	}}
	judge(a, &metapb.Layout{}, "")
	require.Equal(t, []string{"coordinator n2 has no contact with the leader n1 yet"}, a.Reasons)
	a.Reasons, a.Coordinators[1].CommitIndex = nil, 8
	judge(a, &metapb.Layout{}, "")
	require.Equal(t, ops.Healthy, a.Health, a.Reasons)
}

func TestUnfinishedRestoreHidesNoOtherProblem(t *testing.T) {
	a := &ops.StatusAnswer{Cluster: "new", Leader: "n1", Counts: &ops.StatusCounts{}, Coordinators: []ops.StatusCoordinator{
		{Node: "n1", Cluster: "new", State: "leader", Up: true, Voter: true, AppliedIndex: meta.RestoredIndexMin + 1, StorageFull: true},
		{Node: "n2", Cluster: "old", State: "candidate", Up: true, AppliedIndex: 8},
		{Node: "n3", State: "down", Voter: true},
	}}
	judge(a, &metapb.Layout{}, "")
	var codes []ops.ProblemCode
	for _, p := range a.Problems {
		codes = append(codes, p.Code)
	}
	require.ElementsMatch(t, []ops.ProblemCode{ops.ProblemLeaderFull.Code, ops.ProblemCoordinatorOutdated.Code, ops.ProblemCoordinatorUnreachable.Code}, codes)
}

func TestStatusNamesARemovedCoordinatorThatRuns(t *testing.T) {
	a := &ops.StatusAnswer{Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Coordinators: []ops.StatusCoordinator{
		{Node: "n1", State: "leader", Up: true, Voter: true}, {Node: "n3", State: "follower", Up: true, AppliedIndex: 8},
	}, Nodes: []ops.StatusNode{{Node: "n3", Address: "host3:5001", Up: true}}}
	judge(a, &metapb.Layout{}, "")
	require.Equal(t, ops.Healthy, a.Health, a.Reasons)
	require.Equal(t, []string{"coordinator n3 is running, but was removed and does not vote: to use it again, run minikv raft add host3:5001"}, a.Notes)
}

// The disks of n3 were restored to a state from before its coordinator rejoined under a new ID.
func TestAnOutdatedCoordinatorIsNamed(t *testing.T) {
	a := &ops.StatusAnswer{Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Coordinators: []ops.StatusCoordinator{
		{Node: "n1", Address: "host1:5001", State: "leader", Up: true, Voter: true},
		{Node: "n3", Incarnation: "new", Address: "host3:5001", State: "down", Voter: true},
		{Node: "n3", Incarnation: "old", State: "candidate", Up: true, LastIndex: 7},
	}, Nodes: []ops.StatusNode{{Node: "n3", Address: "host3:5001", Up: true}}}
	judge(a, &metapb.Layout{}, "")
	require.Len(t, a.Problems, 1)
	require.Equal(t, ops.ProblemCoordinatorOutdated.Code, a.Problems[0].Code)
}

// If a volume that was declared lost comes back and there is no spare disk, its pieces stay on it.
// The remedy is to add the volume again.
func TestALostVolumeThatIsBackIsNamed(t *testing.T) {
	a := &ops.StatusAnswer{
		Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Volumes: []ops.StatusVolume{{Number: 4, Node: "n4", Up: true, Shards: 256}},
		Rebalance: &ops.RebalanceAnswer{Blocks: []ops.RebalanceBlock{{Cause: "no-target", Moves: 256, Rebuilds: 256}}},
	}
	judge(a, &metapb.Layout{Volumes: []*metapb.VolumeRow{{Number: 4, State: meta.VolumeOut}}}, "")
	require.Len(t, a.Problems, 1)
	require.Equal(t, "minikv node add 4", a.Problems[0].Remedy)
}

// Node n3 has come back with an empty disk, and is restarting. Its new, empty volume is needed to
// replace the old one, so no remedy may remove it.
func TestRemedyKeepsVolumeThatRebuildMayNeed(t *testing.T) {
	a := &ops.StatusAnswer{Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Volumes: []ops.StatusVolume{
		{Number: 3, Node: "n3", Shards: 256}, {Number: 6, Node: "n3"},
	}}
	judge(a, &metapb.Layout{}, "")
	require.Len(t, a.Problems, 2)
	require.Empty(t, a.Problems[1].Remedy)
}

// The coordinators elect a leader before the cluster is founded. The store is unavailable until
// then.
func TestHealthBeforeTheClusterIsFounded(t *testing.T) {
	a := &ops.StatusAnswer{Leader: "n1", Counts: &ops.StatusCounts{}}
	judge(a, &metapb.Layout{}, "")
	require.Equal(t, ops.Unavailable, a.Health)
	require.Contains(t, a.Reasons[0], "not initialized yet")
}

func TestProblemsHaveCodesAndRemedies(t *testing.T) {
	a := &ops.StatusAnswer{
		Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{},
		Coordinators: []ops.StatusCoordinator{
			{Node: "n1", State: "leader", Up: true, Voter: true, StorageFull: true}, {Node: "n2", State: "follower", Up: true, Voter: true},
		},
		Disks:         []ops.Disk{{Number: 2, ID: "d", Node: "n1", Path: "/mnt/my disk", Health: ops.DiskFailed, Shards: 3, Advice: "it has failed"}},
		BucketWorkers: []ops.BucketWorker{{Bucket: "b", Worker: "w", Error: "refused"}},
	}
	judge(a, &metapb.Layout{}, "")
	require.Equal(t, ops.Unavailable, a.Health)
	require.Equal(t, []ops.Problem{
		{Code: "leader-full", Health: ops.Unavailable, Message: a.Reasons[0], Remedy: "minikv raft transfer n2"},
		{Code: "disk-failed", Health: ops.Degraded, Message: a.Reasons[1], Remedy: "minikv disk add '/mnt/my disk' --replace 2"},
		{Code: "delivery-failing", Health: ops.Degraded, Message: a.Reasons[2]},
	}, a.Problems)
}

func TestProblemCodesAreUnique(t *testing.T) {
	seen := map[ops.ProblemCode]bool{}
	for _, k := range ops.ProblemKinds() {
		require.Regexp(t, `^[a-z]+(-[a-z]+)*$`, k.Code)
		require.False(t, seen[k.Code], k.Code)
		seen[k.Code] = true
	}
}

// A volume that has just joined may still be unknown to the node that builds the status, and so
// appear unreachable. No remedy may remove it, because it may be the replacement of a lost volume.
func TestRemedyKeepsNewlyJoinedVolume(t *testing.T) {
	a := &ops.StatusAnswer{
		Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Nodes: []ops.StatusNode{{Node: "n4", Up: true}},
		Volumes: []ops.StatusVolume{{Number: 5, Node: "n4"}},
	}
	judge(a, &metapb.Layout{}, "")
	require.Equal(t, []ops.Problem{{Code: "volume-unreachable", Health: ops.Degraded, Message: "volume 5 on n4 is unreachable"}}, a.Problems)
	a.Nodes[0].Up = false
	judge(a, &metapb.Layout{}, "")
	require.Empty(t, a.Problems[0].Remedy)
	require.Equal(t, "minikv node remove n4 --force", a.Outage.Steps[1].Command)
}

// Until a restored store has searched its volumes, its shard table is the backup's and may be
// outdated, so no remedy may give up a volume.
func TestHealthGivesUpNoVolumeDuringTheSearch(t *testing.T) {
	l := &metapb.Layout{Shards: []*metapb.ShardRow{{Members: []uint32{1}}}}
	a := &ops.StatusAnswer{Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Searching: true, Volumes: []ops.StatusVolume{
		{Number: 1, Node: "n1", Shards: 1}, {Number: 2, Node: "n1", Up: true}, {Number: 3, Node: "n2"},
	}}
	judge(a, l, "")
	require.Equal(t, ops.Unavailable, a.Health)
	require.Greater(t, len(a.Problems), 3)
	for _, p := range a.Problems[1:] {
		require.Empty(t, p.Remedy, p.Message)
		require.Contains(t, p.Message, "until the search has ended")
	}
}
