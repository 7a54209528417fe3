//go:build !e2e

package cluster

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/node"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// twoZones is a cluster with a witness, in which each shard has two replicas on the side near and
// one on the node far. Clients write to the bucket zonesBucket on the near side.
type twoZones struct {
	*site.Site
	network *memnet.Network
	cluster *inproc.Cluster
	near    []*inproc.Node
	far     *inproc.Node
	// farFault, if not nil, is the fault of each write to the volume of far.
	farFault atomic.Pointer[vfs.Fault]
}

const zonesBucket = "bucket"

// startTwoZones starts the cluster. Without named zones, the near side is one node with two disks.
func startTwoZones(t *testing.T, named bool, flags ...string) *twoZones {
	z := &twoZones{network: new(memnet.Network)}
	flags = append(flags, "--cluster-volumes=3", "--replication=3", "--code=off", "--staging.mode=on")
	z.cluster = inproc.NewCluster(t, z.network, 3, flags...)
	first, witness := z.cluster.Nodes[0], z.cluster.Nodes[2]
	z.near, z.far = []*inproc.Node{first}, z.cluster.Nodes[1]
	witness.Args = append(witness.Args, "--roles=coordinator")
	if named {
		first.Args = append(first.Args, "--zone=a")
		z.far.Args = append(z.far.Args, "--zone=b")
		z.near = append(z.near, z.cluster.Add("--roles=volume", "--zone=a"))
	} else {
		first.Args = append(first.Args, site.TwoDisks...)
	}
	for _, n := range z.cluster.Nodes {
		n.Adjust = func(o *node.Options) {
			o.Intervals = node.Intervals{}
			if n == z.far {
				o.FS = vfs.NewInject(o.FS, vfs.Hooks{Before: z.faultOf})
			}
		}
	}
	require.NoError(t, z.cluster.Open())
	z.Site = site.At(first, z.network.NewHost().Client())
	if leader, _ := site.LeaderOf(t, z.cluster); leader != first {
		site.Do(t, z.Site, ops.RaftTransfer, &ops.RaftTransferRequest{Member: first.Name})
	}
	site.CreateBucket(t, z.S3, zonesBucket)
	site.AwaitStatus(t, first, "a healthy store", site.Healthy)
	return z
}

func (z *twoZones) faultOf(op vfs.Op) vfs.Fault {
	if fault := z.farFault.Load(); fault != nil && op.Kind.Changes() && strings.Contains(op.Path, ".seg") {
		return *fault
	}
	return vfs.Fault{}
}

// setUplink changes the links from the near side to the far node.
func (z *twoZones) setUplink(link memnet.Link) (undo func()) {
	near, far := site.Pluck(z.near, func(n *inproc.Node) netip.Addr { return n.Host.IP }), z.far.Host.IP
	return z.network.Disturb(func(from, to netip.Addr) memnet.Link {
		if to == far && slices.Contains(near, from) {
			return link
		}
		return memnet.Link{}
	})
}

// requireSurvival destroys the near side, and requires that the far node serves the objects.
func (z *twoZones) requireSurvival(t *testing.T, objects site.Contents) {
	t.Helper()
	z.setUplink(memnet.Link{Blocked: true}) // the bytes on their way are lost too
	for _, n := range z.near {
		n.Kill()
	}
	site.AwaitLeader(t, z.cluster)
	site.At(z.far, z.network.NewHost().Client()).RequireContents(t, zonesBucket, objects)
}

func hasProblem(kind ops.ProblemKind) func(*ops.StatusAnswer) bool {
	return func(a *ops.StatusAnswer) bool {
		return slices.ContainsFunc(a.Problems, func(p ops.Problem) bool { return p.Code == kind.Code })
	}
}

// I38: an acknowledged object is in the second zone, even if it takes 40 s to get there.
func TestZoneBehindThinLinkHasAcknowledgedWrites(t *testing.T) {
	t.Parallel()
	for domain, named := range map[string]bool{"zone": true, "node": false} {
		t.Run(domain, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				z := startTwoZones(t, named)
				pools := site.Do(t, z.Site, ops.PoolList, nil)
				require.Contains(t, pools.Pools[0].Acknowledged.Text, "any 1 "+domain)
				require.Contains(t, strings.Join(pools.Notes, "\n"), "A write waits for a second "+domain)

				z.setUplink(memnet.Link{ByteTime: 100 * time.Microsecond})
				objects := site.Contents{}
				for _, size := range []int{100, 2000, 30_000, 400_000} {
					key := fmt.Sprint(size)
					objects[key] = site.BodyOf(size)
					site.Put(t, z.S3, zonesBucket, key, objects[key])
				}
				z.requireSurvival(t, objects)
			})
		})
	}
}

