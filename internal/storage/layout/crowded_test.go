package layout

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

// The first three volumes hold a replicated shard, and the first four hold a 2+2 pool. Each case
// has one letter for each volume, which names the volume's node.
func TestCrowded(t *testing.T) {
	const code = object.Code(2<<4 | 2)
	for nodes, want := range map[string]int{
		"aaaa":   0,
		"aaaab":  1, // the extra node can take a replica, but not enough pieces
		"aaaabb": 1 + object.Groups,
		"abab":   0,
		"ababc":  1,
		"abcdee": 0,
	} {
		l := &metapb.Layout{Pools: []*metapb.PoolRow{{}, {Pool: uint32(code)}}, Shards: []*metapb.ShardRow{{Members: []uint32{1, 2, 3}}}}
		for i, node := range nodes {
			l.Volumes = append(l.Volumes, &metapb.VolumeRow{Number: uint32(i + 1), Node: fmt.Sprint(node)})
		}
		for i := range 4 * object.Groups {
			l.Slots = append(l.Slots, &metapb.ShardRow{Shard: code.Shard(uint32(i/4), i%4), Members: []uint32{uint32(i%4 + 1)}})
		}
		require.Equal(t, want, Crowded(l, func(*metapb.VolumeRow) bool { return true }), nodes)
		require.Zero(t, Crowded(l, func(v *metapb.VolumeRow) bool { return v.Number <= 4 }), nodes)
	}
}
