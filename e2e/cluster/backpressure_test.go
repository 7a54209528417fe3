//go:build !e2e

package cluster

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/node"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// homes is a cluster whose nodes can get links of their own. Its client uses the leader, and does
// not cross those links.
type homes struct {
	*site.Site
	*inproc.Cluster
	network *memnet.Network
}

const homesBucket = "bucket"

func startHomes(t *testing.T, size int, flags ...string) *homes {
	h := &homes{network: new(memnet.Network)}
	h.Cluster = inproc.NewCluster(t, h.network, 3, append(flags, fmt.Sprint("--cluster-volumes=", size))...)
	for range size - 3 {
		h.Add("--roles=gateway,volume")
	}
	for _, n := range h.Nodes {
		n.Adjust = func(o *node.Options) { o.Intervals = node.Intervals{} }
	}
	require.NoError(t, h.Open())
	h.Site = site.At(h.Nodes[0], h.network.NewHost().Client())
	if leader, _ := site.LeaderOf(t, h.Cluster); leader != h.Nodes[0] {
		site.Do(t, h.Site, ops.RaftTransfer, &ops.RaftTransferRequest{Member: h.Nodes[0].Name})
	}
	site.CreateBucket(t, h.S3, homesBucket)
	h.awaitAllReplicas(t)
	return h
}

func (h *homes) awaitAllReplicas(t *testing.T) *ops.StatusAnswer {
	t.Helper()
	return site.AwaitStatus(t, h.Nodes[0], "all replicas", func(a *ops.StatusAnswer) bool {
		return site.Healthy(a) && a.Counts.UnderReplicated == 0
	})
}

// separate puts the given nodes a round trip away from all others.
func (h *homes) separate(roundTrip time.Duration, nodes ...*inproc.Node) {
	all, far := h.IPs(), site.Pluck(nodes, func(n *inproc.Node) netip.Addr { return n.Host.IP })
	h.network.Disturb(func(from, to netip.Addr) memnet.Link {
		betweenNodes := slices.Contains(all, from) && slices.Contains(all, to)
		if betweenNodes && (slices.Contains(far, from) || slices.Contains(far, to)) {
			return memnet.Link{Latency: roundTrip / 2}
		}
		return memnet.Link{}
	})
}

// limit gives each node a line of its own, with a downlink of 100 Mbit/s.
func (h *homes) limit(up memnet.Rate) {
	for _, ip := range h.IPs() {
		h.network.Limit(memnet.Line{Up: up, Down: 100 * memnet.Mbit, Buffer: 50 * time.Millisecond, Peers: h.IPs()}, ip)
	}
}

// timePut writes an object without retries.
func (h *homes) timePut(ctx context.Context, key string, body []byte) (time.Duration, error) {
	began := time.Now()
	_, err := h.S3.PutObject(ctx, &s3.PutObjectInput{Bucket: new(homesBucket), Key: &key, Body: bytes.NewReader(body)},
		func(o *s3.Options) { o.RetryMaxAttempts = 1 })
	return time.Since(began), err
}

// sentTo returns the bytes that the other nodes have sent to a node.
func (h *homes) sentTo(n *inproc.Node) (bytes int64) {
	for _, ip := range h.IPs() {
		if ip != n.Host.IP {
			bytes += h.network.Sent(ip, n.Host.IP)
		}
	}
	return bytes
}

// The AWS CLI sends ten parts at once, and waits 60 s for each response. Two copies of them all
// take longer than that, so the copies that the quorums need must go first.
func TestParallelPartsOverASlowUplinkAreAnsweredInTime(t *testing.T) {
	t.Parallel()
	for name, flags := range map[string][]string{"default": nil, "little memory": {"--body.budget=32MiB"}} {
		t.Run(name, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				h := startHomes(t, 3, flags...)
				term := h.awaitAllReplicas(t).Term
				h.separate(40*time.Millisecond, h.Nodes...)
				h.limit(20 * memnet.Mbit)
				part := site.BodyOf(8 << 20)
				var parts errgroup.Group
				for i := range 10 {
					parts.Go(func() error {
						ctx, cancel := context.WithTimeout(t.Context(), 55*time.Second)
						defer cancel()
						_, err := h.timePut(ctx, fmt.Sprint("part", i), part)
						return err
					})
				}
				for i := range 10 {
					time.Sleep(2 * time.Second)
					took, err := h.timePut(t.Context(), fmt.Sprint("small", i), site.BodyOf(8<<10))
					require.NoError(t, err)
					require.Less(t, took, time.Second, "a small write has waited behind the parts")
				}
				require.NoError(t, parts.Wait())
				require.Equal(t, term, h.awaitAllReplicas(t).Term)
			})
		})
	}
}

