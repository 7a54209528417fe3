package redundancy

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

func goalOf(factor uint32, nodes int, r Record, settings ...uint32) Goal {
	l := storeOf(nodes, "").Layout
	l.Pools[0].Replication = factor
	var known []*coordpb.KnownNode
	for _, value := range settings {
		known = append(known, &coordpb.KnownNode{Info: &coordpb.NodeInfo{Replication: value}})
	}
	return GoalOf(l, r, known)
}

func TestTargetAndGrowth(t *testing.T) {
	for name, c := range map[string]struct {
		goal                Goal
		target, withNewNode uint32
		holds               bool
	}{
		"one server":              {goalOf(1, 1, Record{}), 1, 2, false},
		"one server, three disks": {goalOf(3, 1, Record{}), 3, 0, false},
		"growing":                 {goalOf(1, 2, Record{GrowTo: 2}), 2, 3, true},
		"full":                    {goalOf(3, 4, Record{}), 3, 0, false},
		"low before the upgrade":  {goalOf(2, 3, Record{}), 3, 0, false},
		"one copy on three nodes": {goalOf(1, 3, Record{}), 3, 0, true},
		"set by some nodes":       {goalOf(2, 3, Record{}, 0, 2, 1), 2, 0, false},
		"set above the nodes":     {goalOf(3, 3, Record{}, 5), 3, 4, false},
		"chosen":                  {goalOf(1, 1, Record{Chosen: 1}), 1, 0, false},
		"lowered":                 {goalOf(1, 2, Record{LoweredFrom: 2}), 2, 0, true},
		"chosen and lowered":      {goalOf(1, 3, Record{Chosen: 2, LoweredFrom: 2}), 2, 0, true},
	} {
		require.Equal(t, c.target, c.goal.Target, name)
		require.Equal(t, c.withNewNode, c.goal.WithNewNode(), name)
		require.Equal(t, c.holds, c.goal.HoldsReplicas(), name)
	}
}

func TestANodeThatIsDownCountsTowardTheTarget(t *testing.T) {
	l := storeOf(4, "").Layout
	l.Volumes[0].State, l.Volumes[0].Silent = meta.VolumeOut, true
	l.Volumes[1].State = meta.VolumeDraining
	l.Volumes[2].Weight = new(uint64(0))
	require.Equal(t, map[string]bool{"n0": true, "n3": true}, NodesWithVolumes(l))
}

// A leader of an older release changes the factor and its own document, but not the record.
func TestOverruledDecisionsAreIgnored(t *testing.T) {
	l := storeOf(2, "").Layout
	l.Pools[0].Replication = 1
	l.Shards = append(l.Shards, &metapb.ShardRow{Members: []uint32{1, 2}, Leaving: []uint32{1}})

	r := Record{Chosen: 2, Kept: []uint32{1}, Lowering: 7}
	r.reconcile(l, &metapb.ConfigRow{Document: []byte("2"), Revision: 7})
	require.Equal(t, Record{Chosen: 2, Kept: []uint32{1}, Lowering: 7, LoweredFrom: 2}, r)

	r.reconcile(l, &metapb.ConfigRow{Document: []byte("3"), Revision: 9})
	require.Equal(t, Record{Kept: []uint32{2}, Lowering: 9, LoweredFrom: 3}, r)
}
