package layout

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The test computes the health of a 4+2 pool on three nodes with two disks each.
func TestSurvival(t *testing.T) {
	const code = object.Code(4<<4 | 2)
	l := &metapb.Layout{}
	for v := range uint32(6) {
		l.Volumes = append(l.Volumes, &metapb.VolumeRow{Number: v + 1, Node: fmt.Sprint("n", v/2), Zone: fmt.Sprint("z", v/4)})
	}
	for i := range 6 * object.Groups {
		l.Slots = append(l.Slots, &metapb.ShardRow{Shard: code.Shard(uint32(i/6), i%6), Members: []uint32{uint32(i%6 + 1)}})
	}
	without := func(n uint32) Health { return HealthOf(l, uint32(code), func(v uint32) bool { return v > n }, nil) }
	require.Equal(t, Health{Survival: Survival{Volumes: 2, Nodes: 1}}, without(0))
	require.Equal(t, Health{Survival: Survival{Volumes: 1}, Degraded: 256}, without(1))
	require.Equal(t, Health{Survival{-1, -1, -1}, 256, 256}, without(3))
	lacks := func(shard, _ uint32) bool { return GroupOf(shard) == code.Shard(7, 0) }
	require.Equal(t, Health{Degraded: 1}, HealthOf(l, uint32(code), nil, lacks))
	lacks = func(shard, _ uint32) bool { return shard == code.Shard(7, 0) }
	require.Equal(t, Health{Survival: Survival{Volumes: 1}, Degraded: 1}, HealthOf(l, uint32(code), nil, lacks))
	require.Equal(t, 1, HealthOf(l, uint32(code), func(v uint32) bool { return v > 1 }, lacks).Volumes, "a slot counts once")
	lacks = func(shard, _ uint32) bool { return shard == code.Shard(7, 0) || shard == code.Shard(7, 3) }
	require.Equal(t, Health{Degraded: 1}, HealthOf(l, uint32(code), nil, lacks), "both may lack the same stripe")
	require.EqualValues(t, 400, Usable(l, uint32(code), func(v uint32) (int64, bool) { return int64(100 * v), true }), "the smallest disk bounds it")
	require.Equal(t, l.Slots[42:48], Group(l, code.Shard(7, 3)))
	require.Nil(t, Shard(l, code.Shard(7, 6)))
}
