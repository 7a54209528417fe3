package nodes

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/internal/ops"
)

// The gateway that delivers notifications is killed while events are pending. The size of each
// object is the sequence number of its write, so the test can check the order of each key's events.
func TestNotificationsSurviveLossOfSender(t *testing.T) {
	t.Parallel()
	const bucket = "bucket"
	network := new(memnet.Network)
	cluster, client := inproc.NewCluster(t, network, 3), network.NewHost().Client()
	hook := startWebhook(t, network, cluster)
	require.NoError(t, cluster.Open())
	s, keys := siteAt(cluster.Nodes[0], client), []string{"a", "b", "c", "d", "e"}
	s.createNotifyingBucket(t, bucket)
	var written []int
	write := func() {
		for range 10 {
			written = append(written, len(written)+1)
			for _, key := range keys {
				put(t, s.s3, bucket, key, make([]byte, len(written)))
			}
		}
	}

	write()
	hook.await(t, keys[0], 1)
	hook.failing.Store(true)
	write()
	sender := await(t, s, ops.WorkerList, &ops.WorkerRequest{Bucket: bucket}, func(a *ops.WorkersAnswer) bool {
		return only(t, a.Workers).Error != ""
	}).Workers[0].Node
	s = siteAt(kill(t, cluster, nodeNamed(t, cluster, sender)), client)
	hook.failing.Store(false)
	write()

	for _, key := range keys {
		events := hook.await(t, key, len(written))
		require.Equal(t, written, pluck(events, func(e eventObject) int { return e.Size }), key)
		require.True(t, slices.IsSorted(pluck(events, func(e eventObject) string { return e.Sequencer })), "%v", events)
	}
}
