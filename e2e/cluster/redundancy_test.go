//go:build !e2e

package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/cmd/minikv/command"
	"minikv/e2e/internal/inproc"
	"minikv/e2e/internal/memnet"
	"minikv/e2e/internal/site"
	"minikv/internal/ops"
	"minikv/internal/vfs"
)

// operated is a cluster with objects on its volumes, and an operator at its first node.
type operated struct {
	*inproc.Cluster
	t       *testing.T
	network *memnet.Network
	objects site.Contents
}

const operatedBucket = "bucket"

func newOperated(t *testing.T, size int, flags ...string) *operated {
	o := &operated{t: t, network: new(memnet.Network), objects: site.Contents{}}
	o.Cluster = inproc.NewCluster(t, o.network, size, flags...)
	return o
}

// start starts the cluster, and writes its first objects.
func (o *operated) start() *operated {
	require.NoError(o.t, o.Open())
	site.CreateBucket(o.t, o.at(o.Nodes[0]).S3, operatedBucket)
	o.write()
	return o
}

// startSingle starts a cluster of one node.
func startSingle(t *testing.T, flags ...string) *operated {
	o := newOperated(t, 1, flags...)
	first := o.Nodes[0]
	asNode := first.Args
	first.Args = slices.Concat([]string{"--s3", first.Host.Address(inproc.S3Port), "--rest", first.Host.Address(inproc.RESTPort)}, flags)
	first.Env, o.objects = nil, site.Contents{}
	o.start()
	require.Equal(t, "survives no loss of a disk or node", o.awaitHealthy().Redundancy.Survives.Text)
	require.NoError(t, first.Stop())
	first.Args, first.Env = asNode, []string{"MINIKV_CLUSTER_SECRET=the-secret-of-a-cluster-in-memory"}
	require.NoError(t, first.Open())
	return o
}

func startMirrored(t *testing.T, flags ...string) *operated {
	o := newOperated(t, 3, append(flags, "--replication=2", "--cluster-volumes=2")...)
	o.Nodes[2].Args = append(o.Nodes[2].Args, "--roles=coordinator")
	o.start().awaitHealthy()
	return o
}

func (o *operated) at(n *inproc.Node) *site.Site { return site.At(n, o.network.NewHost().Client()) }

func (o *operated) write() {
	for range 20 {
		key := fmt.Sprint("key", len(o.objects))
		o.objects[key] = site.BodyOf(20_000 + 4*len(o.objects))
		site.Put(o.t, o.at(o.Nodes[0]).S3, operatedBucket, key, o.objects[key])
	}
}

// awaitLargeWrite writes an object again, until the gateway knows a shard that accepts it.
func (o *operated) awaitLargeWrite() {
	site.Eventually(o.t, func() error {
		q := &s3.PutObjectInput{Bucket: new(operatedBucket), Key: new("key0"), Body: bytes.NewReader(o.objects["key0"])}
		_, err := o.at(o.Nodes[0]).S3.PutObject(o.t.Context(), q)
		return err
	})
}

func (o *operated) requireObjects() {
	o.t.Helper()
	site.AwaitLeader(o.t, o.Cluster)
	o.at(site.Running(o.Cluster)[0]).RequireContents(o.t, operatedBucket, o.objects)
}

// run runs a command line as the status prints it, and returns its output.
func (o *operated) run(wantCode int, line string) string {
	o.t.Helper()
	var out strings.Builder
	connection := []string{"--endpoint", site.Running(o.Cluster)[0].RESTURL(), "--access-key", inproc.RootKey, "--secret-key", inproc.RootSecret}
	env := command.Machine{Out: &out, Err: &out, Transport: o.network.NewHost().Client().Transport}
	code := command.Run(o.t.Context(), env, append(strings.Fields(line)[1:], connection...))
	require.Equal(o.t, wantCode, code, "%s:\n%s", line, &out)
	return out.String()
}

func (o *operated) awaitHealthy() *ops.StatusAnswer {
	o.t.Helper()
	return site.AwaitStatus(o.t, o.Nodes[0], "a healthy store", site.Healthy)
}

func (o *operated) awaitProblem(kind ops.ProblemKind) (*ops.StatusAnswer, ops.Problem) {
	o.t.Helper()
	isWanted := func(p ops.Problem) bool { return p.Code == kind.Code }
	st := site.AwaitStatus(o.t, site.Running(o.Cluster)[0], string(kind.Code), func(st *ops.StatusAnswer) bool {
		return st.Redundancy != nil && slices.ContainsFunc(st.Problems, isWanted)
	})
	return st, st.Problems[slices.IndexFunc(st.Problems, isWanted)]
}

