//go:build e2e && long

package backup

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

func TestClusterIsRestoredOntoSeveralDisks(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	e := backUpEverything(t, r)
	for _, disks := range []int{2, 4} { // replicas, and another code
		own, data := r, filepath.Join(t.TempDir(), "data")
		own.url = copyOf(t, r.url)
		args := []string{"restore", "--disks.shared", "--data", data}
		for i := 2; i <= disks; i++ {
			args = append(args, "--data", fmt.Sprintf("%s-%d", data, i))
		}
		own.offline(0, args...)
		n := harness.Start(t, harness.Options{Data: data, Disks: disks, Args: own.serveFlags(eagerCollection...)})
		e.takeOver(t, n)
		run(t, n, 0, "status")
		n.Kill()
	}
}

func TestUpgradedStoreIsRestoredFromMinIO(t *testing.T) {
	t.Parallel()
	r := onServer(t, harness.StartMinIO(t), false)
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.ThirdRelease, Disks: 6, Env: map[string]string{},
		Args: []string{"--code", "4+2", "--customer-keys-plaintext"}})
	e := fillWithEverything(t, n)
	require.NoError(t, n.Stop())
	n.SetRelease(false)
	n.Set(r.serveFlags()...)
	for name, value := range r.env {
		n.SetEnv(name, value)
	}
	n.Run()
	run(t, n, 0, "repo", "init")
	backUp(t, n)
	n.Kill()
	e.requireIn(t, r.serve(r.restore()))
}

func TestStatusNamesCoordinatorsThatWereLeftInPlace(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	original := r.newStore()
	putMany(t, original, "data", 2, 500_000)
	want := objectsIn(t, original, "data")
	backUp(t, original)
	original.Kill()

	nodes := harness.StartClusterWithDisks(t, 3, 1, r.serveFlags()...).Nodes
	file := filepath.Join(t.TempDir(), "loaded")
	run(t, nodes[0], 0, "repo", "load", file)
	for _, n := range nodes {
		n.Kill()
	}
	require.NoError(t, os.RemoveAll(filepath.Join(nodes[0].Data, "coordinator")))
	require.Zero(t, harness.Command(t, nil, "restore", file, "--data", nodes[0].Data).Code)
	for _, n := range nodes {
		require.NoError(t, n.Launch())
	}
	await(t, "the node answers", func() bool { return nodes[1].CLI(t, "status").Out != "" })
	harness.StatusShows(t, nodes[1], "only the two others are outdated", func(a ops.StatusAnswer) bool {
		var outdated []string
		for _, p := range a.Problems {
			if p.Code == ops.ProblemCoordinatorOutdated.Code {
				outdated = append(outdated, strings.Fields(p.Message)[1])
			}
		}
		return slices.Equal(outdated, []string{"n2", "n3"})
	})
	for _, n := range nodes[1:] {
		n.Kill()
		require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
	}
	for _, n := range nodes[1:] {
		require.NoError(t, n.Launch())
	}
	for _, n := range nodes {
		n.WaitReady()
		require.Equal(t, want, objectsIn(t, n, "data"))
	}
}

func TestClusterIsRestoredOntoOneDiskAndBack(t *testing.T) {
	t.Parallel()
	r := inDirectory(t)
	e := backUpEverything(t, r)
	data := t.TempDir()
	require.Contains(t, r.offline(0, "restore", "--data", data).Out, "the code 4+2, which this store lacks")
	alone := r.serve(data, eagerCollection...)
	e.takeOver(t, alone)
	alone.Kill()

	c := harness.StartClusterWithDisks(t, 3, 3, r.serveFlags("--code", "4+2")...)
	file := filepath.Join(t.TempDir(), "loaded")
	_, followers := c.Roles()
	run(t, followers[0], 0, "repo", "load", file)
	requireRefusesClients(t, followers[1])
	for _, n := range c.Nodes {
		n.Set(eagerCollection...)
	}
	finishLoad(t, file, c.Nodes)
	require.Contains(t, run(t, c.Nodes[1], 0, "storage", "stat", "coded", "copy").Out, "4+2")
	e.takeOver(t, c.Nodes[1])
	r.offline(0, "repo", "verify", "--deep")
}

