package nodes

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/internal/ops"
)

// versions returns the key, the ID and the ETag of each version in a bucket.
func (s *site) versions(t *testing.T, bucket string) [][3]string {
	t.Helper()
	a, err := s.s3.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: &bucket})
	require.NoError(t, err)
	return pluck(a.Versions, func(v types.ObjectVersion) [3]string { return [3]string{*v.Key, *v.VersionId, *v.ETag} })
}

// A cluster loses its leader after a write that has not reached its standby. The standby takes
// over, and later hands the bucket back to the cluster's two remaining nodes.
func TestStandbyFailsOverAndBack(t *testing.T) {
	t.Parallel()
	const bucket = "bucket"
	network := new(memnet.Network)
	cluster, client := inproc.StartCluster(t, network, 3), network.NewHost().Client()
	leader, follower := leaderOf(t, cluster)
	home, away := siteAt(follower, client), siteAt(inproc.StartNode(t, network, "away"), client)
	objects := numbered("key", 5)
	createBucket(t, home.s3, bucket)
	do(t, away, ops.ReplicateStandby, home.asRemote(bucket))
	do(t, home, ops.ReplicatePrimary, &ops.PrimaryRequest{RemoteAddRequest: *away.asRemote(bucket), EnableVersioning: true})
	home.putAll(t, bucket, objects)
	home.awaitInSync(t, bucket)
	away.requireReadOnly(t, bucket)

	away.node.Host.Cut()
	put(t, home.s3, bucket, "unsent", []byte("only at home"))
	kill(t, cluster, leader)
	call(t, away.node, ops.ReplicatePromote, &ops.PromoteRequest{Bucket: bucket})
	away.node.Host.Reconnect()
	objects["key000"] = []byte("overwritten after the failover")
	put(t, away.s3, bucket, "key000", objects["key000"])
	away.requireContents(t, bucket, objects)

	home.awaitRole(t, bucket, ops.RoleDiverged)
	home.requireReadOnly(t, bucket)
	rejoined := do(t, home, ops.ReplicateRejoin, &ops.RejoinRequest{Bucket: bucket})
	require.Equal(t, "unsent", only(t, rejoined.Writes).Key)
	require.Equal(t, []byte("only at home"), get(t, home.s3, rejoined.SavedIn, "unsent"))
	away.awaitInSync(t, bucket)

	do(t, away, ops.ReplicateSwitch, &ops.SwitchRequest{Bucket: bucket})
	away.requireReadOnly(t, bucket)
	objects["back"] = []byte("written after the failback")
	put(t, home.s3, bucket, "back", objects["back"])
	home.awaitInSync(t, bucket)
	home.requireContents(t, bucket, objects)
	require.Equal(t, home.versions(t, bucket), away.versions(t, bucket))
}
