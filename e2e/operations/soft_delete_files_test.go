package operations

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
	"minikv/internal/testenv"
)

// These tests search the data directories for what undo purge --erase has removed.

// secrets are random texts in the objects below crm/people/, which compression hardly changes.
type secrets struct {
	markers map[string]string // by what they are in
	live    map[string]string // the bodies of the other objects
}

func (s *secrets) marker(what string) string {
	s.markers[what] = rand.Text()
	return s.markers[what]
}

// body has its marker in every piece of a stripe.
func (s *secrets) body(what string, size int) []byte {
	b, marker := harness.Noise(uint64(size), size), s.marker(what)
	for at := 0; at+len(marker) <= size; at += 8192 {
		copy(b[at:], marker)
	}
	return b
}

// plant writes inline, staged, small, large and multipart objects between others, into a bucket
// with a change feed.
func plant(t *testing.T, n *harness.Node) *secrets {
	s, c, ctx := &secrets{map[string]string{}, map[string]string{}}, n.AWS(harness.Retries), t.Context()
	watchedBucket(t, n, "crm")
	for _, size := range []int{200, 3000, 100_000, 3 << 20} {
		what := fmt.Sprintf(" of %d bytes", size)
		_, err := c.PutObject(ctx, &s3.PutObjectInput{
			Bucket: new("crm"), Key: new("people/" + s.marker("key"+what)), Body: bytes.NewReader(s.body("body"+what, size)),
			Metadata: map[string]string{"name": s.marker("metadata" + what)}, Tagging: new("name=" + s.marker("tag"+what)),
		})
		require.NoError(t, err)
		s.live[fmt.Sprint("orders/", size)] = string(harness.Noise(uint64(size)+1, size))
		putAll(t, c, "crm", s.live)
	}
	key := "people/" + s.marker("key of an upload")
	up, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: new("crm"), Key: &key})
	require.NoError(t, err)
	part, err := c.UploadPart(ctx, &s3.UploadPartInput{
		Bucket: new("crm"), Key: &key, UploadId: up.UploadId, PartNumber: new(int32(1)), Body: bytes.NewReader(s.body("part", 1<<20)),
	})
	require.NoError(t, err)
	_, err = c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: new("crm"), Key: &key, UploadId: up.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{PartNumber: new(int32(1)), ETag: part.ETag}}},
	})
	require.NoError(t, err)
	deleteAll(t, c, "crm", key)
	undoCLI(t, n, 0, "undelete", "crm/"+key, "--exact", "--yes") // the job's record has the key
	return s
}

func deletePeople(t *testing.T, n *harness.Node) {
	c := n.AWS(harness.Retries)
	deleteAll(t, c, "crm", slices.DeleteFunc(harness.ListKeys(t, c, "crm"), func(k string) bool { return !strings.HasPrefix(k, "people/") })...)
}

func eachFile(t *testing.T, nodes []*harness.Node, f func(path string)) {
	for _, n := range nodes {
		for _, dir := range slices.Compact(append([]string{n.Data}, n.Disks...)) {
			require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
				if err == nil && d.Type().IsRegular() {
					f(path)
				}
				if errors.Is(err, fs.ErrNotExist) {
					return nil
				}
				return err
			}))
		}
	}
}

// found returns the files that have each marker.
func (s *secrets) found(t *testing.T, nodes ...*harness.Node) map[string][]string {
	found := map[string][]string{}
	eachFile(t, nodes, func(path string) {
		b, _ := os.ReadFile(path) // it may be gone
		b = bytes.TrimRight(b, "\x00")
		for what, marker := range s.markers {
			// Tables share the prefixes of keys, and compression may replace a few bytes of a marker.
			if slices.ContainsFunc([]int{2, 10, 18}, func(at int) bool { return bytes.Contains(b, []byte(marker[at:at+8])) }) {
				found[what] = append(found[what], path)
			}
		}
	})
	return found
}

// metadataFiles returns the files in which compression could hide a marker.
func metadataFiles(t *testing.T, nodes ...*harness.Node) (paths []string) {
	eachFile(t, nodes, func(path string) {
		if name := filepath.Base(path); strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".wal") || strings.HasPrefix(name, "MANIFEST") {
			paths = append(paths, path)
		}
	})
	return paths
}

func erasePeople(t *testing.T, n *harness.Node, code int) string {
	t.Helper()
	return undoCLI(t, n, code, "undo", "purge", "crm/people/", "--erase", "--yes")
}

