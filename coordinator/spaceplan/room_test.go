package spaceplan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/internal/object"
	"minikv/proto/metapb"
)

func TestReplicaRoomUsesBestWriteQuorum(t *testing.T) {
	l := &metapb.Layout{Shards: []*metapb.ShardRow{{Members: []uint32{1, 2, 3}}, {Members: []uint32{2, 3, 4}}}}
	for name, c := range map[string]struct {
		room map[uint32]int64
		want int64
	}{
		"one full":                     {map[uint32]int64{1: 9, 2: 5, 3: -1, 4: 7}, 5},
		"a full volume without shards": {map[uint32]int64{1: 9, 2: 9, 3: 9, 4: 9, 5: -1}, 9},
		"one shard is left":            {map[uint32]int64{1: -1, 2: -1, 3: 4, 4: 7}, 4},
		"no quorum has room":           {map[uint32]int64{1: 9, 2: -2, 3: -1, 4: 7}, -1},
		"one full and one down":        {map[uint32]int64{1: 9, 2: -2, 4: 7}, -2},
		"space would not help":         {map[uint32]int64{2: -2}, Unlimited},
	} {
		require.Equal(t, c.want, ReplicaRoom(l, c.room), name)
	}
}

func TestReplicaRoomNeedsTheSecondZone(t *testing.T) {
	l := &metapb.Layout{
		Pools:  []*metapb.PoolRow{{Replication: 3}},
		Shards: []*metapb.ShardRow{{Members: []uint32{1, 2, 3}}, {Members: []uint32{1, 2, 4}}},
	}
	for i, zone := range "aabbc" {
		l.Volumes = append(l.Volumes, &metapb.VolumeRow{Number: uint32(i + 1), Zone: string(zone)})
	}
	for name, c := range map[string]struct {
		room map[uint32]int64
		want int64
	}{
		"one of its volumes is full": {map[uint32]int64{1: 9, 2: 9, 3: -1, 4: 7}, 7},
		"it is full":                 {map[uint32]int64{1: 9, 2: 9, 3: -1, 4: -2, 5: 9}, -1},
		"one full and one down":      {map[uint32]int64{1: 9, 2: 9, 4: -2}, -2},
		"it is down":                 {map[uint32]int64{1: 9, 2: 8}, 8},
		"a full zone without shards": {map[uint32]int64{1: 9, 2: 8, 5: -1}, 8},
	} {
		require.Equal(t, c.want, ReplicaRoom(l, c.room), name)
	}
}

func TestStripeRoomNeedsEnoughWritableGroups(t *testing.T) {
	code, err := object.ParseCode("2+2")
	require.NoError(t, err)
	pool := uint32(code)
	on := func(volumes uint32) *metapb.Layout {
		l := new(metapb.Layout)
		for group := range uint32(object.Groups) {
			for slot := range uint32(4) {
				l.Slots = append(l.Slots, &metapb.ShardRow{Shard: pool<<16 | group<<8 | slot, Members: []uint32{(group+slot)%volumes + 1}})
			}
		}
		return l
	}
	room := map[uint32]int64{1: -1, 2: 5, 3: 6, 4: 7, 5: 8}
	require.EqualValues(t, -1, StripeRoom(on(4), pool, room), "every group has the full volume")
	require.EqualValues(t, 5, StripeRoom(on(5), pool, room), "a fifth of the groups do not")
	delete(room, 2)
	require.EqualValues(t, Unlimited, StripeRoom(on(4), pool, room), "blobs are written as replicas")
}
