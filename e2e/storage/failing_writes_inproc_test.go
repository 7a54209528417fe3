//go:build !e2e

package storage

import (
	"bytes"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/node"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// failVolumeWrites makes the writes to a node's volume fail while the result is set.
func failVolumeWrites(n *inproc.Node) *atomic.Bool {
	failing := new(atomic.Bool)
	hooks := vfs.Hooks{Before: func(op vfs.Op) vfs.Fault {
		if failing.Load() && op.Kind == vfs.OpWrite && strings.Contains(op.Path, "/volume-1/") {
			return vfs.Fault{Err: syscall.EINVAL}
		}
		return vfs.Fault{}
	}}
	n.Adjust = func(o *node.Options) { o.FS = vfs.NewInject(o.FS, hooks) }
	return failing
}

func TestVolumeWhoseWritesFailIsNotHealthy(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, s *site.Site, failing *atomic.Bool, want ops.Health) {
		site.CreateBucket(t, s.S3, "bucket")
		site.AwaitStatus(t, s.Node, "a healthy store", site.Healthy)
		failing.Store(true)
		status := site.Await(t, s, ops.Status, nil, func(a *ops.StatusAnswer) bool {
			put := &s3.PutObjectInput{Bucket: new("bucket"), Key: new("key"), Body: bytes.NewReader(make([]byte, 100_000))}
			_, _ = s.S3.PutObject(t.Context(), put, func(o *s3.Options) { o.RetryMaxAttempts = 1 }) // succeeds only in a cluster
			return slices.ContainsFunc(a.Problems, func(p ops.Problem) bool { return p.Code == ops.ProblemVolumeWritesFailing.Code })
		})
		require.Equal(t, want, status.Health)
		require.Contains(t, strings.Join(status.Reasons, "\n"), syscall.EINVAL.Error())
		failing.Store(false)
		site.PutAllSizes(t, s.S3, "after")
		site.AwaitStatus(t, s.Node, "a healthy store", site.Healthy)
	}
	t.Run("one process", func(t *testing.T) {
		site.Simulate(t, func(t *testing.T) {
			network := new(memnet.Network)
			n := inproc.NewNode(t, network, "n1")
			failing := failVolumeWrites(n)
			require.NoError(t, n.Open())
			check(t, site.At(n, network.NewHost().Client()), failing, ops.Unavailable)
		})
	})
	t.Run("cluster", func(t *testing.T) {
		site.Simulate(t, func(t *testing.T) {
			network := new(memnet.Network)
			cluster := inproc.NewCluster(t, network, 3)
			failing := failVolumeWrites(cluster.Nodes[2])
			require.NoError(t, cluster.Open())
			check(t, site.At(cluster.Nodes[0], network.NewHost().Client()), failing, ops.Degraded)
		})
	})
}