// requireErased erases while a client writes, and checks the files and the other objects, also
// after a crash.
func (s *secrets) requireErased(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	n, c := nodes[0], nodes[0].AWS(harness.Retries)
	require.ElementsMatch(t, slices.Collect(maps.Keys(s.markers)), slices.Collect(maps.Keys(s.found(t, nodes...))), "before the erasure")
	before := metadataFiles(t, nodes...)
	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			key, body := fmt.Sprint("busy/", i%50), harness.Noise(uint64(i), 100+i%3*3000)
			if assert.NoError(t, harness.PutKey(t.Context(), c, "crm", key, body)) {
				s.live[key] = string(body)
			}
		}
	})
	r := n.Ask(t, "undo", "purge", "crm/people/", "--erase", "--yes")
	stop()
	wg.Wait()
	require.Zero(t, r.Code, r.Out+r.Err)
	require.Contains(t, r.Out, "are not overwritten")
	require.Empty(t, s.found(t, nodes...))
	for _, path := range before {
		require.NoFileExists(t, path)
	}
	require.True(t, maps.Equal(s.live, bodiesOf(t, c, "crm")))
	restartAll(t, nodes)
	require.True(t, maps.Equal(s.live, bodiesOf(t, c, "crm")))
	requireSound(t, n)
	require.Empty(t, s.found(t, nodes...))
}

func restartAll(t *testing.T, nodes []*harness.Node) {
	for _, n := range nodes {
		n.Kill()
	}
	for _, n := range nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range nodes {
		n.WaitReady()
	}
	harness.StatusShows(t, nodes[0], "a healthy store", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
}

func startWithFiles(t *testing.T, opts harness.Options) *harness.Node {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("looks into the data directory of a single process")
	}
	opts.Args = append(opts.Args, "--ballast.size=1MiB")
	return harness.Start(t, opts)
}

func TestEraseOnOneDisk(t *testing.T) {
	n := startWithFiles(t, harness.Options{})
	s := plant(t, n)
	erasePeople(t, n, 8) // leaves a snapshot of the objects, which still exist
	n.Restart()          // leaves a torn tail, and the results of a dead gateway
	deletePeople(t, n)
	aside := filepath.Join(n.Data, "coordinator", "snapshots", fmt.Sprintf("%020d-%020d-1.bad", 1, 1))
	require.NoError(t, errors.Join(os.Mkdir(aside, 0o700), os.WriteFile(filepath.Join(aside, "META"), []byte(s.marker("damaged snapshot")), 0o600)))
	s.requireErased(t, n)
}

func TestEraseOnFourDisks(t *testing.T) {
	testenv.Part(t, "undo")
	n := startWithFiles(t, harness.Options{Disks: 4})
	s := plant(t, n)
	deletePeople(t, n)
	s.requireErased(t, n)
}

// The disk returns with a copy of the metadata that another disk has replaced meanwhile.
func TestEraseNamesAMissingDisk(t *testing.T) {
	testenv.Part(t, "undo")
	n := startWithFiles(t, harness.Options{Disks: 4})
	s := plant(t, n)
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
	require.Contains(t, erasePeople(t, n, 0), "purged 0 objects")
	require.Empty(t, s.found(t, n))
	require.True(t, maps.Equal(s.live, bodiesOf(t, n.AWS(), "crm")))
}

func TestEraseInACluster(t *testing.T) {
	testenv.Part(t, "undo")
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, "--ballast.size=1MiB")
	s := plant(t, c.Nodes[0])
	deletePeople(t, c.Nodes[0])
	s.requireErased(t, c.Nodes...)
}

func TestEraseNamesARemovedCoordinator(t *testing.T) {
	testenv.Part(t, "undo")
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, "--ballast.size=1MiB")
	leader, followers := c.Roles()
	plant(t, leader)
	removed, _ := harness.StatusOf(t, followers[0])
	undoCLI(t, leader, 0, "raft", "remove", removed.Node)
	deletePeople(t, leader)
	require.Contains(t, erasePeople(t, leader, 8), removed.Node+": its coordinator is not a member")
}

