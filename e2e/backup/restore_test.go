//go:build e2e

package backup

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func TestRestoreNeedsOnlyTheRepositoryAndItsPassphrase(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	n := harness.Start(t, harness.Options{Disks: 4, Args: r.serveFlags("--code", "2+2", "--encrypt")})
	bucket, sizes := n.Bucket(t), []int{0, 100, 2000, 70_000, 9 << 20}
	for _, size := range sizes {
		require.NoError(t, harness.PutKey(t.Context(), n.AWS(), bucket, strconv.Itoa(size), harness.Noise(1, size)))
	}
	var key struct{ AccessKeyID, SecretAccessKey string }
	require.NoError(t, json.Unmarshal([]byte(run(t, n, 0, "user", "add", "app", "--policy", "readwrite", "--json").Out), &key))
	run(t, n, 0, "repo", "init")
	run(t, n, 0, "repo", "backup")
	n.Kill()

	r.offline(0, "repo", "verify", "--deep")
	data := t.TempDir()
	r.offline(0, "restore", "--data", data)
	n = harness.Start(t, harness.Options{Data: data, Args: r.serveFlags()})
	for _, size := range sizes {
		require.Equal(t, harness.Noise(1, size), harness.Get(t, n.AWSAs(key.AccessKeyID, key.SecretAccessKey), bucket, strconv.Itoa(size)))
	}
	run(t, n, 0, "verify", "--deep")
	require.Contains(t, run(t, n, 1, "repo", "backup").Err, "minikv repo adopt")
	run(t, n, 8, "status")
	run(t, n, 0, "repo", "adopt")
	run(t, n, 0, "repo", "backup")
	run(t, n, 0, "status")
}

// eagerCollection makes a store delete unreferenced blobs within seconds.
var eagerCollection = []string{"--queue.delay=0s", "--epoch.interval=100ms", "--epoch.lag=30", "--collect.interval=200ms"}

// awaitCollection waits until the blobs that are unreferenced now are due for collection.
func awaitCollection(t *testing.T, n *harness.Node) {
	t.Helper()
	first := harness.StatusShows(t, n, "a leader", func(st ops.StatusAnswer) bool { return st.Counts != nil }).Epoch
	harness.StatusShows(t, n, "the horizon advances", func(st ops.StatusAnswer) bool { return st.Horizon > first+10 })
}

// finishLoad follows the instructions of minikv repo load. The first node is a coordinator.
func finishLoad(t *testing.T, file string, nodes []*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		n.Kill()
		for _, disk := range append([]string{n.Data}, n.Disks...) {
			require.NoError(t, os.RemoveAll(filepath.Join(disk, "coordinator")))
		}
	}
	ran := harness.Command(t, nil, "restore", file, "--data", nodes[0].Data)
	require.Zero(t, ran.Code, ran.Err)
	require.NotContains(t, ran.Err, "warning")
	for _, n := range nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range nodes {
		n.WaitReady()
	}
}

// takeOver makes a restored store replace the original one.
func (e *everything) takeOver(t *testing.T, n *harness.Node) {
	t.Helper()
	run(t, n, 0, "repo", "adopt")
	require.Zero(t, backUp(t, n).CopiedBlobs)
	run(t, n, 0, "resume", "--yes")
	awaitCollection(t, n)
	e.requireIn(t, n)
	e.continueIn(t, n)
}

// backUpEverything returns the content of a cluster of 3 nodes with 3 disks, which is only in r.
func backUpEverything(t *testing.T, r repository) *everything {
	c := harness.StartClusterWithDisks(t, 3, 3, r.serveFlags(harness.StableLeader, "--code", "4+2")...)
	_, followers := c.Roles()
	e := fillWithEverything(t, followers[0])
	// A staged object that moves to the volumes after the restore would be a new blob.
	harness.StatusShows(t, followers[0], "nothing is staged", func(st ops.StatusAnswer) bool { return st.Counts != nil && st.Counts.StagedObjects == 0 })
	run(t, followers[0], 0, "repo", "init")
	backUp(t, followers[1])
	for _, n := range c.Nodes {
		n.Kill()
	}
	return e
}

