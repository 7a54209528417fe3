//go:build e2e

package softdelete

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// The tests in this file search the data directories for traces of the objects that minikv undo
// purge --erase has removed.

// markedObjects describes the test objects in the bucket crm. Those below people/ contain markers,
// which are random strings that a test can search for in files. Compression hardly changes a random
// string.
type markedObjects struct {
	markers map[string]string // by a description of where the marker is stored
	live    map[string]string // the bodies of the objects that must survive, by key
}

func (s *markedObjects) marker(what string) string {
	s.markers[what] = rand.Text()
	return s.markers[what]
}

// body returns random data that repeats a new marker every 8 KiB, so that every data piece of a
// stripe contains it.
func (s *markedObjects) body(what string, size int) []byte {
	b, marker := harness.Noise(uint64(size), size), s.marker(what)
	for at := 0; at+len(marker) <= size; at += 8192 {
		copy(b[at:], marker)
	}
	return b
}

// writeMarkedObjects creates the bucket crm with a change feed. It writes inline, staged, small,
// large and multipart objects with markers below people/, interleaved with objects that must
// survive.
func writeMarkedObjects(t *testing.T, n *harness.Node) *markedObjects {
	s, c, ctx := &markedObjects{map[string]string{}, map[string]string{}}, n.AWS(harness.Retries), t.Context()
	operator.WatchedBucket(t, n, "crm")
	for _, size := range []int{200, 3000, 100_000, 3 << 20} {
		what := fmt.Sprintf(" of %d bytes", size)
		_, err := c.PutObject(ctx, &s3.PutObjectInput{
			Bucket: new("crm"), Key: new("people/" + s.marker("key"+what)), Body: bytes.NewReader(s.body("body"+what, size)),
			Metadata: map[string]string{"name": s.marker("metadata" + what)}, Tagging: new("name=" + s.marker("tag"+what)),
		})
		require.NoError(t, err)
		s.live[fmt.Sprint("orders/", size)] = string(harness.Noise(uint64(size)+1, size))
		s3test.PutAll(t, c, "crm", s.live)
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
	s3test.DeleteAll(t, c, "crm", key)
	// The undelete leaves the marked key in the record of a restore job, which must be erased too.
	operator.Run(t, n, 0, "undelete", "crm/"+key, "--exact", "--yes")
	return s
}

func deletePeople(t *testing.T, n *harness.Node) {
	c := n.AWS(harness.Retries)
	s3test.DeleteAll(t, c, "crm", slices.DeleteFunc(harness.ListKeys(t, c, "crm"), func(k string) bool { return !strings.HasPrefix(k, "people/") })...)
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

// filesByMarker searches the nodes' data directories. It returns the paths of the files that
// contain each marker, keyed by the marker's description.
func (s *markedObjects) filesByMarker(t *testing.T, nodes ...*harness.Node) map[string][]string {
	found := map[string][]string{}
	eachFile(t, nodes, func(path string) {
		// The running server may have deleted the file.
		b, _ := os.ReadFile(path)
		b = bytes.TrimRight(b, "\x00")
		for what, marker := range s.markers {
			// Search for fragments of the marker, because Pebble's tables omit the prefix that a key shares
			// with its predecessor, and compression may replace a few bytes.
			if slices.ContainsFunc([]int{2, 10, 18}, func(at int) bool { return bytes.Contains(b, []byte(marker[at:at+8])) }) {
				found[what] = append(found[what], path)
			}
		}
	})
	return found
}

// metadataFiles returns the paths of the nodes' tables, logs and manifests. Compression could hide
// a marker in these files, so tests check that an erasure deletes them.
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
	return operator.Run(t, n, code, "undo", "purge", "crm/people/", "--erase", "--yes")
}

// repeatErasure completes an erasure whose purge has left nothing, as the command advises.
func repeatErasure(t *testing.T, n *harness.Node) string {
	t.Helper()
	return operator.Run(t, n, 0, "undo", "purge", "crm/people/", "--erase", "--gone", "--yes")
}

// requireErased erases the objects below crm/people/ while a client writes. It checks that no file
// contains a marker and that all other objects are intact, both before and after a crash of all
// nodes.
func (s *markedObjects) requireErased(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	n, c := nodes[0], nodes[0].AWS(harness.Retries)
	require.ElementsMatch(t, slices.Collect(maps.Keys(s.markers)), slices.Collect(maps.Keys(s.filesByMarker(t, nodes...))), "before the erasure")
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
	require.Empty(t, s.filesByMarker(t, nodes...))
	for _, path := range before {
		require.NoFileExists(t, path)
	}
	require.True(t, maps.Equal(s.live, bodiesOf(t, c, "crm")))
	restartAll(t, nodes)
	require.True(t, maps.Equal(s.live, bodiesOf(t, c, "crm")))
	operator.RequireIntact(t, n)
	require.Empty(t, s.filesByMarker(t, nodes...))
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

// startSingleProcess marks the test as parallel, and starts a server whose data directory the test
// can inspect. It skips the test if the harness would start a cluster instead.
func startSingleProcess(t *testing.T, opts harness.Options) *harness.Node {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("looks into the data directory of a single process")
	}
	return harness.Start(t, opts)
}

func TestEraseOnOneDisk(t *testing.T) {
	n := startSingleProcess(t, harness.Options{})
	s := writeMarkedObjects(t, n)
	// The objects still exist, so this erasure writes a Raft snapshot that contains them.
	erasePeople(t, n, 8)
	// The crash leaves a torn log tail, and the stored command results of a dead gateway.
	n.Restart()
	deletePeople(t, n)
	quarantined := filepath.Join(n.Data, "coordinator", "snapshots", fmt.Sprintf("%020d-%020d-1.bad", 1, 1))
	require.NoError(t, errors.Join(os.Mkdir(quarantined, 0o700), os.WriteFile(filepath.Join(quarantined, "META"), []byte(s.marker("damaged snapshot")), 0o600)))
	s.requireErased(t, n)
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

// testEraseWithAbsentNode erases objects in a cluster after leave has made one node unavailable.
// The erasure must report that node, and must succeed after comeBack.
func testEraseWithAbsentNode(t *testing.T, leave, comeBack func(*harness.Node)) {
	t.Parallel()
	c := harness.StartCluster(t, 3, nil, harness.StableLeader)
	_, followers := c.Roles()
	n, down := followers[0], followers[1]
	s := writeMarkedObjects(t, n)
	leave(down)
	deletePeople(t, n)
	require.Contains(t, erasePeople(t, n, 8), down.Name+": nothing is erased: the node does not answer")
	comeBack(down)
	harness.StatusShows(t, n, "a healthy store", func(st ops.StatusAnswer) bool { return st.Health == ops.Healthy })
	require.Contains(t, repeatErasure(t, n), "3 coordinators and 3 volumes")
	require.Empty(t, s.filesByMarker(t, c.Nodes...))
	restartAll(t, c.Nodes)
	require.True(t, maps.Equal(s.live, bodiesOf(t, down.AWS(harness.Retries), "crm")))
	operator.RequireIntact(t, n)
}

func TestCompactWithDeadZero(t *testing.T) {
	n := startSingleProcess(t, harness.Options{Args: []string{"--queue.delay=0s", "--soft-delete.period=off"}})
	c := n.AWS()
	objects := map[string]string{"people/1": string(harness.ForVolumes("ann"))}
	for i := range uint64(4) { // these are small enough to share a segment with it
		objects[fmt.Sprint("orders/", i)] = string(harness.Noise(i, 50_000))
	}
	makeBucket(t, c, "crm", objects)
	deletePeople(t, n)
	harness.StatusShows(t, n, "the deletion", func(st ops.StatusAnswer) bool { return st.Volumes[0].Blobs == 4 })
	// The restart seals the active segment, so that it can be compacted.
	n.Restart()
	require.Zero(t, operator.RunJSON[ops.CompactAnswer](t, n, "compact").Volumes[0].CopiedBytes)
	require.EqualValues(t, 200_000, operator.RunJSON[ops.CompactAnswer](t, n, "compact", "--dead", "0").Volumes[0].CopiedBytes)
}
