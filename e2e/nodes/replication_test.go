package nodes

import (
	"maps"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/internal/ops"
)

// The gateway that runs the replication worker is killed while changes are pending. Another gateway
// must send them.
func TestReplicationSurvivesLossOfSender(t *testing.T) {
	t.Parallel()
	const bucket = "bucket"
	network := new(memnet.Network)
	cluster, client := inproc.StartCluster(t, network, 3), network.NewHost().Client()
	source, remote := siteAt(cluster.Nodes[0], client), siteAt(inproc.StartNode(t, network, "remote"), client)
	objects := numbered("existing", 10)
	createBucket(t, source.s3, bucket)
	source.putAll(t, bucket, objects)
	do(t, source, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: *remote.asRemote(bucket)})
	source.awaitInSync(t, bucket)
	remote.requireContents(t, bucket, objects)

	remote.node.Host.Cut()
	waiting := contents{"large": bodyOf(5 << 20), "existing001": []byte("overwritten")}
	source.putAll(t, bucket, waiting)
	source.remove(t, bucket, "existing000")
	sender := source.awaitReplication(t, bucket, func(r ops.Replication) bool { return r.State == ops.ReplicationFailing }).Node
	source = siteAt(kill(t, cluster, nodeNamed(t, cluster, sender)), client)
	remote.node.Host.Reconnect()
	later := numbered("later", 10)
	source.putAll(t, bucket, later)

	require.NotEqual(t, sender, source.awaitInSync(t, bucket).Node)
	maps.Copy(objects, waiting)
	maps.Copy(objects, later)
	delete(objects, "existing000")
	remote.requireContents(t, bucket, objects)
}

// A restore can bring back a delete marker below the current version. Such a marker deletes
// nothing, so it must not delete the remote object.
func TestRestoredNoncurrentDeleteMarkerIsNotReplicated(t *testing.T) {
	t.Parallel()
	bucket, key := "bucket", "key"
	network := new(memnet.Network)
	client := network.NewHost().Client()
	source, remote := siteAt(inproc.StartNode(t, network, "source"), client), siteAt(inproc.StartNode(t, network, "remote"), client)
	for _, s := range []*site{source, remote} {
		createBucket(t, s.s3, bucket)
		_, err := s.s3.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
			Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
		})
		require.NoError(t, err)
	}
	do(t, source, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: *remote.asRemote(bucket)})
	source.putAll(t, bucket, contents{key: []byte("old")})
	marker, err := source.s3.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
	require.NoError(t, err)
	current := contents{key: []byte("current")}
	source.putAll(t, bucket, current)
	do(t, source, ops.SnapshotAdd, &ops.SnapshotRequest{Bucket: bucket, Name: "before"})
	source.awaitInSync(t, bucket)

	_, err = source.s3.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key, VersionId: marker.VersionId})
	require.NoError(t, err)
	source.awaitRestore(t, only(t, do(t, source, ops.UndoRestore, &ops.RestoreRequest{Bucket: bucket, To: "before"}).Jobs).ID, "done")
	versions, err := source.s3.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: &bucket})
	require.NoError(t, err)
	require.Len(t, versions.DeleteMarkers, 1)
	source.awaitInSync(t, bucket)
	remote.requireContents(t, bucket, current)
}