// A load reads four batches of 8 MiB at once, so a fifth read shows that one batch is stored.
const (
	manyObjects = 48 // of 1 MiB
	firstReads  = 5
)

func TestRestoreThatWasKilledEarlyLeavesNoEmptyStore(t *testing.T) { checkEarlyEnd(t, os.Kill) }

func TestRestoreThatFailedEarlyLeavesNoEmptyStore(t *testing.T) { checkEarlyEnd(t, os.Interrupt) }

func checkEarlyEnd(t *testing.T, signal os.Signal) {
	t.Parallel()
	r, p := behindProxy(t)
	n := r.newStore()
	putMany(t, n, "data", 1, 5000)
	want := objectsIn(t, n, "data")
	backUp(t, n)
	n.Kill()

	data := t.TempDir()
	g := p.holdAfter(t, 0, func(*http.Request) bool {
		_, err := os.Stat(filepath.Join(data, "coordinator"))
		return err == nil
	})
	cmd := r.command("restore", "--data", data)
	require.NoError(t, cmd.Start())
	g.awaitRequest(t)
	require.NoError(t, cmd.Process.Signal(signal))
	require.Error(t, cmd.Wait())
	g.open()

	require.Contains(t, harness.ServeFails(t, nil, "--data", data, "--s3", harness.FreePort(t), "--rest", harness.FreePort(t)), "is not finished")
	r.offline(0, "restore", "--data", data)
	require.Equal(t, want, objectsIn(t, r.serve(data), "data"))
}

// requireRefusesClients checks that a half-restored store does not look like an empty one.
func requireRefusesClients(t *testing.T, n *harness.Node) {
	t.Helper()
	c, ctx := n.AWS(), t.Context()
	refused := func(out any, err error) {
		t.Helper()
		status, _ := harness.Status(err)
		assert.Equal(t, http.StatusServiceUnavailable, status, "%T: %v", out, err)
	}
	refused(c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: new("other")}))
	refused(c.GetObject(ctx, &s3.GetObjectInput{Bucket: new("data"), Key: new("0")}))
	refused(c.PutObject(ctx, &s3.PutObjectInput{Bucket: new("data"), Key: new("0")}))
	refused(c.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: new("data")}))
	refused(c.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: new("data")}))
	refused(c.ListBuckets(ctx, &s3.ListBucketsInput{}))
	resumed := n.CLI(t, "resume")
	require.NotZero(t, resumed.Code)
	require.NotContains(t, resumed.Err, "InternalError")
	require.Contains(t, n.CLI(t, "status").Out, "restore")
}

func TestRestoreRefusesSettingsThatItCannotHonor(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	backUp(t, r.newStore())
	inside, data := filepath.Join(r.url, "packs", "data"), filepath.Join(t.TempDir(), "data")
	require.Contains(t, r.offline(2, "restore", "--data", inside).Err, "inside the repository")
	require.Contains(t, r.offline(2, "restore", "--data", data, "--replication", "2").Err, "data directories")
	require.NoDirExists(t, inside)
	require.NoDirExists(t, data)
}

func TestRestoreRefusesStoreThatIsNotEmpty(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	original := r.newStore()
	putMany(t, original, "data", 1, 5000)
	backUp(t, original)

	n := r.serve("")
	putMany(t, n, "own", 1, 6000)
	want := objectsIn(t, n, "own")
	run(t, n, 0, "snapshot", "add", "own", "kept")
	for range 2 { // the second time, the store has only history
		require.Contains(t, run(t, n, 1, "repo", "load", filepath.Join(t.TempDir(), "loaded")).Err, "restored only into")
		require.NoError(t, n.Stop())
		require.Contains(t, r.offline(1, "restore", "--data", n.Data).Err, "restored only into")
		n.Run()
		require.Equal(t, want, objectsIn(t, n, "own--kept-s3alias"))
		remove(t, n, "own", "0")
	}
	require.Contains(t, run(t, n, 1, "repo", "adopt").Err, "--force")
}
