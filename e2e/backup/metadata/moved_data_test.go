//go:build e2e && long

package metadata

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/disktest"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// fastCollectionArgs are flags with which volumes delete moved and deleted blobs within seconds. A
// stopped volume soon counts as down, but is never replaced automatically during a test.
var fastCollectionArgs = []string{
	"--shards", "16", "--epoch.interval", "1s", "--epoch.lag", "10", "--collect.interval", "1s", "--queue.delay", "1s",
	"--soft-delete.period", "off", "--down-after", "10s", "--rebalance.auto=false", "--staging.mode", "off",
}

// replaceDisk replaces the working disk at the path old with a new, empty directory, and then
// deletes the old directory. It returns the new path.
func replaceDisk(t *testing.T, n *harness.Node, old string) (path string) {
	t.Helper()
	isOld := func(d ops.Disk) bool { return d.Path == old && d.Number != 0 }
	all := operator.AwaitDisks(t, n, "the disk "+old, func(all []ops.Disk) bool { return slices.ContainsFunc(all, isOld) })
	path = disktest.EmptyDir(t, old, filepath.Base(old)+"-new")
	operator.MustRun(t, n, "disk", "add", path, "--replace", fmt.Sprint(all[slices.IndexFunc(all, isOld)].Number))
	operator.AwaitDisks(t, n, "the old disk is gone", func(all []ops.Disk) bool { return !slices.ContainsFunc(all, isOld) })
	require.NoError(t, os.RemoveAll(old))
	n.Set("--data", path)
	return path
}

// awaitEvicted waits until no shard is moving, and the volumes have deleted all blobs that no
// longer belong on them.
func awaitEvicted(t *testing.T, n *harness.Node) {
	t.Helper()
	harness.Eventually(t, operator.MovesTimeout, "the end of all moves", func() error {
		r := harness.Rebalance(t, n, "rebalance/status", ops.None{})
		if a, _, _ := harness.Verify(t, n); r.State != "idle" || !a.Sound || a.Held != a.Replicas {
			harness.Pause(t.Context(), time.Second)
			return fmt.Errorf("%+v %+v", r, a)
		}
		return nil
	})
}

// requireRecovered checks that a restored store becomes healthy without an operator, and that all
// objects are then readable without retries. The store must also accept writes, and lose nothing
// after minikv resume.
func requireRecovered(t *testing.T, n *harness.Node, load *disktest.Load) {
	t.Helper()
	operator.AwaitHealthy(t, n)
	retrying := load.Client
	load.Client = n.AWS(s3test.NoRetries)
	load.CheckAll()
	load.Client = retrying
	load.Write(10)
	operator.MustRun(t, n, "repair")
	operator.MustRun(t, n, "resume", "--yes")
	awaitEvicted(t, n)
	load.CheckAll()
	operator.AwaitIntact(t, n, "--deep")
}

// requireLost runs minikv verify, and checks that it reports the given number of blobs as lost.
func requireLost(t *testing.T, n *harness.Node, blobs int64) (a ops.VerifyAnswer) {
	t.Helper()
	r := n.CLI(t, "verify", "--json")
	lines := strings.Split(strings.TrimSpace(r.Out), "\n")
	require.NoError(t, json.Unmarshal([]byte(lines[len(lines)-1]), &a), "%+v", r)
	require.Equal(t, blobs, a.Lost, "%+v", r)
	return a
}

// startWithBackup starts a server with fastCollectionArgs and the given number of disks, and writes
// some objects. It returns the server, its load, and the path of a metadata backup.
func startWithBackup(t *testing.T, disks int, args ...string) (*harness.Node, *disktest.Load, string) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: disks, Args: slices.Concat(fastCollectionArgs, []string{"--disks.shared"}, args)})
	load := disktest.NewLoad(t, n)
	load.Write(40)
	return n, load, operator.TakeBackup(t, n)
}

// TestRestoreFindsReplacedDisks restores backups after three of the four disks have been replaced.
// The store must find the data on the new disks without copying a blob. The only loss that it may
// report is the object that was deleted after the backup.
func TestRestoreFindsReplacedDisks(t *testing.T) {
	n, load, older := startWithBackup(t, 4)
	require.NoError(t, harness.PutKey(t.Context(), load.Client, load.Bucket, "deleted", disktest.Body(3)))
	newer := operator.TakeBackup(t, n)
	_, err := load.Client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &load.Bucket, Key: new("deleted")})
	require.NoError(t, err)
	disks := slices.Clone(n.Disks)
	for i := range 3 {
		disks[i] = replaceDisk(t, n, disks[i])
	}
	awaitEvicted(t, n)

	operator.RestoreDisks(t, n, newer, disks)
	st, _ := harness.StatusOf(t, n)
	require.NotEqual(t, ops.Healthy, st.Health)
	requireLost(t, n, 1)
	load.CheckAll()

	operator.RestoreDisks(t, n, older, disks)
	a := requireLost(t, n, 0)
	require.True(t, a.Sound, "%+v", a)
	require.Equal(t, a.Replicas, a.Held)
	require.Zero(t, harness.Metric(t, n, "minikv_repair_copied_total"))
	operator.AwaitDisks(t, n, "the new disks only", func(all []ops.Disk) bool {
		return len(slices.DeleteFunc(all, func(d ops.Disk) bool { return d.Number == 0 })) == 4
	})
	requireRecovered(t, n, load)
}