func (o *operated) awaitRedundancy(replicas uint32, voters int) *ops.StatusAnswer {
	o.t.Helper()
	return site.AwaitStatus(o.t, o.Nodes[0], "its redundancy", func(st *ops.StatusAnswer) bool {
		return site.Healthy(st) && st.Replicas == replicas && st.Redundancy.Voters == voters
	})
}

func (o *operated) join(flags ...string) *inproc.Node {
	n := o.Add(flags...)
	require.NoError(o.t, n.Open())
	return n
}

func (o *operated) restartEmpty(n *inproc.Node) {
	n.FS = vfs.NewMem()
	require.NoError(o.t, n.Open())
}

// letRebalancingRun lets more time pass than an automatic rebalancing needs.
func letRebalancingRun() { time.Sleep(time.Minute) }

func TestNewNodesRaiseTheFactor(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := startSingle(t, "--replication=3")
		require.Contains(t, o.run(0, "minikv status"), "replication is set to 3 on n1, without effect: the store has volumes on only 1 node")
		o.join()
		o.join()
		st := o.awaitRedundancy(3, 3)
		require.Equal(t, "survives the loss of any 1 disk or any 1 node", st.Redundancy.Survives.Text)
		require.Equal(t, st.Redundancy, site.Call(t, o.Nodes[1], ops.PoolList, nil).Redundancy)
		o.Nodes[0].Kill()
		o.requireObjects()
	})
}

func TestNewNodesKeepAChosenFactor(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := newOperated(t, 3, "--replication=3").start()
		o.run(0, "minikv pool set-replication 2 --yes --wait")
		o.join("--roles=volume")
		letRebalancingRun()
		require.Contains(t, o.awaitRedundancy(2, 3).Notes, "replication is set to 3 on n1, n2, n3, n4, without effect: minikv pool set-replication has set the factor to 2")
	})
}

func TestCopiesThatDoNotFitAreNotMade(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := startSingle(t)
		o.join("--volume.reserve=1PiB")
		site.AwaitStatus(t, o.Nodes[0], "the lack of room", func(st *ops.StatusAnswer) bool { return st.Rebalance != nil && st.Rebalance.NoRoomForTarget })
		st, p := o.awaitProblem(ops.ProblemReplicationBelowTarget)
		require.EqualValues(t, 1, st.Replicas)
		require.Empty(t, p.Remedy)
		o.run(0, p.Steps[1].Command)
		require.EqualValues(t, 1, site.Call(t, o.Nodes[0], ops.Status, nil).Redundancy.Target)
	})
}

// The store was founded with one replica, and its nodes no longer say so.
func TestAFactorBelowTheTargetIsReportedButNotChanged(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := newOperated(t, 3)
		for _, n := range o.Nodes {
			n.Args = append(n.Args, "--replication=1")
		}
		o.start().awaitHealthy()
		for _, n := range o.Nodes {
			n.Kill()
			n.Args = n.Args[:len(n.Args)-1]
		}
		require.NoError(t, o.Open())
		o.join("--roles=volume")
		letRebalancingRun()
		st, p := o.awaitProblem(ops.ProblemReplicationBelowTarget)
		require.EqualValues(t, 1, st.Replicas)
		require.Zero(t, st.Volumes[3].Shards, "no sole copy is spread")
		o.run(0, p.Remedy)
		o.awaitRedundancy(3, 3)
	})
}

func TestADeadNodeIsReplacedWithOneCommand(t *testing.T) {
	for name, flags := range map[string][]string{"one disk": nil, "two disks": site.TwoDisks} {
		t.Run(name, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				o := newOperated(t, 3, flags...).start()
				o.awaitHealthy()
				o.Nodes[2].Kill()
				st, _ := o.awaitProblem(ops.ProblemVolumeUnreachable)
				require.Equal(t, "node n3 is down: the store has less redundancy", st.Outage.Text)
				require.Zero(t, st.Redundancy.Survives.Nodes)
				require.Equal(t, []bool{true, true, false}, site.Pluck(st.Nodes, func(n ops.StatusNode) bool { return n.Up }))
				replace := st.Outage.Steps[1].Command
				require.Contains(t, o.run(command.ExitError, replace), "first start its old command on an empty disk")

				o.restartEmpty(o.Nodes[2])
				o.run(0, replace)
				o.awaitRedundancy(3, 3)
				o.Nodes[0].Kill()
				o.requireObjects()
			})
		})
	}
}

