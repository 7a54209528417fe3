package nodes

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/internal/ops"
)

// The gateway that sends is killed while changes wait, and another one sends them.
func TestReplicationSurvivesItsSender(t *testing.T) {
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
