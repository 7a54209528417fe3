package coordinator

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// TestIsRegisteredIgnoresSmallCapacityChanges checks that a volume's row is updated for real
// changes, but not for the small changes in size of a file system in a shared storage pool.
func TestIsRegisteredIgnoresSmallCapacityChanges(t *testing.T) {
	node := &coordpb.JoinRequest{Node: "n", Zone: "z"}
	row := func(change func(*metapb.VolumeRow)) *metapb.Layout {
		r := &metapb.VolumeRow{Node: "n", Zone: "z", Address: "a:1", Capacity: 64 << 30}
		change(r)
		return &metapb.Layout{Volumes: []*metapb.VolumeRow{r}}
	}
	says := func(total uint64) *coordpb.NodeVolume { return &coordpb.NodeVolume{Address: "a:1", DiskTotal: total} }
	same := row(func(*metapb.VolumeRow) {})
	require.False(t, isRegistered(nil, node, says(64<<30)))
	for total, want := range map[uint64]bool{64 << 30: true, 64<<30 - 12345: true, 65 << 30: true, 63 << 30: true, 67 << 30: false, 62 << 30: false, 0: false} {
		require.Equal(t, want, isRegistered(same, node, says(total)), "%d", total)
	}
	for _, other := range []func(*metapb.VolumeRow){
		func(r *metapb.VolumeRow) { r.Node = "m" }, func(r *metapb.VolumeRow) { r.Zone = "" }, func(r *metapb.VolumeRow) { r.Address = "a:2" },
		func(r *metapb.VolumeRow) { r.Silent = true }, func(r *metapb.VolumeRow) { r.State = meta.VolumeRemoved },
	} {
		require.False(t, isRegistered(row(other), node, says(64<<30)))
	}
}

// TestPredecessors checks that predecessors returns the volumes that are registered under a node's
// name, but that the node does not have.
func TestPredecessors(t *testing.T) {
	l := &metapb.Layout{Volumes: []*metapb.VolumeRow{
		{Number: 1, Id: []byte("a"), Node: "n1"}, {Number: 2, Id: []byte("b"), Node: "n2"}, {Number: 3, Id: []byte("c"), Node: "n1"},
	}}
	r := &coordpb.JoinRequest{Node: "n1"}
	if got := predecessors(l, r); got != nil {
		t.Fatal(got)
	}
	r.Volumes = []*coordpb.NodeVolume{{Incarnation: []byte("c")}}
	if got := predecessors(l, r); !slices.Equal(got, []uint32{1}) {
		t.Fatal(got)
	}
}
