package repair

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/object"
	"minikv/internal/storage/layout"
	"minikv/proto/metapb"
)

// censusOf returns a census of a layout with the volumes 1 to count. All volumes are present except
// those in absent.
func censusOf(l *metapb.Layout, count uint32, absent map[uint32]Presence) *census {
	t := &topology{Layout: l, volumes: map[uint32]*metapb.VolumeRow{}}
	c := newCensus(t, map[uint32]Presence{}, map[uint32]bool{})
	for v := uint32(1); v <= count; v++ {
		t.volumes[v] = &metapb.VolumeRow{Number: v, Node: "local", Format: object.VolumeFormatPieces}
		l.Volumes = append(l.Volumes, t.volumes[v])
		if p, ok := absent[v]; ok {
			c.presences[v] = p
		} else {
			c.presences[v], c.responded[v] = Present, true
		}
	}
	return c
}

// TestCensusOfAReplicatedShard checks which of five volumes become the members of a shard that the
// backup has on the volumes 1, 2 and 3 (R6).
func TestCensusOfAReplicatedShard(t *testing.T) {
	type held = map[uint32]int64
	type absent = map[uint32]Presence
	for name, x := range map[string]struct {
		held   held // blobs by volume; nil if the shard has no live blobs
		absent absent
		want   []uint32
	}{
		"nothing has moved":                           {held{1: 9, 2: 9, 3: 9}, nil, []uint32{1, 2, 3}},
		"a former member still has its copy":          {held{1: 9, 2: 9, 3: 9, 4: 9}, nil, []uint32{1, 2, 3}},
		"two replicas have moved":                     {held{2: 9, 4: 9, 5: 9}, nil, []uint32{2, 4, 5}},
		"members have only writes since":              {held{1: 1, 2: 10, 3: 10, 5: 9}, nil, []uint32{2, 3, 5}},
		"the absent member goes first":                {held{1: 9, 4: 9}, absent{3: Down}, []uint32{1, 2, 4}},
		"a starting member, and a full copy":          {held{1: 9, 2: 9, 4: 9}, absent{3: Expected}, []uint32{1, 2, 4}},
		"a starting member, and an outdated copy":     {held{1: 9, 2: 9, 4: 2}, absent{3: Expected}, []uint32{1, 2, 3}},
		"a lost majority needs an operator":           {held{1: 9}, absent{2: Down, 3: Down}, []uint32{1, 2, 3}},
		"an operator has retired the disks":           {held{1: 9}, absent{2: Retired, 3: Retired}, []uint32{1, 4, 5}},
		"an empty shard leaves volumes that are down": {nil, absent{2: Down, 3: Down}, []uint32{1, 4, 5}},
		"an empty shard waits for a start":            {nil, absent{2: Expected}, []uint32{1, 2, 3}},
		"too few volumes are left":                    {held{4: 9}, absent{1: Retired, 2: Retired, 5: Down}, []uint32{2, 3, 4}},
	} {
		t.Run(name, func(t *testing.T) {
			members := []uint32{1, 2, 3}
			c := censusOf(&metapb.Layout{Shards: []*metapb.ShardRow{{Members: members}}}, 5, x.absent)
			c.living[0] = x.held != nil
			for v, n := range x.held {
				c.held[holder{0, v}] = n
			}
			for _, steps := range c.plan() {
				members = steps[0].members
			}
			require.Equal(t, x.want, members)
		})
	}
}

// TestCensusOfALostShard covers a shard with live blobs whose members were all removed by restore
// --lost-volumes. The shard must get other volumes, so that it accepts writes and its blobs are
// reported as lost.
func TestCensusOfALostShard(t *testing.T) {
	c := censusOf(&metapb.Layout{Shards: []*metapb.ShardRow{{Members: []uint32{1, 2, 3}}}}, 6, map[uint32]Presence{1: Down, 2: Down, 3: Down})
	c.living[0] = true
	require.Empty(t, c.plan(), "they may return")
	for _, v := range c.t.Volumes[:3] {
		v.State = meta.VolumeRemoved
	}
	require.Equal(t, [][]reassignment{{{0, []uint32{4, 5, 6}}}}, c.plan())
}

// TestCensusOfAGroup checks that each slot of a group ends on the volume that has its pieces,
// however the slots have moved since the backup. No step may put two slots on one volume (I23).
func TestCensusOfAGroup(t *testing.T) {
	code, err := object.ParseCode("3+2")
	require.NoError(t, err)
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		count := 6 + random.IntN(5)
		then, now := random.Perm(count), random.Perm(count)
		l := &metapb.Layout{}
		for slot := range code.Pieces() {
			l.Slots = append(l.Slots, &metapb.ShardRow{Shard: code.Shard(0, slot), Members: []uint32{uint32(then[slot] + 1)}})
		}
		absent := map[uint32]Presence{}
		for _, v := range now[code.Pieces()+1:] { // One spare volume stays present.
			absent[uint32(v+1)] = []Presence{Down, Retired}[random.IntN(2)]
		}
		c := censusOf(l, uint32(count), absent)
		for slot, row := range l.Slots {
			c.living[row.Shard], c.held[holder{row.Shard, uint32(now[slot] + 1)}] = true, 7
		}
		for _, steps := range c.plan() {
			for _, r := range steps {
				for _, row := range l.Slots {
					require.NotEqual(t, r.members, row.Members, "from %v to %v", then, now)
				}
				layout.Shard(l, r.shard).Members = r.members
			}
		}
		for slot, row := range l.Slots {
			require.EqualValues(t, now[slot]+1, row.Members[0], "from %v to %v", then, now)
		}
	}
}

// TestCensusObeysZones covers two slots that must swap zones which are both at their limit. One
// slot has to take a detour through the third zone.
func TestCensusObeysZones(t *testing.T) {
	code, err := object.ParseCode("3+2")
	require.NoError(t, err)
	l := &metapb.Layout{}
	for slot := range code.Pieces() {
		l.Slots = append(l.Slots, &metapb.ShardRow{Shard: code.Shard(0, slot), Members: []uint32{uint32(slot + 1)}})
	}
	c := censusOf(l, 8, map[uint32]Presence{2: Retired, 4: Retired})
	for i, v := range l.Volumes {
		v.Zone = "aabbccab"[i : i+1]
	}
	for slot, v := range []uint32{1, 8, 3, 7, 5} {
		c.living[l.Slots[slot].Shard], c.held[holder{l.Slots[slot].Shard, v}] = true, 7
	}
	first, second := l.Slots[1].Shard, l.Slots[3].Shard
	require.Equal(t, [][]reassignment{{{first, []uint32{6}}, {second, []uint32{7}}, {first, []uint32{8}}}}, c.plan())
}
