package payload

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/proto/metapb"
)

// A quorum is a majority of both the current and the future members of a shard, whatever the pool's
// replication factor is.
func TestQuorumDependsOnShardMembers(t *testing.T) {
	for _, c := range []struct {
		name        string
		row         *metapb.ShardRow
		enough, few [][]uint32
	}{
		{"one", &metapb.ShardRow{Members: []uint32{1}}, [][]uint32{{1}}, [][]uint32{{}, {2}}},
		{"raised", &metapb.ShardRow{Members: []uint32{1}, Joining: []uint32{2, 3}}, [][]uint32{{1, 2}, {1, 3}}, [][]uint32{{1}, {2, 3}}},
		{"two", &metapb.ShardRow{Members: []uint32{1, 2}, Leaving: []uint32{3}}, [][]uint32{{1, 2}}, [][]uint32{{1, 3}, {2}}},
		{"lowered", &metapb.ShardRow{Members: []uint32{1, 2, 3}, Leaving: []uint32{2, 3}}, [][]uint32{{1, 2}, {1, 3}}, [][]uint32{{1}, {2, 3}}},
		{"replaced", &metapb.ShardRow{Members: []uint32{1, 2, 3}, Joining: []uint32{4}, Leaving: []uint32{1}}, [][]uint32{{2, 3}, {1, 2, 4}}, [][]uint32{{1, 2}, {2, 4}}},
	} {
		for replication := uint32(1); replication <= 7; replication++ {
			tb := table{pool: &metapb.PoolRow{Replication: replication}}
			for want, sets := range map[bool][][]uint32{true: c.enough, false: c.few} {
				for _, set := range sets {
					got := tb.hasMajority(c.row, func(v uint32) bool { return slices.Contains(set, v) })
					require.Equal(t, want, got, "%s, %v, replication %d", c.name, set, replication)
				}
			}
		}
	}
}
