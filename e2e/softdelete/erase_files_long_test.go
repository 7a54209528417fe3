//go:build e2e && long

package softdelete

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

func TestEraseOnFourDisks(t *testing.T) {
	n := startSingleProcess(t, harness.Options{Disks: 4})
	s := writeMarkedObjects(t, n)
	deletePeople(t, n)
	s.requireErased(t, n)
}

// TestEraseNamesAMissingDisk checks that an erasure reports a missing disk and exits with 8. When
// the disk returns with its outdated copy of the metadata, a second erasure must leave no trace of
// the objects.
func TestEraseNamesAMissingDisk(t *testing.T) {
	n := startSingleProcess(t, harness.Options{Disks: 4})
	s := writeMarkedObjects(t, n)
	deletePeople(t, n)
	require.NoError(t, n.Stop())
	disk := n.Disks[1]
	require.DirExists(t, filepath.Join(disk, "coordinator"))
	require.NoError(t, os.Rename(disk, disk+".gone"))
	n.Run()
	require.Contains(t, erasePeople(t, n, 8), "the disk "+disk+" is not reachable")
	require.NoError(t, n.Stop())
	require.NoError(t, errors.Join(os.RemoveAll(disk), os.Rename(disk+".gone", disk)))
	n.Run()
	require.Contains(t, repeatErasure(t, n), "purged 0 objects")
	require.Empty(t, s.filesByMarker(t, n))
	require.True(t, maps.Equal(s.live, bodiesOf(t, n.AWS(), "crm")))
}

func TestEraseInACluster(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil)
	s := writeMarkedObjects(t, c.Nodes[0])
	deletePeople(t, c.Nodes[0])
	s.requireErased(t, c.Nodes...)
}

func TestEraseNamesARemovedCoordinator(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, harness.StableLeader)
	leader, followers := c.Roles()
	writeMarkedObjects(t, leader)
	removed, _ := harness.StatusOf(t, followers[0])
	operator.Run(t, leader, 0, "raft", "remove", removed.Node)
	deletePeople(t, leader)
	require.Contains(t, erasePeople(t, leader, 8), removed.Node+": its coordinator is not a member")
}

// TestEraseNamesANodeThatIsDown erases objects while one node is stopped. The erasure also
// truncates the leader's Raft log, so the node cannot catch up from that log when it returns.
func TestEraseNamesANodeThatIsDown(t *testing.T) {
	testEraseWithAbsentNode(t, func(n *harness.Node) { require.NoError(t, n.Stop()) }, (*harness.Node).Run)
}

func TestEraseNamesANodeThatHangs(t *testing.T) {
	testEraseWithAbsentNode(t, (*harness.Node).Freeze, (*harness.Node).Thaw)
}

func TestEraseWithSeparateRoles(t *testing.T) {
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 1, Args: []string{harness.StableLeader}})
	n, hung := f.Gateways()[0], f.Volumes()[0]
	s := writeMarkedObjects(t, n)
	deletePeople(t, n)
	hung.Freeze()
	require.Contains(t, erasePeople(t, n, 8), hung.Name+": nothing is erased: the node does not answer")
	hung.Thaw()
	harness.StatusShows(t, n, "a healthy store", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
	require.Contains(t, repeatErasure(t, n), "3 coordinators and 3 volumes")
	require.Empty(t, s.filesByMarker(t, slices.Collect(maps.Values(f.Nodes))...))
	require.True(t, maps.Equal(s.live, bodiesOf(t, n.AWS(harness.Retries), "crm")))
}

// TestEraseInAnUpgradedStore checks that an erasure covers the files that an older
// release wrote.
func TestEraseInAnUpgradedStore(t *testing.T) {
	t.Parallel()
	c := harness.StartClusterOfRelease(t, harness.ThirdRelease, 3)
	n := c.Nodes[0]
	s := writeMarkedObjects(t, n)
	deletePeople(t, n)
	for _, node := range c.Nodes {
		node.Set(harness.StableLeader) // the old release lacks this flag
	}
	operator.SwitchRelease(t, false, c.Nodes...)
	operator.AwaitHealthy(t, n)
	operator.Run(t, n, 0, "undo", "purge", "crm", "--erase", "--yes")
	require.Empty(t, s.filesByMarker(t, c.Nodes...))
	require.True(t, maps.Equal(s.live, bodiesOf(t, n.AWS(harness.Retries), "crm")))
}