func TestOneUploadOverEqualLinksLeavesNothingToRepair(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const size = 48 << 20
		h := startHomes(t, 3)
		h.separate(100*time.Millisecond, h.Nodes...)
		h.limit(100 * memnet.Mbit)
		took, err := h.timePut(t.Context(), "large", site.BodyOf(size))
		require.NoError(t, err)
		require.Less(t, took, (40 * memnet.Mbit).Time(size))
		h.awaitAllReplicas(t)
		for _, n := range h.Nodes[1:] {
			require.InDelta(t, size, h.network.Sent(h.Nodes[0].Host.IP, n.Host.IP), size/20)
			require.InDelta(t, size, h.sentTo(n), size/20)
		}
	})
}

func TestFarReplicaNeitherDelaysWritesNorNeedsRepair(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const size, writes = 256 << 10, 40
		h := startHomes(t, 3)
		far := h.Nodes[2]
		h.separate(2*time.Millisecond, h.Nodes...)
		h.separate(150*time.Millisecond, far)
		for i := range writes {
			took, err := h.timePut(t.Context(), fmt.Sprint(i), site.BodyOf(size))
			require.NoError(t, err)
			if i >= 3 { // the first writes show that the replica is far
				require.Less(t, took, 20*time.Millisecond)
			}
			time.Sleep(100 * time.Millisecond)
		}
		status := site.Do(t, h.Site, ops.Status, nil)
		require.Equal(t, ops.Healthy, status.Health, status.Reasons)
		require.Positive(t, status.Damage.OnTheirWay)

		began := time.Now()
		h.awaitAllReplicas(t)
		require.Less(t, time.Since(began), 5*time.Second)
		require.InDelta(t, size*writes, h.sentTo(far), size*writes/10)
		require.InDelta(t, size*writes, h.network.Sent(h.Nodes[0].Host.IP, far.Host.IP), size*writes/10)
	})
}

// cutGateway blocks the link from the second node to the third, and returns a client of the second.
func (h *homes) cutGateway() (client *site.Site, undo func()) {
	gateway, volume := h.Nodes[1].Host.IP, h.Nodes[2].Host.IP
	undo = h.network.Disturb(func(from, to netip.Addr) memnet.Link { return memnet.Link{Blocked: from == gateway && to == volume} })
	return site.At(h.Nodes[1], h.network.NewHost().Client()), undo
}

// The status overlooks a late replica, and repair waits for it, only while all copies are up.
func TestLateReplicaOfALostGatewayIsRepairedAtOnce(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *inproc.Node){
		"killed":  func(_ *testing.T, n *inproc.Node) { n.Kill() },
		"stopped": func(t *testing.T, n *inproc.Node) { require.NoError(t, n.Stop()) },
	} {
		t.Run(name, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				h := startHomes(t, 3)
				client, undo := h.cutGateway()
				defer undo()
				body := site.BodyOf(100_000)
				site.Put(t, client.S3, homesBucket, "key", body)
				written := time.Now()
				require.EqualValues(t, 1, site.Do(t, h.Site, ops.Status, nil).Damage.OnTheirWay)
				end(t, h.Nodes[1])

				site.AwaitStatus(t, h.Nodes[0], "the replica", func(a *ops.StatusAnswer) bool {
					require.True(t, a.Damage == nil || a.Damage.OnTheirWay == 0, "only one copy is up")
					return a.Counts.UnderReplicated == 0
				})
				require.Less(t, time.Since(written), object.LateReplicaWait/2)
				require.NotEmpty(t, site.FilesWith(t, h.Nodes[2].FS, "/data", body[:1000]))
			})
		})
	}
}

// After a volume's restart, one slow read from it must not make the gateway refuse the others.
func TestReadsReachARestartedVolumeOverASlowLink(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		h := startHomes(t, 3, "--replication=1", "--inline.max=0")
		objects := site.Contents{}
		for i := range 60 { // so many that every volume has several
			objects[fmt.Sprint(i)] = site.BodyOf(70_000)
		}
		h.PutAll(t, homesBucket, objects)
		// The gateway is a follower's, because the leader's own calls would reach the volume first.
		gateway, restarted := site.At(h.Nodes[1], h.network.NewHost().Client()), h.Nodes[2]
		readAll := func() error {
			var reads errgroup.Group
			for key := range objects {
				reads.Go(func() error {
					out, err := gateway.S3.GetObject(t.Context(), &s3.GetObjectInput{Bucket: new(homesBucket), Key: &key},
						func(o *s3.Options) { o.RetryMaxAttempts = 1 })
					if err != nil {
						return err
					}
					return out.Body.Close()
				})
			}
			return reads.Wait()
		}
		require.NoError(t, restarted.Stop())
		for range 3 {
			require.Error(t, readAll())
		}
		h.network.Limit(memnet.Line{Up: 8 * memnet.Mbit, Buffer: 50 * time.Millisecond}, restarted.Host.IP)
		require.NoError(t, restarted.Open())
		time.Sleep(2 * time.Second)
		require.NoError(t, readAll())
	})
}

