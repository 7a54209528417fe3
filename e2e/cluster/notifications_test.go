//go:build !e2e

package cluster

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
)

// The gateway that delivers notifications is killed while events are pending. The size of each
// object is the sequence number of its write, so the test can check the order of each key's events.
func TestNotificationsSurviveLossOfSender(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const bucket = "bucket"
		network := new(memnet.Network)
		cluster, client := inproc.NewCluster(t, network, 3), network.NewHost().Client()
		hook := startWebhook(t, network, cluster)
		require.NoError(t, cluster.Open())
		s, keys := site.At(cluster.Nodes[0], client), []string{"a", "b", "c", "d", "e"}
		createNotifyingBucket(t, s, bucket)
		var written []int
		write := func() {
			for range 10 {
				written = append(written, len(written)+1)
				for _, key := range keys {
					site.Put(t, s.S3, bucket, key, make([]byte, len(written)))
				}
			}
		}

		write()
		hook.await(t, keys[0], 1)
		hook.failing.Store(true)
		write()
		sender := site.Await(t, s, ops.WorkerList, &ops.WorkerRequest{Bucket: bucket}, func(a *ops.WorkersAnswer) bool {
			return site.Only(t, a.Workers).Error != ""
		}).Workers[0].Node
		s = site.At(site.Kill(t, cluster, site.NodeNamed(t, cluster, sender)), client)
		hook.failing.Store(false)
		write()

		for _, key := range keys {
			events := hook.await(t, key, len(written))
			require.Equal(t, written, site.Pluck(events, func(e eventObject) int { return e.Size }), key)
			require.True(t, slices.IsSorted(site.Pluck(events, func(e eventObject) string { return e.Sequencer })), "%v", events)
		}
	})
}