func TestEraseNamesRemainingCopies(t *testing.T) {
	var accepts atomic.Bool
	accepts.Store(true)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !accepts.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(hook.Close)
	n := startSingleProcess(t, harness.Options{
		Args: []string{"--reach.allow=127.0.0.1/32"},
		Env:  map[string]string{"MINIKV_NOTIFY_TARGETS": fmt.Sprintf("[{name: hook, type: webhook, url: %q}]", hook.URL)},
	})
	s, c := writeMarkedObjects(t, n), n.AWS()
	operator.Run(t, n, 0, "snapshot", "add", "crm", "monthly")
	makeBucket(t, c, "archive", nil)
	_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{
		Bucket: new("archive"), Key: new("copy"), CopySource: new("crm/people/" + s.markers["key of 100000 bytes"]),
	})
	require.NoError(t, err)
	_, err = c.PutBucketNotificationConfiguration(t.Context(), &s3.PutBucketNotificationConfigurationInput{
		Bucket: new("crm"), NotificationConfiguration: &types.NotificationConfiguration{QueueConfigurations: []types.QueueConfiguration{{
			QueueArn: new("arn:minio:sqs::hook:webhook"), Events: []types.Event{"s3:ObjectRemoved:*"},
		}}},
	})
	require.NoError(t, err)
	accepts.Store(false)
	deletePeople(t, n)

	key, secret := addUser(t, n, "ann", "AdministratorAccess")
	tenant := map[string]string{"MINIKV_ENDPOINT": n.REST, "MINIKV_ACCESS_KEY": key, "MINIKV_SECRET_KEY": secret}
	refused := harness.Command(t, tenant, "undo", "purge", "crm", "--erase", "--yes")
	require.Equal(t, 6, refused.Code)
	require.Contains(t, refused.Err, "nothing was purged")
	require.Equal(t, 5, strings.Count(operator.Run(t, n, 0, "undo", "ls", "crm"), "people/"))

	old, lost := filepath.Join(n.Data, "coordinator.old-1"), filepath.Join(n.Data, "volume-1", "00000099.small.seg.lost.checked")
	require.NoError(t, errors.Join(os.Mkdir(old, 0o700), os.WriteFile(lost, nil, 0o600)))
	out := erasePeople(t, n, 8)
	for _, text := range []string{"snapshots monthly", `"archive/copy" shares data`, "the change feed of crm", old, lost} {
		require.Contains(t, out, text)
	}
	require.NoError(t, errors.Join(os.Remove(old), os.Remove(lost)))
	accepts.Store(true)
	harness.StatusShows(t, n, "the delivery", func(st ops.StatusAnswer) bool { return st.BucketWorkers[0].LagChanges == 0 })
	operator.Run(t, n, 0, "snapshot", "rm", "crm", "monthly")
	require.Contains(t, erasePeople(t, n, 8), `"archive/copy" shares data`)
	require.Len(t, harness.Get(t, c, "archive", "copy"), 100_000)

	removeBucket(t, c, "archive")
	operator.Run(t, n, 0, "undo", "purge", "archive", "--erase", "--yes")
	require.Contains(t, operator.Run(t, n, 3, "undo", "purge", "archive", "--erase", "--yes"), "add --gone")
	require.Contains(t, operator.Run(t, n, 0, "undo", "purge", "archive", "--erase", "--gone", "--yes"), "there is no bucket archive")
	require.Empty(t, s.filesByMarker(t, n))
}

// TestEraseWaitsForReads checks that a download that began before an erasure receives all its
// bytes. The erasure reports that it is incomplete until the download has ended.
func TestEraseWaitsForReads(t *testing.T) {
	n := startSingleProcess(t, harness.Options{})
	s, c := &markedObjects{markers: map[string]string{}}, n.AWS()
	body := s.body("body", 64<<20)
	makeBucket(t, c, "crm", map[string]string{"people/1": string(body)})
	download, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: new("crm"), Key: new("people/1")})
	require.NoError(t, err)
	deletePeople(t, n)
	require.Contains(t, erasePeople(t, n, 8), "a long download is in progress")
	var got bytes.Buffer
	_, err = got.ReadFrom(download.Body)
	require.NoError(t, errors.Join(err, download.Body.Close()))
	require.True(t, bytes.Equal(body, got.Bytes()))
	repeatErasure(t, n)
	require.Empty(t, s.filesByMarker(t, n))
}

func TestEraseRefusesAPausedStore(t *testing.T) {
	n := startSingleProcess(t, harness.Options{})
	s, file := writeMarkedObjects(t, n), filepath.Join(t.TempDir(), "backup")
	deletePeople(t, n)
	operator.Run(t, n, 0, "backup", file)
	require.NoError(t, n.Stop())
	require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
	operator.Run(t, n, 0, "restore", file, "--data", n.Data)
	n.Run()
	require.Regexp(t, "nothing was purged.*minikv resume", erasePeople(t, n, 8))
	require.Contains(t, s.filesByMarker(t, n), "part")
	operator.Run(t, n, 0, "resume", "--yes")
	operator.Run(t, n, 0, "undo", "purge", "--all", "--erase", "--yes")
	require.Empty(t, s.filesByMarker(t, n))
}

// TestEraseSurvivesACrash kills the server as soon as an erasure has changed the files of the Raft
// log, the database and the snapshots, in turn. No other object may be lost, and a repeated erasure
// must succeed.
func TestEraseSurvivesACrash(t *testing.T) {
	n := startSingleProcess(t, harness.Options{})
	s := writeMarkedObjects(t, n)
	deletePeople(t, n)
	for _, pattern := range []string{"log/*.wal", "state/*", "snapshots/*"} {
		list := func() []string {
			names, _ := filepath.Glob(filepath.Join(n.Data, "coordinator", pattern))
			return names
		}
		before := list()
		var wg sync.WaitGroup
		wg.Go(func() { n.CLI(t, "undo", "purge", "crm/people/", "--erase", "--yes") })
		require.Eventually(t, func() bool { return !slices.Equal(before, list()) }, time.Minute, time.Millisecond)
		n.Kill()
		wg.Wait()
		n.Run()
		require.True(t, maps.Equal(s.live, bodiesOf(t, n.AWS(), "crm")))
	}
	repeatErasure(t, n)
	require.Empty(t, s.filesByMarker(t, n))
	operator.RequireIntact(t, n)
}