// I38: writes go on without a zone that fails, and the status says so until they are repaired.
func TestStatusNamesDataInOneZone(t *testing.T) {
	t.Parallel()
	cut := func(z *twoZones) func() { return z.setUplink(memnet.Link{Blocked: true}) }
	fail := func(z *twoZones) func() {
		z.farFault.Store(&vfs.Fault{Err: syscall.EIO})
		return func() { z.farFault.Store(nil) }
	}
	for name, c := range map[string]struct {
		fail    func(*twoZones) (undo func())
		problem ops.ProblemKind
	}{
		"silent zone":  {cut, ops.ProblemDataInOneZone},
		"failing zone": {fail, ops.ProblemDataInOneZone},
		"silent node":  {cut, ops.ProblemDataOnOneNode},
	} {
		t.Run(name, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				z := startTwoZones(t, c.problem.Code == ops.ProblemDataInOneZone.Code)
				undo := c.fail(z)
				objects := site.Contents{"a": site.BodyOf(10_000), "b": site.BodyOf(100_000), "c": site.BodyOf(200_000)}
				began := time.Now()
				z.PutAll(t, zonesBucket, objects)
				require.Less(t, time.Since(began), 4*time.Second, "only the first write waits")

				status := site.Call(t, z.Node, ops.Status, nil)
				require.True(t, hasProblem(c.problem)(status), "%+v", status.Problems)
				require.EqualValues(t, len(objects), status.Damage.OneZone+status.Damage.OneNode)
				require.Zero(t, site.Do(t, z.Site, ops.PoolList, nil).Pools[0].Present.Zones)

				undo()
				site.AwaitStatus(t, z.Node, "a healthy store", site.Healthy)
				z.requireSurvival(t, objects)
			})
		})
	}
}

// I38: the Raft log has a staged object in two zones, so it does not move to the volumes of one.
func TestStagedObjectsAwaitTheSecondZone(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		z := startTwoZones(t, true)
		z.far.Kill()
		objects := site.Contents{"staged": site.BodyOf(2000)}
		z.PutAll(t, zonesBucket, objects)
		site.AwaitStatus(t, z.Node, "why the mover waits", func(a *ops.StatusAnswer) bool {
			return strings.Contains(strings.Join(a.Reasons, "\n"), "until a second zone or node accepts it")
		})
		z.setUplink(memnet.Link{Blocked: true})
		for _, n := range z.near {
			n.Kill()
		}
		z.near = nil
		require.NoError(t, z.far.Open())
		z.requireSurvival(t, objects)
	})
}

// I38: a rebuild inside the remaining zone clears the missing rows, but not the status.
func TestStatusNamesShardsThatWereRebuiltInOneZone(t *testing.T) {
	t.Parallel()
	site.Simulate(t, func(t *testing.T) {
		z := startTwoZones(t, true, "--down-after=10s", "--out-after=20s", "--rebalance.delay=1m")
		z.far.Kill()
		z.near = append(z.near, z.cluster.Add("--roles=volume", "--zone=a"))
		require.NoError(t, z.near[2].Open())
		objects := site.Contents{"new": site.BodyOf(100_000)}
		z.PutAll(t, zonesBucket, objects)
		site.AwaitStatus(t, z.Node, "a finished rebuild", func(a *ops.StatusAnswer) bool {
			require.True(t, hasProblem(ops.ProblemDataInOneZone)(a), "%+v", a.Problems)
			return a.Counts.UnderReplicated == 0 && a.Volumes[1].Shards == 0
		})

		require.NoError(t, z.far.Open())
		site.AwaitStatus(t, z.Node, "the repair", func(a *ops.StatusAnswer) bool { return !hasProblem(ops.ProblemDataInOneZone)(a) })
		z.requireSurvival(t, objects)
	})
}