// The first node's command names no other node, so the cluster has to find it.
func TestTheOnlyListedNodeIsReplacedLikeAnyOther(t *testing.T) {
	for name, downtime := range map[string]time.Duration{"at once": 0, "later": 10 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			site.Simulate(t, func(t *testing.T) {
				o := startSingle(t)
				o.join()
				o.join()
				cluster := o.awaitRedundancy(3, 3).Cluster
				o.Nodes[0].Kill()
				time.Sleep(downtime)

				o.restartEmpty(o.Nodes[0])
				o.run(0, "minikv node replace n1")
				require.Equal(t, cluster, o.awaitRedundancy(3, 3).Cluster)
				o.requireObjects()
			})
		})
	}
}

func TestTheStatusLeadsToARestoreIfMostNodesHaveStartedEmpty(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := newOperated(t, 3).start()
		o.awaitHealthy()
		o.Nodes[1].Kill()
		o.Nodes[2].Kill()
		var waiting sync.WaitGroup
		defer waiting.Wait()
		for _, n := range o.Nodes[1:] {
			n.FS, n.OpenMax = vfs.NewMem(), time.Minute
			waiting.Go(func() { assert.Error(t, n.Open()) })
		}
		st := site.AwaitStatus(t, o.Nodes[0], "the new processes", func(st *ops.StatusAnswer) bool {
			return st.Outage != nil && strings.Count(st.Outage.Text, "runs without its former data") == 2
		})
		require.Contains(t, st.Outage.Text, "nothing can be read or written")
		last := st.Outage.Steps[len(st.Outage.Steps)-1]
		require.Equal(t, "minikv restore --from-coordinator /data --data /data", last.Command)
	})
}

func TestThreeNodesNeedThreeVoters(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := newOperated(t, 3).start()
		o.awaitHealthy()
		o.run(command.ExitError, "minikv raft accept")
		spare := o.join("--roles=gateway,volume")
		o.Nodes[2].Kill()
		site.AwaitLeader(t, o.Cluster)
		o.run(0, "minikv node remove n3 --force")
		_, p := o.awaitProblem(ops.ProblemTooFewVoters)
		require.Contains(t, p.Steps[0].Text, "restart n4 with coordinator in --roles")
		o.run(0, p.Steps[1].Command)
		require.Zero(t, o.awaitRedundancy(3, 2).Redundancy.Survives.Nodes)

		require.NoError(t, spare.Stop())
		spare.Args = append(spare.Args, "--roles=gateway,volume,coordinator")
		require.NoError(t, spare.Open())
		o.awaitRedundancy(3, 3)
		site.AwaitStatus(t, spare, "that the acceptance has ended", func(st *ops.StatusAnswer) bool { return st.Redundancy.VotersWanted == 3 })
	})
}

// I39: the failed zone returns, and a new leader takes over, before the factor is raised again.
func TestALoweredFactorKeepsTheZoneThatResponded(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := startMirrored(t)
		left, right := o.Nodes[0], o.Nodes[1]
		o.run(0, "minikv rebalance limit 1KiB")
		right.Kill()
		o.awaitProblem(ops.ProblemNoWritableShard)
		require.Regexp(t, `^health   unavailable
         node n2 is down: large writes fail, while reads, deletes and small writes go on
space    .*
to do    if n2 returns, start it as before
         to resume large writes meanwhile, .*:
           minikv pool set-replication 1 --yes
         if n2 is lost, start its old command on an empty disk, and then run:
           minikv node replace n2
safety   survives no loss of a disk or node
`, o.run(command.ExitUnavailable, "minikv status"))
		o.run(0, "minikv pool set-replication 1 --yes")
		require.NoError(t, right.Open())
		require.NoError(t, left.Stop())
		require.NoError(t, left.Open())
		o.write()
		letRebalancingRun()
		require.Contains(t, o.run(command.ExitError, "minikv node remove n2"), "has the second copy")

		left.Kill()
		st, _ := o.awaitProblem(ops.ProblemShardsUnreadable)
		require.Equal(t, "node n1 is down: some objects cannot be read, and large writes fail", st.Outage.Text)
		require.NoError(t, left.Open())

		right.Kill()
		o.requireObjects()
		o.restartEmpty(right)
		o.awaitProblem(ops.ProblemReplicationLowered)
		o.run(0, "minikv rebalance limit 1GiB")
		o.run(0, "minikv node replace n2 --wait")
		o.awaitRedundancy(2, 3)
		left.Kill()
		o.requireObjects()
	})
}

