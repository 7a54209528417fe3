package clusterops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/ops"
	"minikv/proto/metapb"
)

// The pool has no objects, so nothing is unreadable. But the moves of a group that has lost too
// many volumes stay blocked, so the status must name the command that resolves this.
func TestEmptyPoolThatCannotBeRebuiltIsReported(t *testing.T) {
	code, err := object.ParseCode("2+2")
	require.NoError(t, err)
	l := &metapb.Layout{Pools: []*metapb.PoolRow{{}, {Pool: uint32(code), Shards: object.Groups}}}
	a := &ops.StatusAnswer{Counts: new(ops.StatusCounts), Pools: make([]ops.StatusPool, 1)}
	for v := uint32(1); v <= 4; v++ {
		l.Volumes = append(l.Volumes, &metapb.VolumeRow{Number: v, State: meta.VolumeOut})
		a.Volumes = append(a.Volumes, ops.StatusVolume{Number: v, Up: v == 1})
	}
	for group := range uint32(object.Groups) {
		for slot := range code.Pieces() {
			l.Slots = append(l.Slots, &metapb.ShardRow{Shard: code.Shard(group, slot), Members: []uint32{uint32(slot + 1)}})
		}
	}
	r := new(report)
	judgePools(a, l, r)
	require.Len(t, r.problems, 1)
	require.Equal(t, ops.ProblemPoolDegraded.Code, r.problems[0].Code)
	require.Contains(t, r.problems[0].Message, "minikv restore --lost-volumes")
}