func TestEraseNamesVersionsBehindADeleteMarker(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--soft-delete.period=off"}})
	makeBucket(t, n.AWS(), "crm", nil)
	_, err := n.AWS().PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: new("crm"), VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled},
	})
	require.NoError(t, err)
	_, err = n.AWS().PutObject(t.Context(), &s3.PutObjectInput{Bucket: new("crm"), Key: new("people/1"), Body: strings.NewReader("x")})
	require.NoError(t, err)
	_, err = n.AWS().DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new("crm"), Key: new("people/1")})
	require.NoError(t, err)
	require.Contains(t, erasePeople(t, n, 8), "1 versions of deleted keys")
}

// The node returns to a leader whose log no longer reaches back to its own.
func TestEraseNamesANodeThatIsDown(t *testing.T) {
	eraseWithout(t, func(n *harness.Node) { require.NoError(t, n.Stop()) }, (*harness.Node).Run)
}

func TestEraseNamesANodeThatHangs(t *testing.T) {
	eraseWithout(t, (*harness.Node).Freeze, (*harness.Node).Thaw)
}

func eraseWithout(t *testing.T, leave, comeBack func(*harness.Node)) {
	testenv.Part(t, "undo")
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, "--ballast.size=1MiB")
	_, followers := c.Roles()
	n, down := followers[0], followers[1]
	s := plant(t, n)
	leave(down)
	deletePeople(t, n)
	require.Contains(t, erasePeople(t, n, 8), down.Name+": nothing is erased: the node does not answer")
	comeBack(down)
	harness.StatusShows(t, n, "a healthy store", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
	require.Contains(t, erasePeople(t, n, 0), "3 coordinators and 3 volumes")
	require.Empty(t, s.found(t, c.Nodes...))
	restartAll(t, c.Nodes)
	require.True(t, maps.Equal(s.live, bodiesOf(t, down.AWS(harness.Retries), "crm")))
	requireSound(t, n)
}