func TestLateReplicaDoesNotBringBackErasedData(t *testing.T) {
	t.Parallel()
	// With a short delay, the deletion queue does not wait for the gateway.
	for _, delay := range []string{"15m", "1s"} {
		t.Run(delay, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				h := startHomes(t, 3, "--queue.delay="+delay)
				secret := []byte("a text that must leave the disks")
				site.Put(t, site.At(h.Nodes[1], h.network.NewHost().Client()).S3, homesBucket, "other", site.BodyOf(100_000))
				client, undo := h.cutGateway()
				site.Put(t, client.S3, homesBucket, "secret", bytes.Repeat(secret, 4000))
				h.Remove(t, homesBucket, "secret")
				site.Do(t, h.Site, ops.UndoPurge, &ops.UndoPurgeRequest{Bucket: homesBucket, Prefix: "secret"})
				time.Sleep(3 * time.Second)
				defer time.AfterFunc(5*time.Second, undo).Stop()
				erased := site.Do(t, h.Site, ops.UndoErase, &ops.UndoEraseRequest{Bucket: homesBucket, Prefix: "secret"})
				require.Empty(t, erased.Left)

				time.Sleep(time.Minute)
				for _, n := range h.Nodes {
					require.Empty(t, site.FilesWith(t, n.FS, "/data", secret), n.Name)
				}
			})
		})
	}
}

func TestCodedReadFillsItsLinkAndUsesNearParity(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		h := startHomes(t, 4, "--code=2+2")
		body := site.BodyOf(64 << 20)
		site.Put(t, h.S3, homesBucket, "large", body)
		h.separate(100*time.Millisecond, h.Nodes...)
		h.limit(100 * memnet.Mbit)
		before, began := h.sentTo(h.Nodes[0]), time.Now()
		require.True(t, bytes.Equal(body, site.Get(t, h.S3, homesBucket, "large")))
		require.Less(t, time.Since(began), (120 * memnet.Mbit).Time(len(body)))
		require.Less(t, float64(h.sentTo(h.Nodes[0])-before), 0.6*float64(len(body)))
	})
}

func TestRepairOfSmallObjectsOverlapsRoundTrips(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		const objects, roundTrip = 600, 100 * time.Millisecond
		h := startHomes(t, 3)
		far := h.Nodes[2]
		require.NoError(t, far.Stop())
		for i := range objects {
			site.Put(t, h.S3, homesBucket, fmt.Sprint(i), site.BodyOf(8<<10))
		}
		h.separate(roundTrip, far)
		require.NoError(t, far.Open())
		site.AwaitStatus(t, h.Nodes[0], "all volumes", func(a *ops.StatusAnswer) bool {
			return !slices.ContainsFunc(a.Volumes, func(v ops.StatusVolume) bool { return !v.Up })
		})
		began := time.Now()
		require.Zero(t, site.Do(t, h.Site, ops.Repair, nil).Missing)
		require.Less(t, time.Since(began), objects/16*roundTrip)
	})
}

func TestLargeCommandFromAFollowerCrossesABusyLink(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		h := startHomes(t, 3)
		h.separate(200*time.Millisecond, h.Nodes...)
		h.limit(8 * memnet.Mbit) // the share of 20 Mbit/s beside two uploads
		var keys []types.ObjectIdentifier
		for i := range 1000 {
			keys = append(keys, types.ObjectIdentifier{Key: new(fmt.Sprintf("%01000d", i))})
		}
		follower := site.At(h.Nodes[1], h.network.NewHost().Client())
		_, err := follower.S3.DeleteObjects(t.Context(),
			&s3.DeleteObjectsInput{Bucket: new(homesBucket), Delete: &types.Delete{Objects: keys}},
			func(o *s3.Options) { o.RetryMaxAttempts = 1 })
		require.NoError(t, err)
		require.Less(t, h.network.Sent(h.Nodes[1].Host.IP, h.Nodes[0].Host.IP), int64(1500*len(keys)), "the command was sent again")
	})
}
