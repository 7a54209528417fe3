package clusterops

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/coordinator/upkeep"
	"minikv/internal/meta/findings"
	"minikv/internal/ops"
	"minikv/internal/vfs"
	"minikv/proto/metapb"
)

// Data is reported as lost only after repair has failed while all volumes were reachable.
func TestDamageProblemCodesAndRemedies(t *testing.T) {
	l := &metapb.Layout{Volumes: []*metapb.VolumeRow{{Number: 1}}}
	for name, c := range map[string]struct {
		damage       ops.StatusDamage
		up           bool
		code, remedy string
	}{
		"repairable":           {ops.StatusDamage{Repairable: 1, Volumes: []uint32{1}}, true, "replicas-missing", "minikv repair"},
		"its volume is down":   {ops.StatusDamage{Repairable: 1, Volumes: []uint32{1}}, false, "replicas-missing", ""},
		"not tried yet":        {ops.StatusDamage{Unreadable: 1}, true, "data-unreadable", "minikv repair"},
		"a volume may have it": {ops.StatusDamage{Unreadable: 1, RepairFailed: true}, false, "data-unreadable", ""},
		"lost":                 {ops.StatusDamage{Unreadable: 1, RepairFailed: true}, true, "data-lost", ""},
	} {
		r := new(report)
		judgeDamage(&ops.StatusAnswer{Damage: &c.damage, Volumes: []ops.StatusVolume{{Number: 1, Up: c.up}}}, l, r)
		require.Len(t, r.problems, 1, name)
		require.Equal(t, []string{c.code, c.remedy}, []string{string(r.problems[0].Code), r.problems[0].Remedy}, name)
	}
}

// A verification ends the report of damaged segments only if it can check every replica. A script
// that ran it while a volume is down would read the whole store again and again.
func TestDamagedSegmentsHaveNoRemedyWhileAVolumeIsDown(t *testing.T) {
	a := &ops.StatusAnswer{Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Volumes: []ops.StatusVolume{
		{Number: 1, Node: "n1", Up: true, Shards: 7, Damaged: 1}, {Number: 2, Node: "n2", Shards: 7}, {Number: 3, Node: "n2", Up: true},
	}}
	judge(a, &metapb.Layout{}, "")
	require.Len(t, a.Problems, 2)
	require.Equal(t, "minikv node replace n2", a.Problems[0].Remedy)
	require.Empty(t, a.Problems[1].Remedy)
	require.Contains(t, a.Problems[1].Message, "again once the volumes that are down are back or rebuilt")

	a.Volumes[1].Shards = 0
	judge(a, &metapb.Layout{}, "")
	require.Len(t, a.Problems, 1)
	require.Equal(t, "minikv verify --deep --repair", a.Problems[0].Remedy)
	require.NotContains(t, a.Problems[0].Message, "again")
}

// Repair does not read a removed volume, so its failure does not show that the data is lost.
func TestDataIsNotLostWhileARemovedVolumeRuns(t *testing.T) {
	a := &ops.StatusAnswer{
		Cluster: "c", Leader: "n1", Counts: &ops.StatusCounts{}, Damage: &ops.StatusDamage{Unreadable: 3, RepairFailed: true},
		Volumes: []ops.StatusVolume{{Number: 1, Node: "n1", Up: true, Shards: 7, Damaged: 1}},
		Disks:   []ops.Disk{{Number: 2, Node: "n2", Health: ops.DiskUp, State: "removed"}},
	}
	judge(a, &metapb.Layout{}, "")
	require.Len(t, a.Problems, 2)
	require.Empty(t, a.Problems[0].Remedy, "a verification cannot end the report of the segment")
	require.Equal(t, ops.ProblemDataUnreadable.Code, a.Problems[1].Code)
	require.Equal(t, "minikv node add 2", a.Problems[1].Remedy)

	a.Disks[0].Health = ops.DiskUnreachable
	judge(a, &metapb.Layout{}, "")
	require.Equal(t, ops.ProblemDataLost.Code, a.Problems[1].Code)
}

// The status shows the findings of a verification until the same check passes.
func TestFindingsStayUntilTheirCheckPasses(t *testing.T) {
	c, err := coordinator.Open(t.Context(), coordinator.Config{
		FS: vfs.NewMem(), Dir: "/c", Fatal: func(err error) { t.Error(err) }, BallastBytes: -1,
		Pool: coordinator.Pool{Shards: 16}, Volumes: []*metapb.VolumeRow{{Number: 1, Id: make([]byte, 16)}},
	})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.WaitReady(t.Context()))
	store := findings.Store{Read: c.Read, Do: func(ctx context.Context, cmd *metapb.Command) (*metapb.Result, error) {
		return upkeep.Propose(ctx, c, "test", cmd)
	}}
	record := func(f findings.Set, passed string) []ops.Problem {
		require.NoError(t, f.Record(t.Context(), store, func(name string) bool { return name == passed }))
		r := new(report)
		judgeWorkers(&ops.StatusAnswer{FailingWorkers: statusWorkers(c.Counts().Failing)}, r)
		return r.problems
	}
	found := findings.Set{}
	found.Add(findings.Checksums, "object a")
	require.Len(t, record(found, findings.Checksums), 1)
	stays := record(findings.Set{}, findings.References)
	require.Len(t, stays, 1)
	require.Equal(t, []string{"objects-wrong", "minikv verify --deep"}, []string{string(stays[0].Code), stays[0].Remedy})
	require.Empty(t, record(findings.Set{}, findings.Checksums))
}

// After a failure, repair pauses before it retries. If a volume with the data comes back during
// that pause, the status must advise a repair before it advises deleting the objects.
func TestLostDataPointsToAVolumeThatIsBack(t *testing.T) {
	a := &ops.StatusAnswer{
		Damage:    &ops.StatusDamage{Unreadable: 8, RepairFailed: true},
		Volumes:   []ops.StatusVolume{{Number: 4, Up: true}},
		Rebalance: &ops.RebalanceAnswer{Volumes: []ops.RebalanceVolume{{Volume: 4, LastCopies: 8}}},
	}
	r := new(report)
	judgeDamage(a, &metapb.Layout{}, r)
	require.Len(t, r.problems, 1)
	require.Equal(t, "minikv repair", r.problems[0].Remedy)
	require.Contains(t, r.problems[0].Message, "volume 4 is back")
}