func TestKilledRestoreContinues(t *testing.T) {
	t.Parallel()
	r, p := behindProxy(t)
	n := r.newStore()
	putMany(t, n, "data", manyObjects, 1<<20)
	want := objectsIn(t, n, "data")
	backUp(t, n)
	n.Kill()

	data, g := t.TempDir(), p.holdAfter(t, firstReads, readsPack)
	cmd := r.command("restore", "--data", data)
	require.NoError(t, cmd.Start())
	g.awaitRequest(t)
	require.NoError(t, cmd.Process.Kill())
	require.Error(t, cmd.Wait())
	g.open()

	require.Contains(t, harness.ServeFails(t, nil, "--data", data, "--s3", harness.FreePort(t), "--rest", harness.FreePort(t)), "is not finished")
	again := decode[ops.RepoLoadAnswer](t, r.offline(0, "restore", "--data", data, "--json").Out)
	require.Positive(t, again.CopiedBlobs)
	require.Less(t, again.CopiedBlobs, int64(manyObjects))
	n = r.serve(data)
	require.Equal(t, want, objectsIn(t, n, "data"))
	run(t, n, 0, "verify", "--deep")
}

func TestRestoredStoreContactsNobodyUntilResume(t *testing.T) {
	t.Parallel()
	var events atomic.Int64
	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { events.Add(1) }))
	t.Cleanup(hook.Close)
	r, other := inDirectory(t), startServer(t)
	r.env = map[string]string{"MINIKV_REACH_ALLOW": "127.0.0.1", "MINIKV_NOTIFY_TARGETS": fmt.Sprintf("[{name: hook, type: webhook, url: %q}]", hook.URL)}
	n, remote, standby := r.newStore(), startProxy(t, other), startProxy(t, other)
	replicate := func(n *harness.Node, args ...string) {
		run(t, n, 0, append(append([]string{"replicate"}, args...), "--remote-access-key", harness.RootUser, "--remote-secret-key", harness.RootPassword)...)
	}
	createBucket(t, n.AWS(), "copied", true)
	createBucket(t, n.AWS(), "paired", false)
	replicate(n, "add", "copied", remote.url)
	replicate(other, "standby", "paired", n.S3)
	replicate(n, "primary", "paired", standby.url, "--enable-versioning")
	succeeds(t)(n.AWS().PutBucketNotificationConfiguration(t.Context(), &s3.PutBucketNotificationConfigurationInput{
		Bucket: new("copied"), NotificationConfiguration: &types.NotificationConfiguration{QueueConfigurations: []types.QueueConfiguration{{
			QueueArn: new("arn:minio:sqs::hook:webhook"), Events: []types.Event{"s3:ObjectCreated:*", "s3:ObjectAccessed:*"},
		}}},
	}))
	backUp(t, n)
	require.NoError(t, n.Stop())
	r.offline(0, "repo", "verify")
	counters := map[string]*atomic.Int64{"webhook": &events, "remote": &remote.requests, "standby": &standby.requests}
	for _, requests := range counters {
		requests.Store(0)
	}

	n = r.serve(r.restore(), eagerCollection...)
	put(t, n, "copied", "new", []byte("new"))
	harness.Get(t, n.AWS(), "copied", "new")
	n.CLI(t, "replicate", "status")
	awaitCollection(t, n) // the workers have had dozens of epochs to act
	for name, requests := range counters {
		require.Zero(t, requests.Load(), name)
	}
	run(t, n, 0, "resume", "--yes")
	run(t, n, 0, "replicate", "resume", "copied")
	for name, requests := range counters {
		await(t, "a request to the "+name, func() bool { return requests.Load() > 0 })
	}
	run(t, n, 0, "replicate", "wait", "copied")
	require.Equal(t, []byte("new"), harness.Get(t, other.AWS(), "copied", "new"))
}
