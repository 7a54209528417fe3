package clusterops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/coordinator/meta"
	"minikv/internal/ops"
	"minikv/proto/coordpb"
	"minikv/proto/metapb"
)

// A replacement disk that fails during the rebuild leaves two missing disks with the same path. The
// next disk at that path can replace only one of them, so the remedy for the other must not use the
// path.
func TestRemedyDoesNotAddDiskAtPathInUse(t *testing.T) {
	l := &metapb.Layout{
		Volumes: []*metapb.VolumeRow{{Number: 6, Id: []byte{6}, State: meta.VolumeIn}, {Number: 8, Id: []byte{8}, State: meta.VolumeIn}},
		Shards:  []*metapb.ShardRow{{Members: []uint32{6}}},
	}
	for path, remedy := range map[string]string{"/d4": "", "/d5": "minikv disk add /d4 --replace 6"} {
		known := &coordpb.NodesReply{Nodes: []*coordpb.KnownNode{{Node: Alone, Info: &coordpb.NodeInfo{Disks: []*coordpb.NodeDisk{
			{Id: "six", Volume: []byte{6}, Path: "/d4", State: ops.DiskMissing},
			{Id: "eight", Volume: []byte{8}, Path: path, State: ops.DiskUp},
		}}}}}
		r := new(report)
		judgeDisks(&ops.StatusAnswer{Disks: describeDisks(known, l, nil, nil)}, r)
		require.Len(t, r.problems, 1, path)
		require.Equal(t, remedy, r.problems[0].Remedy, path)
		if remedy == "" {
			require.Contains(t, r.problems[0].Message, "minikv disk add PATH --replace 6")
			require.Contains(t, r.problems[0].Message, "minikv disk remove 6 --force")
		}
	}
}
