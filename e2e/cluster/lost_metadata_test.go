//go:build !e2e

package cluster

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/coordinator"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/node/datadir"
	"minikv/internal/vfs"
)

var dataDirs = []string{"/data", "/d1", "/d2"}

func removeFromData(t *testing.T, n *inproc.Node, names ...string) {
	for _, dir := range dataDirs {
		for _, name := range names {
			require.NoError(t, n.FS.RemoveAll(dir+"/"+name))
		}
	}
}

// releases maps the release that wrote a data directory to the files that it does not write.
var releases = map[string][]string{"this release": nil, "0.6.0": {"JOINING", "JOINED"}}

func stopAll(t *testing.T, c *inproc.Cluster) {
	for _, n := range slices.Backward(site.Running(c)) {
		require.NoError(t, n.Stop())
	}
}

// requireWaits starts the nodes, and requires that none of them serves.
func requireWaits(t *testing.T, c *inproc.Cluster) {
	t.Helper()
	for _, n := range c.Nodes {
		n.OpenMax = 7 * time.Second
		defer func() { n.OpenMax = 0 }()
	}
	require.Error(t, c.Open())
	require.Empty(t, site.Running(c))
}

// I32: one node that remembers a cluster is enough to keep an empty one from taking its place.
func TestFormerMemberPreventsANewCluster(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		listed bool
		args   []string
	}{
		"all roles":        {true, nil},
		"witness":          {true, []string{"--roles=coordinator"}},
		"volume":           {false, []string{"--roles=volume"}},
		"gateway":          {false, []string{"--roles=gateway"}},
		"volume of a code": {false, []string{"--roles=volume", "--code=2+1"}},
		"several disks":    {false, append([]string{"--roles=volume"}, site.TwoDisks...)},
	} {
		for release, absent := range releases {
			t.Run(name+" of "+release, func(t *testing.T) {
				site.Simulate(t, func(t *testing.T) {
					cluster := inproc.NewCluster(t, new(memnet.Network), 3, "--replication=2", "--cluster-volumes=2")
					former := cluster.Nodes[2]
					if !c.listed {
						former = cluster.Add()
					}
					former.Args = append(former.Args, c.args...)
					require.NoError(t, cluster.Open())
					stopAll(t, cluster)
					for _, n := range cluster.Nodes {
						if n != former {
							n.FS = vfs.NewMem()
						}
					}
					removeFromData(t, former, append(absent, "coordinator")...)

					for range 2 { // the first start must not erase the evidence
						requireWaits(t, cluster)
					}
					for _, n := range cluster.Nodes {
						require.Regexp(t, "data director(y|ies) of "+former.Name+" belonged to a cluster.*minikv restore", n.Log())
					}

					former.FS = vfs.NewMem()
					require.NoError(t, cluster.Open())
				})
			})
		}
	}
}

// I32: the remedy works on the directories that the waiting nodes leave.
func TestClusterThatWaitsForItsMetadataAcceptsARestore(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		cluster := inproc.StartCluster(t, network, 3)
		second, objects := cluster.Nodes[1], site.Contents{"small": []byte("inline")}
		s := site.At(second, network.NewHost().Client())
		site.CreateBucket(t, s.S3, "bucket")
		s.PutAll(t, "bucket", objects)
		leader, _ := site.LeaderOf(t, cluster)
		stopAll(t, cluster)
		var backup bytes.Buffer
		saved, err := coordinator.Salvage(leader.FS, "/data/coordinator", &backup)
		require.NoError(t, err)
		require.EqualValues(t, len(objects), saved.Objects)
		for _, n := range cluster.Nodes {
			removeFromData(t, n, "coordinator")
		}
		requireWaits(t, cluster)

		dir, err := datadir.OpenToRestore(second.FS, "/data")
		require.NoError(t, err)
		_, err = coordinator.Restore(second.FS, dir.Coordinator(), &backup)
		require.NoError(t, errors.Join(err, dir.Restored(err), dir.Close()))
		require.NoError(t, cluster.Open())
		site.At(cluster.Nodes[0], network.NewHost().Client()).RequireContents(t, "bucket", objects)
	})
}

func TestFormerMemberFoundsNoSingleServer(t *testing.T) {
	t.Parallel()
	for release, absent := range releases {
		t.Run(release, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				network := new(memnet.Network)
				cluster := inproc.StartCluster(t, network, 3)
				stopAll(t, cluster)
				for _, n := range cluster.Nodes {
					removeFromData(t, n, append(absent, "coordinator")...)
				}
				alone := inproc.NewNode(t, network, "alone")
				alone.FS = cluster.Nodes[0].FS
				require.ErrorContains(t, alone.Open(), "belonged to a cluster")

				requireWaits(t, cluster) // leaves a blank coordinator
				require.ErrorContains(t, alone.Open(), "belonged to a cluster")
			})
		})
	}
}

func TestInterruptedFirstStartFoundsTheCluster(t *testing.T) {
	t.Parallel()
	for release, absent := range releases {
		t.Run(release, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				cluster := inproc.NewCluster(t, new(memnet.Network), 3, "--cluster-volumes=6")
				cluster.Nodes[1].Args = append(cluster.Nodes[1].Args, site.TwoDisks...)
				cluster.Add("--roles=volume")
				if absent == nil { // under 0.6.0, such a node looks the same before and after it has joined
					cluster.Add("--roles=gateway")
				}
				requireWaits(t, cluster) // one volume is missing
				for _, n := range cluster.Nodes {
					removeFromData(t, n, absent...)
				}
				cluster.Add("--roles=volume")
				require.NoError(t, cluster.Open())
			})
		})
	}
}

func TestFormerMembersJoinALivingCluster(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testing.T, *inproc.Node){
		"without its coordinator": func(t *testing.T, n *inproc.Node) { removeFromData(t, n, "coordinator") },
		"on an empty disk":        func(_ *testing.T, n *inproc.Node) { n.FS = vfs.NewMem() },
	} {
		t.Run(name, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				network := new(memnet.Network)
				cluster := inproc.StartCluster(t, network, 3)
				first, objects := cluster.Nodes[0], site.Contents{"small": []byte("inline")}
				s := site.At(cluster.Nodes[1], network.NewHost().Client())
				site.CreateBucket(t, s.S3, "bucket")
				s.PutAll(t, "bucket", objects)
				require.NoError(t, first.Stop())
				lose(t, first)
				require.NoError(t, first.Open())
				site.At(first, network.NewHost().Client()).RequireContents(t, "bucket", objects)
			})
		})
	}
}
