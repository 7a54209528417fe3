//go:build !e2e

package replication

import (
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

// A cluster loses its leader after a write that has not reached its standby. The standby takes
// over, and later hands the bucket back to the cluster's two remaining nodes.
func TestStandbyFailsOverAndBack(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const bucket = "bucket"
		network := new(memnet.Network)
		cluster, client := inproc.StartCluster(t, network, 3), network.NewHost().Client()
		leader, follower := site.LeaderOf(t, cluster)
		home, away := site.At(follower, client), site.At(inproc.StartNode(t, network, "away"), client)
		objects := site.Numbered("key", 5)
		site.CreateBucket(t, home.S3, bucket)
		site.Do(t, away, ops.ReplicateStandby, home.AsRemote(bucket))
		site.Do(t, home, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: *away.AsRemote(bucket), EnableVersioning: true})
		home.PutAll(t, bucket, objects)
		home.AwaitInSync(t, bucket)
		away.RequireReadOnly(t, bucket)

		away.Node.Host.Cut()
		site.Put(t, home.S3, bucket, "unsent", []byte("only at home"))
		site.Kill(t, cluster, leader)
		site.Call(t, away.Node, ops.ReplicatePromote, &ops.PromoteRequest{Bucket: bucket})
		away.Node.Host.Reconnect()
		objects["key000"] = []byte("overwritten after the failover")
		site.Put(t, away.S3, bucket, "key000", objects["key000"])
		away.RequireContents(t, bucket, objects)

		home.AwaitRole(t, bucket, ops.RoleDiverged)
		home.RequireReadOnly(t, bucket)
		rejoined := site.Do(t, home, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: bucket})
		require.Equal(t, "unsent", site.Only(t, rejoined.Writes).Key)
		require.Equal(t, []byte("only at home"), site.Get(t, home.S3, rejoined.SavedIn, "unsent"))
		away.AwaitInSync(t, bucket)

		site.Do(t, away, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: bucket})
		away.RequireReadOnly(t, bucket)
		objects["back"] = []byte("written after the failback")
		site.Put(t, home.S3, bucket, "back", objects["back"])
		home.AwaitInSync(t, bucket)
		home.RequireContents(t, bucket, objects)
		require.Equal(t, home.Versions(t, bucket), away.Versions(t, bucket))
	})
}
