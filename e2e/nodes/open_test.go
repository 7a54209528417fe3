package nodes

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/internal/errs"
	"minikv/internal/ops"
)

// waitMax is the timeout of all waits. It only serves to end a test that hangs.
const waitMax = 2 * time.Minute

// call runs an admin operation as root directly on a node, without HTTP, and requires that it
// succeeds.
func call[Q, A any](t *testing.T, n *inproc.Node, op ops.Op[Q, A], q *Q) *A {
	t.Helper()
	return mustCall[any](t, n.Operations(), op, q, nil)
}

// awaitStatus waits until a node's status satisfies ok.
func awaitStatus(t *testing.T, n *inproc.Node, what string, ok func(*ops.StatusAnswer) bool) *ops.StatusAnswer {
	t.Helper()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(waitMax); ; <-tick.C {
		st := call(t, n, ops.Status, nil)
		if ok(st) {
			return st
		}
		require.False(t, time.Now().After(deadline), "%s does not show %s: %+v", n.Name, what, st)
	}
}

func healthy(st *ops.StatusAnswer) bool { return st.Health == ops.Healthy }

// leaderOf waits until the cluster is healthy, and returns its leader and another node.
func leaderOf(t *testing.T, c *inproc.Cluster) (leader, follower *inproc.Node) {
	t.Helper()
	name := awaitStatus(t, c.Nodes[0], "a healthy store", healthy).Leader
	i := slices.IndexFunc(c.Nodes, func(n *inproc.Node) bool { return n.Name == name })
	return c.Nodes[i], c.Nodes[(i+1)%len(c.Nodes)]
}

func createBucket(t *testing.T, c *s3.Client, bucket string) {
	t.Helper()
	_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(t, err)
}

func put(t *testing.T, c *s3.Client, bucket, key string, body []byte) {
	t.Helper()
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(body)})
	require.NoError(t, err)
}

func get(t *testing.T, c *s3.Client, bucket, key string) []byte {
	t.Helper()
	o, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key})
	require.NoError(t, err)
	defer o.Body.Close()
	body, err := io.ReadAll(o.Body)
	require.NoError(t, err)
	return body
}

// sizes lists the sizes of an inline, a small and a large object.
var sizes = []int{100, 100 << 10, 5 << 20}

func bodyOf(size int) []byte { return bytes.Repeat([]byte{byte(size), 1, 2, 3}, size/4) }

func putAllSizes(t *testing.T, c *s3.Client, bucket string) {
	t.Helper()
	createBucket(t, c, bucket)
	for _, size := range sizes {
		put(t, c, bucket, fmt.Sprint(size), bodyOf(size))
	}
}

func requireAllSizes(t *testing.T, c *s3.Client, bucket string) {
	t.Helper()
	for _, size := range sizes {
		require.True(t, bytes.Equal(bodyOf(size), get(t, c, bucket, fmt.Sprint(size))), "the object of %d bytes", size)
	}
}

func TestSingleProcessSurvivesAPowerCut(t *testing.T) {
	for name, args := range map[string][]string{
		"one disk":   nil,
		"four disks": {"--data=/d1", "--data=/d2", "--data=/d3", "--data=/d4", "--disks.shared"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			network := new(memnet.Network)
			n := inproc.StartNode(t, network, "alone", args...)
			c := n.S3(network.NewHost().Client())
			putAllSizes(t, c, "bucket")
			n.Kill()
			require.NoError(t, n.Open())
			requireAllSizes(t, c, "bucket")
			awaitStatus(t, n, "a healthy store", healthy)
		})
	}
}

// A store with one disk must not register an address for its volume. An older release sends no
// heartbeats in that layout, and would consider a volume with an address to be down.
func TestOneDiskNeverRegistersItsVolume(t *testing.T) {
	t.Parallel()
	network := new(memnet.Network)
	n := inproc.StartNode(t, network, "alone")
	putAllSizes(t, n.S3(network.NewHost().Client()), "bucket")
	require.NoError(t, n.Stop())
	require.NoError(t, n.Open())
	row := n.Gateway().Origins.Layout().Volumes[0]
	require.Empty(t, row.Node+row.Address)
	require.Equal(t, "local", call(t, n, ops.Status, nil).Volumes[0].Node)
}

func TestClusterSurvivesLossOfLeader(t *testing.T) {
	t.Parallel()
	network := new(memnet.Network)
	cluster, client := inproc.StartCluster(t, network, 3), network.NewHost().Client()
	leader, follower := leaderOf(t, cluster)
	putAllSizes(t, leader.S3(client), "before")
	leader.Kill()
	awaitStatus(t, follower, "another leader", func(st *ops.StatusAnswer) bool { return st.Leader != "" && st.Leader != leader.Name })
	requireAllSizes(t, follower.S3(client), "before")
	putAllSizes(t, follower.S3(client), "after")
	require.NoError(t, leader.Open())
	requireAllSizes(t, leader.S3(client), "after")
}

func TestNodesOfOneRole(t *testing.T) {
	t.Parallel()
	network := new(memnet.Network)
	cluster := inproc.StartCluster(t, network, 1, "--replication=1")
	gateway, volume := cluster.Add("--roles=gateway"), cluster.Add("--roles=volume")
	require.NoError(t, cluster.Open())
	c := gateway.S3(network.NewHost().Client())
	putAllSizes(t, c, "bucket")
	requireAllSizes(t, c, "bucket")

	require.Nil(t, volume.S3Addr())
	require.NotEmpty(t, call(t, gateway, ops.RaftList, nil).Members, "the leader answers")
	for _, op := range ops.All() {
		if op.Place == ops.Gateway {
			_, err := volume.Operations().Operate(t.Context(), op, nil, nil)
			require.True(t, errs.Is(err, errs.Unsupported), "%s: %v", op.Name, err)
			require.ErrorContains(t, err, "this node has no gateway")
		}
	}
}

func TestClockOffset(t *testing.T) {
	t.Parallel()
	network := new(memnet.Network)
	cluster := inproc.StartCluster(t, network, 3)
	leader, follower := leaderOf(t, cluster)
	follower.ClockOffset.Store(int64(time.Hour))
	awaitStatus(t, leader, "the wrong clock", func(st *ops.StatusAnswer) bool {
		return slices.ContainsFunc(st.Nodes, func(n ops.StatusNode) bool { return n.Node == follower.Name && n.ClockAhead > 3000 })
	})
	_, err := follower.S3(network.NewHost().Client()).ListBuckets(t.Context(), nil, func(o *s3.Options) { o.Retryer = aws.NopRetryer{} })
	require.ErrorContains(t, err, "RequestTimeTooSkewed")
}
