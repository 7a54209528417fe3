//go:build !e2e

package cluster

import (
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

func TestSingleProcessSurvivesAPowerCut(t *testing.T) {
	for name, args := range map[string][]string{
		"one disk":   nil,
		"four disks": {"--data=/d1", "--data=/d2", "--data=/d3", "--data=/d4", "--disks.shared"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			site.Simulate(t, func(t *testing.T) {
				network := new(memnet.Network)
				n := inproc.StartNode(t, network, "alone", args...)
				c := n.S3(network.NewHost().Client())
				site.PutAllSizes(t, c, "bucket")
				n.Kill()
				require.NoError(t, n.Open())
				site.RequireAllSizes(t, c, "bucket")
				site.AwaitStatus(t, n, "a healthy store", site.Healthy)
			})
		})
	}
}

// A store with one disk must not register an address for its volume. An older release sends no
// heartbeats in that layout, and would consider a volume with an address to be down.
func TestOneDiskNeverRegistersItsVolume(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		n := inproc.StartNode(t, network, "alone")
		site.PutAllSizes(t, n.S3(network.NewHost().Client()), "bucket")
		require.NoError(t, n.Stop())
		require.NoError(t, n.Open())
		row := n.Gateway().Origins.Layout().Volumes[0]
		require.Empty(t, row.Node+row.Address)
		require.Equal(t, "local", site.Call(t, n, ops.Status, nil).Volumes[0].Node)
	})
}

func TestClusterSurvivesLossOfLeader(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		cluster, client := inproc.StartCluster(t, network, 3), network.NewHost().Client()
		leader, follower := site.LeaderOf(t, cluster)
		site.PutAllSizes(t, leader.S3(client), "before")
		leader.Kill()
		site.AwaitStatus(t, follower, "another leader", func(st *ops.StatusAnswer) bool { return st.Leader != "" && st.Leader != leader.Name })
		site.RequireAllSizes(t, follower.S3(client), "before")
		site.PutAllSizes(t, follower.S3(client), "after")
		require.NoError(t, leader.Open())
		site.RequireAllSizes(t, leader.S3(client), "after")
	})
}

func TestNodesOfOneRole(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		cluster := inproc.StartCluster(t, network, 1, "--replication=1")
		gateway, volume := cluster.Add("--roles=gateway"), cluster.Add("--roles=volume")
		require.NoError(t, cluster.Open())
		c := gateway.S3(network.NewHost().Client())
		site.PutAllSizes(t, c, "bucket")
		site.RequireAllSizes(t, c, "bucket")

		require.Nil(t, volume.S3Addr())
		require.NotEmpty(t, site.Call(t, gateway, ops.RaftList, nil).Members, "the leader answers")
		for _, op := range ops.All() {
			if op.Place == ops.Gateway {
				_, err := volume.Operations().Operate(t.Context(), op, nil, nil)
				require.True(t, errs.Is(err, errs.Unsupported), "%s: %v", op.Name, err)
				require.ErrorContains(t, err, "this node has no gateway")
			}
		}
	})
}

func TestClockOffset(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		cluster := inproc.StartCluster(t, network, 3)
		leader, follower := site.LeaderOf(t, cluster)
		follower.ClockOffset.Store(int64(time.Hour))
		site.AwaitStatus(t, leader, "the wrong clock", func(st *ops.StatusAnswer) bool {
			return slices.ContainsFunc(st.Nodes, func(n ops.StatusNode) bool { return n.Node == follower.Name && n.ClockAhead > 3000 })
		})
		_, err := follower.S3(network.NewHost().Client()).ListBuckets(t.Context(), nil, func(o *s3.Options) { o.Retryer = aws.NopRetryer{} })
		require.ErrorContains(t, err, "RequestTimeTooSkewed")
	})
}