// TestRestoreFindsRebalancedData restores a backup that was taken before disks were added, one disk
// was drained, a pool was added and the replication factor was lowered. No data may be lost.
func TestRestoreFindsRebalancedData(t *testing.T) {
	n, load, backup := startWithBackup(t, 4)
	disks := slices.Clone(n.Disks)
	for i := range 3 {
		disks = append(disks, disktest.EmptyDir(t, n.Data, fmt.Sprint("added-", i)))
		operator.MustRun(t, n, "disk", "add", disks[4+i])
	}
	operator.MustRun(t, n, "rebalance", "start")
	operator.MustRun(t, n, "disk", "drain", "2", "--wait")
	operator.MustRun(t, n, "pool", "set-replication", "2", "--yes", "--force")
	operator.MustRun(t, n, "pool", "add", "3+2", "--default")
	require.NoError(t, harness.PutKey(t.Context(), load.Client, load.Bucket, "later", disktest.Body(3)))
	awaitEvicted(t, n)
	operator.RestoreDisks(t, n, backup, disks)
	requireLost(t, n, 0)
	load.CheckAll()
	requireRecovered(t, n, load)
}

// TestRestoreFindsTheDataOfAGrownStore restores the backup of a store with one disk, after a second
// disk was added and the first one was replaced. No data may be lost.
func TestRestoreFindsTheDataOfAGrownStore(t *testing.T) {
	n, load, backup := startWithBackup(t, 1)
	second := disktest.EmptyDir(t, n.Data, "second")
	operator.MustRun(t, n, "disk", "add", second)
	n.Set("--data", second)
	n.Restart()
	harness.AwaitPool(t, n, "two replicas", harness.SteadyAt(2))
	operator.RestoreDisks(t, n, backup, []string{second, replaceDisk(t, n, n.Data)})
	requireLost(t, n, 0)
	harness.AwaitPool(t, n, "two replicas again", harness.SteadyAt(2))
	requireRecovered(t, n, load)
}

// TestRestoreFindsReplacedNodes restores a backup after all the volumes that it knows were drained
// and removed. The new volumes start only after the restored cluster has been resumed, and no blob
// may count as lost before they do.
func TestRestoreFindsReplacedNodes(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 1, Volumes: 4, Gateways: 1, Args: append([]string{"--code", "2+2"}, fastCollectionArgs...)})
	g, c := f.Nodes["g1"], f.Nodes["c1"]
	load := disktest.NewLoad(t, g)
	load.Write(40)
	backup := operator.TakeBackup(t, g)
	old := f.Volumes()
	var added []*harness.Node
	for i := range old {
		added = append(added, f.Join(fmt.Sprint("w", i+1), "volume"))
	}
	operator.AwaitDisks(t, g, "eight volumes", func(all []ops.Disk) bool { return len(all) == 8 })
	for _, n := range old {
		operator.MustRun(t, g, "node", "drain", n.Name)
	}
	awaitEvicted(t, g)
	for _, n := range old {
		operator.MustRun(t, g, "node", "remove", n.Name)
	}
	restore := func() {
		for _, n := range slices.Concat(old, added) {
			n.Kill()
		}
		c.Kill()
		require.NoError(t, os.RemoveAll(filepath.Join(c.Data, "coordinator")))
		operator.MustRun(t, g, "restore", backup, "--data", c.Data)
		c.Run()
		harness.StatusShows(t, g, "the restored store", func(st ops.StatusAnswer) bool { return st.CollectionPaused && st.Counts != nil })
	}

	restore()
	require.Equal(t, 8, g.Ask(t, "repair").Code, "no volume answers")
	requireLost(t, g, 0)
	operator.MustRun(t, g, "resume", "--yes")
	operator.StartAll(t, added...)
	for _, n := range old {
		operator.AwaitAdvice(t, g, "minikv node remove "+n.Name)
		operator.MustRun(t, g, "node", "remove", n.Name)
	}
	requireRecovered(t, g, load)
}

// TestRestoreFindsDisksOfACluster recovers a cluster from a copy of a coordinator's directory that
// was made before one disk of each node was replaced. No data may be lost.
func TestRestoreFindsDisksOfACluster(t *testing.T) {
	t.Parallel()
	c := harness.StartClusterWithDisks(t, 3, 2, append([]string{"--code", "3+2"}, fastCollectionArgs...)...)
	n := c.Nodes[0]
	load := disktest.NewLoad(t, n)
	load.Write(40)
	outdated := filepath.Join(t.TempDir(), "coordinator")
	copied, _ := c.Roles() // the leader, because a follower may lack the last writes
	require.NoError(t, copied.Stop())
	require.NoError(t, os.CopyFS(outdated, os.DirFS(filepath.Join(copied.Data, "coordinator"))))
	copied.Run()
	operator.AwaitHealthy(t, n)
	var disks []string
	for _, node := range c.Nodes {
		disks = append(disks, node.Data, replaceDisk(t, node, node.Disks[1]))
	}
	awaitEvicted(t, n)
	for _, node := range c.Nodes {
		require.NoError(t, node.Stop())
	}
	for _, path := range disks {
		require.NoError(t, os.RemoveAll(filepath.Join(path, "coordinator")))
	}
	operator.MustRun(t, n, "restore", "--from-coordinator", outdated, "--data", n.Data, "--yes")
	operator.StartAll(t, c.Nodes...)
	requireLost(t, n, 0)
	requireRecovered(t, n, load)
}