func TestTheFactorIsNotRaisedOntoAZoneThatHasJustFailedAgain(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := startMirrored(t)
		right := o.Nodes[1]
		right.Kill()
		o.awaitProblem(ops.ProblemNoWritableShard)
		o.run(0, "minikv pool set-replication 1 --yes --wait")
		require.NoError(t, right.Open())
		site.AwaitStatus(t, o.Nodes[0], "the return", func(st *ops.StatusAnswer) bool { return st.Volumes[1].Up })
		require.Contains(t, o.run(command.ExitDegraded, "minikv status"), "minikv pool set-replication 2")

		right.Kill()
		time.Sleep(5 * time.Second) // The volume is suspect, and not yet down.
		require.Contains(t, o.run(command.ExitError, "minikv pool set-replication 2 --yes"), "volume 2 on n2 does not respond")
		o.write()
	})
}

// B12: the kept copy has rotted unnoticed, and the time for which the other one is kept has passed.
func TestTheDroppedCopyOutlastsADamagedOne(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := startMirrored(t, "--epoch.interval=2s", "--epoch.lag=2", "--collect.interval=1s", "--compression=off")
		left, right := o.Nodes[0], o.Nodes[1]
		right.Kill()
		o.awaitProblem(ops.ProblemNoWritableShard)
		o.run(0, "minikv pool set-replication 1 --yes --wait")
		text := o.objects["key7"][:1000]
		rotten := site.Only(t, site.FilesWith(t, left.FS, "/data/volume-1", text))
		data, err := vfs.ReadFile(left.FS, rotten, 1<<30)
		require.NoError(t, err)
		file, err := left.FS.OpenReadWrite(rotten, "")
		require.NoError(t, err)
		_, err = file.WriteAt([]byte("rot"), int64(bytes.Index(data, text)))
		require.NoError(t, errors.Join(err, file.Close()))

		require.NoError(t, right.Open())
		site.AwaitStatus(t, left, "that the copies are deleted", func(st *ops.StatusAnswer) bool { return st.Volumes[1].Up && st.Volumes[1].Blobs == 0 })
		o.requireObjects()
	})
}

// A node that was given up is an outage too, so the factor is lowered only until it is replaced.
func TestLoweringAfterARemovalIsTemporary(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := startMirrored(t)
		o.Nodes[1].Kill()
		site.AwaitLeader(t, o.Cluster)
		site.Eventually(t, func() error {
			_, err := ops.Call(t.Context(), o.at(o.Nodes[0]).Admin, ops.NodeRemove, &ops.NodeRequest{Node: "n2", Force: true}, nil)
			return err
		})
		_, p := o.awaitProblem(ops.ProblemNoWritableShard)
		o.run(0, p.Steps[1].Command)
		o.write()
		o.restartEmpty(o.Nodes[1])
		o.run(0, "minikv node replace n2")
		o.awaitRedundancy(2, 3)
	})
}

func TestALoweredFactorAvoidsAFullZone(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := startMirrored(t)
		left := o.Nodes[0]
		require.NoError(t, left.Stop())
		left.Args = append(left.Args, "--volume.reserve=1PiB")
		require.NoError(t, left.Open())
		site.AwaitStatus(t, left, "a full zone and a leader with space", func(st *ops.StatusAnswer) bool { return st.Volumes[0].Full && st.Leader == "n2" })
		o.run(0, "minikv pool set-replication 1 --yes --wait")
		st, _ := o.awaitProblem(ops.ProblemReplicationLowered)
		require.Zero(t, st.Volumes[0].Shards)
		o.awaitLargeWrite()
		o.requireObjects()
	})
}

func TestTheStatusNamesTheWayOutOfAFullZone(t *testing.T) {
	site.Simulate(t, func(t *testing.T) {
		o := newOperated(t, 3)
		for i, zone := range []string{"a", "a", "b"} {
			o.Nodes[i].Args = append(o.Nodes[i].Args, "--zone="+zone)
		}
		o.start().awaitHealthy()
		far := o.Nodes[2]
		require.NoError(t, far.Stop())
		far.Args = append(far.Args, "--volume.reserve=1PiB")
		require.NoError(t, far.Open())
		st, p := o.awaitProblem(ops.ProblemZoneFull)
		require.Equal(t, ops.Unavailable, st.Health)
		for command := range strings.SplitSeq(p.Steps[1].Command, " && ") {
			o.run(0, command)
		}
		o.awaitLargeWrite()
		o.requireObjects()
	})
}
