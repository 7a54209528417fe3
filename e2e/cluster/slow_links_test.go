//go:build !e2e

package cluster

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/node"
	"minikv/internal/ops"
)

// startOverSlowLinks starts three nodes with a bucket, and then delays the links between them so
// that a round trip takes 0.6 to 1.2 s. It returns the term of their leader.
func startOverSlowLinks(t *testing.T, network *memnet.Network, flags ...string) (c *inproc.Cluster, term uint64, undo func()) {
	c = inproc.NewCluster(t, network, 3, flags...)
	for _, n := range c.Nodes {
		n.Adjust = func(o *node.Options) { o.Intervals = node.Intervals{} }
	}
	require.NoError(t, c.Open())
	site.CreateBucket(t, c.Nodes[0].S3(network.NewHost().Client()), "bucket")
	term = site.AwaitStatus(t, c.Nodes[0], "a healthy store", site.Healthy).Term
	hosts := site.Pluck(c.Nodes, func(n *inproc.Node) netip.Addr { return n.Host.IP })
	undo = network.Disturb(func(from, to netip.Addr) memnet.Link {
		if from != to && slices.Contains(hosts, from) && slices.Contains(hosts, to) {
			return memnet.Link{Delay: 600 * time.Millisecond}
		}
		return memnet.Link{}
	})
	t.Cleanup(undo)
	return c, term, undo
}

func TestSlowLinksDeposeALeaderByDefault(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		c, term, undo := startOverSlowLinks(t, network)
		// Even the quickest round trip must outlast the lease of an idle leader.
		undoLatency := network.Disturb(func(_, _ netip.Addr) memnet.Link { return memnet.Link{Latency: 200 * time.Millisecond} })
		time.Sleep(10 * time.Second)
		undoLatency()
		undo()
		require.Greater(t, site.AwaitStatus(t, c.Nodes[0], "a healthy store", site.Healthy).Term, term)
	})
}

func TestLongElectionTimeoutServesOverSlowLinks(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		network := new(memnet.Network)
		c, term, _ := startOverSlowLinks(t, network, "--election-timeout=12s")
		leader, follower := site.LeaderOf(t, c)
		client := follower.S3(network.NewHost().Client())
		site.PutAllSizes(t, client, "bucket")
		// A write is acknowledged with two replicas, so the third may still need a repair.
		status := site.AwaitStatus(t, follower, "a healthy store", site.Healthy)
		require.Equal(t, term, status.Term)

		leader.Kill()
		killed := time.Now()
		site.Put(t, client, "bucket", "during the election", []byte("waits"))
		require.Greater(t, time.Since(killed), 10*time.Second, "the followers did not wait for the timeout")
		require.Less(t, time.Since(killed), 5*12*time.Second)
		site.RequireAllSizes(t, client, "bucket")
	})
}

func TestStatusAnswersInTimeWithTheLongestElectionTimeout(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"leader", "follower"} {
		t.Run(role, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				network := new(memnet.Network)
				c := inproc.StartCluster(t, network, 3, "--election-timeout=1m")
				site.AwaitStatus(t, c.Nodes[0], "a healthy store", site.Healthy)
				silent, asked := site.LeaderOf(t, c)
				if role == "follower" {
					silent, asked = asked, silent
				}
				host := silent.Host.IP
				defer network.Disturb(func(from, to netip.Addr) memnet.Link { return memnet.Link{Blocked: from == host || to == host} })()

				began := time.Now()
				status := site.Do(t, site.At(asked, network.NewHost().Client()), ops.Status, nil)
				require.Less(t, time.Since(began), ops.Status.Timeout)
				down := site.Filter(status.Coordinators, func(c ops.StatusCoordinator) bool { return !c.Up })
				require.Equal(t, silent.Name, site.Only(t, down).Node)
			})
		})
	}
}

func TestStatusNamesUnequalElectionTimeouts(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		c := inproc.NewCluster(t, new(memnet.Network), 3)
		c.Nodes[2].Args = append(c.Nodes[2].Args, "--election-timeout=2s")
		require.NoError(t, c.Open())
		status := site.AwaitStatus(t, c.Nodes[0], "a difference", func(a *ops.StatusAnswer) bool { return len(a.Differences) > 0 })
		require.Equal(t, "election-timeout", site.Only(t, status.Differences).Setting)
	})
}
