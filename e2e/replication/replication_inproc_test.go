//go:build !e2e

package replication

import (
	"maps"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

// The gateway that runs the replication worker is killed while changes are pending. Another gateway
// must send them.
func TestReplicationSurvivesLossOfSender(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const bucket = "bucket"
		network := new(memnet.Network)
		cluster, client := inproc.StartCluster(t, network, 3), network.NewHost().Client()
		source, remote := site.At(cluster.Nodes[0], client), site.At(inproc.StartNode(t, network, "remote"), client)
		objects := site.Numbered("existing", 10)
		site.CreateBucket(t, source.S3, bucket)
		source.PutAll(t, bucket, objects)
		site.Do(t, source, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: *remote.AsRemote(bucket)})
		source.AwaitInSync(t, bucket)
		remote.RequireContents(t, bucket, objects)

		remote.Node.Host.Cut()
		waiting := site.Contents{"large": site.BodyOf(5 << 20), "existing001": []byte("overwritten")}
		source.PutAll(t, bucket, waiting)
		source.Remove(t, bucket, "existing000")
		sender := source.AwaitReplication(t, bucket, func(r ops.Replication) bool { return r.State == ops.ReplicationFailing }).Node
		source = site.At(site.Kill(t, cluster, site.NodeNamed(t, cluster, sender)), client)
		remote.Node.Host.Reconnect()
		later := site.Numbered("later", 10)
		source.PutAll(t, bucket, later)

		require.NotEqual(t, sender, source.AwaitInSync(t, bucket).Node)
		maps.Copy(objects, waiting)
		maps.Copy(objects, later)
		delete(objects, "existing000")
		remote.RequireContents(t, bucket, objects)
	})
}

// A restore can bring back a delete marker below the current version. Such a marker deletes
// nothing, so it must not delete the remote object.
func TestRestoredNoncurrentDeleteMarkerIsNotReplicated(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		bucket, key := "bucket", "key"
		network := new(memnet.Network)
		client := network.NewHost().Client()
		source, remote := site.At(inproc.StartNode(t, network, "source"), client), site.At(inproc.StartNode(t, network, "remote"), client)
		for _, s := range []*site.Site{source, remote} {
			site.CreateBucket(t, s.S3, bucket)
			_, err := s.S3.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
				Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
			})
			require.NoError(t, err)
		}
		site.Do(t, source, ops.ReplicateAdd, &ops.ReplicateAddRequest{RemoteAddRequest: *remote.AsRemote(bucket)})
		source.PutAll(t, bucket, site.Contents{key: []byte("old")})
		marker, err := source.S3.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
		require.NoError(t, err)
		current := site.Contents{key: []byte("current")}
		source.PutAll(t, bucket, current)
		site.Do(t, source, ops.SnapshotAdd, &ops.SnapshotRequest{Bucket: bucket, Name: "before"})
		source.AwaitInSync(t, bucket)

		_, err = source.S3.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key, VersionId: marker.VersionId})
		require.NoError(t, err)
		source.AwaitRestore(t, site.Only(t, site.Do(t, source, ops.UndoRestore, &ops.RestoreRequest{Bucket: bucket, To: "before"}).Jobs).ID, "done")
		versions, err := source.S3.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: &bucket})
		require.NoError(t, err)
		require.Len(t, versions.DeleteMarkers, 1)
		source.AwaitInSync(t, bucket)
		remote.RequireContents(t, bucket, current)
	})
}
