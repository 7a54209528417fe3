//go:build !e2e

package cluster

import (
	"bytes"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/node"
)

const roundTrip = 100 * time.Millisecond

var roles = []string{"the leader", "a follower"}

// startWithDefaults starts three nodes with a bucket and the intervals of a real server.
func startWithDefaults(t *testing.T, network *memnet.Network) *inproc.Cluster {
	c := inproc.NewCluster(t, network, 3)
	for _, n := range c.Nodes {
		n.Adjust = func(o *node.Options) { o.Intervals = node.Intervals{} }
	}
	require.NoError(t, c.Open())
	site.CreateBucket(t, c.Nodes[0].S3(network.NewHost().Client()), "bucket")
	site.AwaitStatus(t, c.Nodes[0], "a healthy store", site.Healthy)
	return c
}

// separate gives the link to all connections between the nodes of the cluster.
func separate(t *testing.T, network *memnet.Network, c *inproc.Cluster, link memnet.Link) {
	all := c.IPs()
	t.Cleanup(network.Disturb(func(from, to netip.Addr) memnet.Link {
		if slices.Contains(all, from) && slices.Contains(all, to) {
			return link
		}
		return memnet.Link{}
	}))
}

// request makes one S3 request.
type request func(t *testing.T, c *s3.Client, key string) error

func putOf(size int) request {
	return func(t *testing.T, c *s3.Client, key string) error {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: new("bucket"), Key: &key, Body: bytes.NewReader(site.BodyOf(size))})
		return err
	}
}

func headExisting(t *testing.T, c *s3.Client, _ string) error {
	_, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: new("bucket"), Key: new("existing")})
	return err
}

func deleteKey(t *testing.T, c *s3.Client, key string) error {
	_, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new("bucket"), Key: &key})
	return err
}

// meanLatency returns the mean time of a request among those of several clients. One client first
// lets the nodes measure their links. The clients pause for different times, so that their requests
// do not fall into step.
func meanLatency(t *testing.T, c *s3.Client, clients int, do request) time.Duration {
	const requestsEach = 5
	for began := time.Now(); time.Since(began) < 3*time.Second; time.Sleep(roundTrip) {
		require.NoError(t, do(t, c, "first"))
	}
	took := make([]time.Duration, clients)
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() {
			for j := range requestsEach {
				time.Sleep(roundTrip * time.Duration((i*37+j*i*11)%101) / 101)
				began := time.Now()
				assert.NoError(t, do(t, c, fmt.Sprint(i, "-", j)))
				took[i] += time.Since(began)
			}
		})
	}
	wg.Wait()
	var sum time.Duration
	for _, d := range took {
		sum += d
	}
	return sum / time.Duration(clients*requestsEach)
}

// TestRoundTripsOfConcurrentRequests checks that no stage makes a request wait for the round trip
// of another.
func TestRoundTripsOfConcurrentRequests(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		c := startWithDefaults(t, network)
		leader, follower := site.LeaderOf(t, c)
		site.Put(t, leader.S3(network.NewHost().Client()), "bucket", "existing", nil)
		separate(t, network, c, memnet.Link{Latency: roundTrip / 2})
		for _, x := range []struct {
			name string
			do   request
			most [2]float64 // at the leader and at a follower
		}{
			{"PUT of 100 B", putOf(100), [2]float64{1.3, 2.4}},
			{"PUT of 8 KiB", putOf(8 << 10), [2]float64{2.4, 3.8}},
			{"HEAD", headExisting, [2]float64{1.2, 1.2}},
			{"DELETE", deleteKey, [2]float64{1.2, 2.2}},
		} {
			for role, n := range []*inproc.Node{leader, follower} {
				for _, clients := range []int{8, 64} {
					trips := float64(meanLatency(t, n.S3(network.NewHost().Client()), clients, x.do)) / float64(roundTrip)
					t.Logf("%s at %s, %d clients: %.2f round trips", x.name, roles[role], clients, trips)
					assert.LessOrEqual(t, trips, x.most[role])
				}
			}
		}
	})
}

// TestConcurrentWritesShareSlowSyncs checks that overlapping entries and appends do not queue up
// for a sync each. A write needs the leader's sync and then a follower's.
func TestConcurrentWritesShareSlowSyncs(t *testing.T) {
	t.Parallel()
	const syncTime = 100 * time.Millisecond
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		c := startWithDefaults(t, network)
		leader, follower := site.LeaderOf(t, c)
		for _, n := range c.Nodes {
			n.FS.SetSyncTime(syncTime)
			defer n.FS.SetSyncTime(0)
		}
		for _, trip := range []time.Duration{0, roundTrip} {
			separate(t, network, c, memnet.Link{Latency: trip / 2})
			for role, n := range []*inproc.Node{leader, follower} {
				for _, clients := range []int{8, 64} {
					mean := meanLatency(t, n.S3(network.NewHost().Client()), clients, putOf(100))
					t.Logf("a round trip of %v, %d clients at %s: %v", trip, clients, roles[role], mean)
					assert.Less(t, mean, 5*syncTime+time.Duration(role+1)*trip)
				}
			}
		}
	})
}