func TestEraseWithSeparateRoles(t *testing.T) {
	testenv.Part(t, "undo")
	t.Parallel()
	f := harness.StartFleet(t, harness.Plan{Coordinators: 3, Volumes: 3, Gateways: 1})
	n, hung := f.Gateways()[0], f.Volumes()[0]
	s := plant(t, n)
	deletePeople(t, n)
	hung.Freeze()
	require.Contains(t, erasePeople(t, n, 8), hung.Name+": nothing is erased: the node does not answer")
	hung.Thaw()
	harness.StatusShows(t, n, "a healthy store", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
	require.Contains(t, erasePeople(t, n, 0), "3 coordinators and 3 volumes")
	require.Empty(t, s.found(t, slices.Collect(maps.Values(f.Nodes))...))
	require.True(t, maps.Equal(s.live, bodiesOf(t, n.AWS(harness.Retries), "crm")))
}

// Older nodes are named, and the format level stays.
func TestEraseNamesAnOlderRelease(t *testing.T) {
	testenv.Part(t, "undo")
	t.Parallel()
	c := harness.StartReleaseCluster(t, 3, "--ballast.size=1MiB")
	upgrade := func(n *harness.Node) {
		require.NoError(t, n.Stop())
		n.SetRelease(false)
		n.Run()
	}
	n := c.Nodes[0]
	s := plant(t, n)
	deletePeople(t, n)
	upgrade(n)
	upgrade(c.Nodes[1])
	before, _ := harness.StatusOf(t, n)
	erase := func(code int) string { return undoCLI(t, n, code, "undo", "purge", "crm", "--erase", "--yes") }
	undoCLI(t, n, 0, "raft", "transfer", "n3")
	require.Contains(t, erase(8), "nothing was purged")
	undoCLI(t, n, 0, "raft", "transfer", "n1")
	require.Contains(t, erase(8), "n3: nothing is erased, because its version")
	upgrade(c.Nodes[2])
	require.Contains(t, erase(8), "run minikv format raise")
	after, _ := harness.StatusOf(t, n)
	require.Equal(t, before.Level, after.Level)
	undoCLI(t, n, 0, "format", "raise")
	erase(0)
	require.Empty(t, s.found(t, c.Nodes...))
	require.True(t, maps.Equal(s.live, bodiesOf(t, n.AWS(harness.Retries), "crm")))
}

func TestEraseNamesWhatStays(t *testing.T) {
	testenv.Part(t, "undo")
	var accepts atomic.Bool
	accepts.Store(true)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !accepts.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	t.Cleanup(hook.Close)
	n := startWithFiles(t, harness.Options{
		Args: []string{"--reach.allow=127.0.0.1/32"},
		Env:  map[string]string{"MINIKV_NOTIFY_TARGETS": fmt.Sprintf("[{name: hook, type: webhook, url: %q}]", hook.URL)},
	})
	s, c := plant(t, n), n.AWS()
	undoCLI(t, n, 0, "snapshot", "add", "crm", "monthly")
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
	require.Equal(t, 5, strings.Count(undoCLI(t, n, 0, "undo", "ls", "crm"), "people/"))

	old, lost := filepath.Join(n.Data, "coordinator.old-1"), filepath.Join(n.Data, "volume-1", "00000099.small.seg.lost.checked")
	require.NoError(t, errors.Join(os.Mkdir(old, 0o700), os.WriteFile(lost, nil, 0o600)))
	out := erasePeople(t, n, 8)
	for _, text := range []string{"snapshots monthly", `"archive/copy" shares data`, "the change feed of crm", old, lost} {
		require.Contains(t, out, text)
	}
	require.NoError(t, errors.Join(os.Remove(old), os.Remove(lost)))
	accepts.Store(true)
	harness.StatusShows(t, n, "the delivery", func(st ops.StatusAnswer) bool { return st.BucketWorkers[0].LagChanges == 0 })
	undoCLI(t, n, 0, "snapshot", "rm", "crm", "monthly")
	require.Contains(t, erasePeople(t, n, 8), `"archive/copy" shares data`)
	require.Len(t, harness.Get(t, c, "archive", "copy"), 100_000)

	removeBucket(t, c, "archive")
	undoCLI(t, n, 0, "undo", "purge", "archive", "--erase", "--yes")
	require.Contains(t, undoCLI(t, n, 3, "undo", "purge", "archive", "--erase", "--yes"), "add --gone")
	require.Contains(t, undoCLI(t, n, 0, "undo", "purge", "archive", "--erase", "--gone", "--yes"), "there is no bucket archive")
	require.Empty(t, s.found(t, n))
}

// A download that has begun gets all its bytes.
func TestEraseWaitsForReads(t *testing.T) {
	testenv.Part(t, "undo")
	n := startWithFiles(t, harness.Options{})
	s, c := &secrets{markers: map[string]string{}}, n.AWS()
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
	erasePeople(t, n, 0)
	require.Empty(t, s.found(t, n))
}

func TestEraseRefusesAPausedStore(t *testing.T) {
	testenv.Part(t, "undo")
	n := startWithFiles(t, harness.Options{})
	s, file := plant(t, n), filepath.Join(t.TempDir(), "backup")
	deletePeople(t, n)
	undoCLI(t, n, 0, "backup", file)
	require.NoError(t, n.Stop())
	require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
	undoCLI(t, n, 0, "restore", file, "--data", n.Data)
	n.Run()
	require.Regexp(t, "nothing was purged.*minikv resume", erasePeople(t, n, 8))
	require.Contains(t, s.found(t, n), "part")
	undoCLI(t, n, 0, "resume")
	undoCLI(t, n, 0, "undo", "purge", "--all", "--erase", "--yes")
	require.Empty(t, s.found(t, n))
}

// The server is killed when each step of an erasure has left its first file.
func TestEraseSurvivesACrash(t *testing.T) {
	testenv.Part(t, "undo")
	n := startWithFiles(t, harness.Options{})
	s := plant(t, n)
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
	erasePeople(t, n, 0)
	require.Empty(t, s.found(t, n))
	requireSound(t, n)
}

func TestCompactWithDeadZero(t *testing.T) {
	n := startWithFiles(t, harness.Options{Args: []string{"--queue.delay=0s", "--soft-delete.period=off"}})
	c := n.AWS()
	makeBucket(t, c, "crm", map[string]string{"people/1": string(harness.ForVolumes("ann")), "orders/1": string(harness.Noise(1, 200_000))})
	deletePeople(t, n)
	harness.StatusShows(t, n, "the deletion", func(st ops.StatusAnswer) bool { return st.Volumes[0].Blobs == 1 })
	n.Restart() // seals the segment
	require.Zero(t, undoJSON[ops.CompactAnswer](t, n, "compact").Volumes[0].CopiedBytes)
	require.EqualValues(t, 200_000, undoJSON[ops.CompactAnswer](t, n, "compact", "--dead", "0").Volumes[0].CopiedBytes)
}
