//go:build !e2e

package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
)

func TestWritesWaitForSlowSyncs(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const syncTime = 100 * time.Millisecond
		network := new(memnet.Network)
		c := inproc.StartCluster(t, network, 3)
		_, follower := site.LeaderOf(t, c)
		client := follower.S3(network.NewHost().Client())
		site.CreateBucket(t, client, "bucket")
		for _, n := range c.Nodes {
			n.FS.SetSyncTime(syncTime)
		}
		began := time.Now()
		site.Put(t, client, "bucket", "small", []byte("data"))
		require.GreaterOrEqual(t, time.Since(began), syncTime)
		site.PutAllSizes(t, client, "bucket")

		follower.Kill()
		require.NoError(t, follower.Open())
		site.RequireAllSizes(t, client, "bucket")
	})
}
