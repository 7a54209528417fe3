package redundancy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/storage/layout"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// storeOf returns a store with one shard on the given number of volumes, each on its own node, and
// a voter for each letter of zones. "-" has no zone, "?" has not reported, and a capital is down.
func storeOf(replicas int, zones string) *Facts {
	shard := new(metapb.ShardRow)
	f := &Facts{Layout: &metapb.Layout{Pools: []*metapb.PoolRow{{Replication: uint32(replicas)}}, Shards: []*metapb.ShardRow{shard}}}
	for i := range uint32(replicas) {
		f.Layout.Volumes = append(f.Layout.Volumes, &metapb.VolumeRow{Number: i + 1, Node: fmt.Sprint("n", i)})
		shard.Members, f.Up = append(shard.Members, i+1), append(f.Up, i+1)
	}
	for i, letter := range strings.Split(zones, "") {
		node, zone := fmt.Sprint("n", i), strings.ToLower(letter)
		f.Members = append(f.Members, Member{ID: node, Voter: true, Up: zone == letter && zone != "?"})
		if zone != "?" {
			f.Nodes = append(f.Nodes, &coordpb.KnownNode{Node: node, Zone: strings.Trim(zone, "-"), Info: &coordpb.NodeInfo{Coordinator: node}})
		}
	}
	return f
}

func each(n int) layout.Survival { return layout.Survival{Volumes: n, Nodes: n, Zones: n} }

// I38: a store survives no more than a majority of its voters does.
func TestSurvivalCountsTheVoters(t *testing.T) {
	for _, c := range []struct {
		voters         string
		whole, present layout.Survival
		vitalZone      string
	}{
		{"abc", each(1), each(1), ""},
		{"ab-", each(1), each(1), ""},
		{"abC", each(1), each(0), ""},
		{"--", each(0), each(0), ""},
		{"-", each(0), each(0), ""},
		{"abcde", each(2), each(2), ""},
		{"aabbc", layout.Survival{Volumes: 2, Nodes: 2, Zones: 1}, layout.Survival{Volumes: 2, Nodes: 2, Zones: 1}, ""},
		{"aab", layout.Survival{Volumes: 1, Nodes: 1}, layout.Survival{Volumes: 1, Nodes: 1}, "a"},
		{"aabb", layout.Survival{Volumes: 1, Nodes: 1}, layout.Survival{Volumes: 1, Nodes: 1}, "a"},
		{"ab?", layout.Survival{Volumes: 1, Nodes: 1}, each(0), "a"},
	} {
		a := Assess(storeOf(3, c.voters), nil)
		require.Equal(t, c.whole, a.Pools[0].Whole, c.voters)
		require.Equal(t, c.present, a.Survives, c.voters)
		require.Equal(t, c.vitalZone, a.VitalZone, c.voters)
	}
	require.Equal(t, each(2), Assess(storeOf(3, "abc"), nil).Pools[0].Recoverable)
}

func TestSurvivalCountsMissingData(t *testing.T) {
	f := storeOf(3, "abcde")
	f.Missing.Counts = []*metapb.MissingCount{{Volume: 1, Count: 1}, {Volume: 2, Count: 1}}
	require.Equal(t, each(0), Assess(f, nil).Survives, "both may lack the same blob")
	f.Missing.Damage = &metapb.Damage{OnTheirWay: 2}
	require.Equal(t, each(1), Assess(f, nil).Survives, "a quorum has each blob")
	f.Missing.Damage.OneZone = 1
	require.Equal(t, each(0), Assess(f, nil).Survives)
}

func TestAFormerMemberDoesNotCount(t *testing.T) {
	f := storeOf(2, "abc")
	f.Layout.Shards[0] = &metapb.ShardRow{Members: []uint32{1}, Leaving: []uint32{2}}
	f.Up = []uint32{2}
	require.Equal(t, each(-1), Assess(f, nil).Survives)
}

func TestThreeNodesWantThreeVoters(t *testing.T) {
	require.Equal(t, 1, Assess(storeOf(2, "-"), nil).VotersWanted)
	f := storeOf(3, "-")
	require.Equal(t, 3, Assess(f, nil).VotersWanted)
	f.Record.Voters = 2
	require.Equal(t, 2, Assess(f, nil).VotersWanted)
	f.Record.Voters, f.Layout.Volumes[2].State = 0, meta.VolumeRemoved
	require.Equal(t, 1, Assess(f, nil).VotersWanted)
}

func TestMembersThatALoweringGivesUpDoNotCount(t *testing.T) {
	f := storeOf(3, "abc")
	f.Layout.Pools[0].Replication = 1
	require.Equal(t, each(0), Assess(f, nil).Survives)

	f.Layout.Pools[0].Replication, f.Record.Kept, f.Up = 2, []uint32{1, 2}, []uint32{1, 3}
	require.Equal(t, each(0), Assess(f, nil).Survives)
}
