//go:build e2e

package metadata

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// TestRestorePausesDeletion checks that after a metadata backup is restored, lifecycle rules and
// garbage collection delete nothing until the operator runs minikv resume.
func TestRestorePausesDeletion(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("looks into the data directory of a single process")
	}
	n := harness.Start(t, harness.Options{})
	c, bucket := n.AWS(), n.Bucket(t)
	harness.NewUpload(t, c, &bucket, "upload")
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "ruled", nil))
	_, err := c.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: &bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{Prefix: aws.String("")},
			Expiration:                     &types.LifecycleExpiration{Days: aws.Int32(1)},
			AbortIncompleteMultipartUpload: &types.AbortIncompleteMultipartUpload{DaysAfterInitiation: aws.Int32(1)},
		}}},
	})
	require.NoError(t, err)
	run := func(args ...string) string {
		t.Helper()
		r := n.CLI(t, args...)
		require.Zero(t, r.Code, r.Err)
		return r.Out
	}
	run("user", "add", "alice")
	run("kms", "add", "invoices")
	file := filepath.Join(t.TempDir(), "backup")
	run("backup", file)
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "later", harness.Noise(1, 100<<10)))
	require.NoError(t, n.Stop())
	require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
	r := harness.Command(t, nil, "restore", file, "--data", n.Data)
	require.Zero(t, r.Code, r.Err)
	for _, text := range []string{"until you run minikv resume", "policies: alice\n", "KMS keys: invoices\n", "lifecycle rules: " + bucket + "\n", "legal holds"} {
		require.Contains(t, r.Out, text)
	}

	n.Set("--lifecycle.day=100ms", "--epoch.interval=20ms", "--collect.interval=100ms")
	n.Run()
	st := harness.StatusShows(t, n, "counts", func(st ops.StatusAnswer) bool { return st.Counts != nil })
	first := st.Epoch
	st = harness.StatusShows(t, n, "the horizon passes the restore", func(st ops.StatusAnswer) bool { return st.Horizon > first+20 })
	require.True(t, st.ExpiryPaused && st.CollectionPaused)
	require.Contains(t, strings.Join(st.Notes, "\n"), "until you run minikv resume")
	require.Equal(t, []uint64{1, 1, 1}, []uint64{st.Counts.Objects, st.Counts.Uploads, st.Volumes[0].Blobs})

	require.Contains(t, run("resume", "--keep-unreferenced"), "blobs are kept")
	st = harness.StatusShows(t, n, "what is due expires", func(st ops.StatusAnswer) bool { return st.Counts.Objects+st.Counts.Uploads == 0 })
	require.EqualValues(t, 1, st.Volumes[0].Blobs)
	run("resume", "--yes")
	st = harness.StatusShows(t, n, "the blob is collected", func(st ops.StatusAnswer) bool { return st.Volumes[0].Blobs == 0 })
	require.NotContains(t, strings.Join(st.Notes, "\n"), "restored")
}

// TestRestorePausesDeletionQueueOfBackup checks that a restored, paused store keeps the blobs that
// were in the backup's deletion queue, so that an older backup can still be restored. The store
// frees only the data that clients delete after the restore.
func TestRestorePausesDeletionQueueOfBackup(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("looks into the data directory of a single process")
	}
	n := harness.Start(t, harness.Options{Args: []string{"--soft-delete.period", "off"}})
	c, bucket, body := n.AWS(harness.Retries), n.Bucket(t), harness.Noise(1, 100<<10)
	put := func(key string) { require.NoError(t, harness.PutKey(t.Context(), c, bucket, key, body)) }
	remove := func(key string) {
		_, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
		require.NoError(t, err)
	}
	backup := func() string {
		file := filepath.Join(t.TempDir(), "backup")
		require.Zero(t, n.CLI(t, "backup", file).Code)
		return file
	}
	restore := func(file string) {
		require.NoError(t, n.Stop())
		require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
		require.Zero(t, harness.Command(t, nil, "restore", file, "--data", n.Data).Code)
		n.Run()
	}
	put("plain")
	parts := harness.NewUpload(t, c, &bucket, "parts")
	parts.Must(1, body)
	_, err := parts.Complete()
	require.NoError(t, err)
	right := backup()
	remove("plain")
	remove("parts")
	wrong := backup()

	n.Set("--queue.delay", "0s")
	restore(wrong)
	put("new")
	remove("new")
	st := harness.StatusShows(t, n, "the client's delete frees its blob", func(st ops.StatusAnswer) bool {
		return st.Counts != nil && st.Counts.Queued <= 2 && st.Volumes[0].Blobs <= 2
	})
	require.EqualValues(t, 2, st.Counts.Queued)
	restore(right)
	require.Equal(t, body, harness.Get(t, c, bucket, "plain"))
	require.Equal(t, body, harness.Get(t, c, bucket, "parts"))

	restore(wrong)
	require.Zero(t, n.CLI(t, "resume").Code)
	harness.StatusShows(t, n, "the queue is collected", func(st ops.StatusAnswer) bool { return st.Volumes[0].Blobs == 0 })
}

// TestRestoreAsRootKeepsTheOwner checks that when root runs minikv restore, the new files belong to
// the owner of the data directory, so that the service can still start.
func TestRestoreAsRootKeepsTheOwner(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	if harness.Tiers() || os.Geteuid() != 0 || os.Chown(data, 1234, 4321) != nil {
		t.Skip("needs root, and a single process")
	}
	n, file := harness.Start(t, harness.Options{}), filepath.Join(t.TempDir(), "backup")
	require.Zero(t, n.CLI(t, "backup", file).Code)
	for _, from := range [][]string{{file}, {"--from-coordinator", data, "--yes"}} {
		r := harness.Command(t, nil, append([]string{"restore", "--data", data}, from...)...)
		require.Zero(t, r.Code, r.Err)
		require.Contains(t, r.Out, "minikv resume")
		require.NoError(t, filepath.Walk(data, func(name string, fi fs.FileInfo, err error) error {
			if err == nil && (fi.Sys().(*syscall.Stat_t).Uid != 1234 || fi.Sys().(*syscall.Stat_t).Gid != 4321) {
				err = fmt.Errorf("%s has another owner", name)
			}
			return err
		}))
	}
}
