//go:build e2e

package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/internal/ops"
)

// TestPausedStoreDeletesNothing gives work to the workers that delete data: lifecycle rules for
// objects and uploads, the deletion queue, the trimming of the history, the volume's collector,
// replication, and the retention of the repository. The others have tests of their own:
//
//	TTLs                  TestRestorePausesTTLExpiry
//	moved shards          TestNothingIsEvictedAfterARestore
//	interrupted writes    TestRestartFreesAnInterruptedUploadUnlessTheStoreWasRestored
//	erasure               TestEraseRefusesAPausedStore
//	conversion            TestRestorePausesAConversion
//	standbys              TestRestoredSitesAreBehindOrDiverged
//	the move from MinIO   TestRestoredStoreLosesNothingOfAMove
func TestPausedStoreDeletesNothing(t *testing.T) {
	forEachRestore(t, func(t *testing.T, r repository, restore restoreFunc) {
		r.env = map[string]string{"MINIKV_REACH_ALLOW": "127.0.0.1"}
		n, remote := r.newStore(), startServer(t)
		giveWorkToDeleters(t, n, remote)
		backUp(t, n)
		n = r.serve(restore(n), append([]string{"--lifecycle.day=100ms", "--backup.keep=last=1"}, eagerCollection...)...)
		files := filesIn(t, r.url)
		run(t, n, 0, "undo", "set", "--default", "1s", "--yes")
		remove(t, n, "copied", "key")
		run(t, n, 0, "repo", "adopt", "--force")
		require.Empty(t, backUp(t, n).Expired)
		require.Contains(t, n.CLI(t, "repo", "backup", "--drop-damaged", "--yes").Err, "minikv resume")
		awaitCollection(t, n)

		st := harness.StatusShows(t, n, "counts", func(st ops.StatusAnswer) bool { return st.Counts != nil })
		require.EqualValues(t, 1, st.Counts.Uploads)
		wantBlobs := 5 // expired, the part, soft-deleted, queued, and the one after the backup
		if filepath.Base(t.Name()) == "repository" {
			wantBlobs = 3
		}
		require.EqualValues(t, wantBlobs, st.Volumes[0].Blobs)
		require.Equal(t, []string{"key"}, harness.ListKeys(t, n.AWS(), "expired"))
		require.Equal(t, []string{"key"}, harness.ListKeys(t, remote.AWS(), "copied"))
		for name := range files {
			require.FileExists(t, filepath.Join(r.url, name))
		}

		run(t, n, 0, "resume", "--yes")
		run(t, n, 0, "replicate", "resume", "copied")
		require.NotEmpty(t, backUp(t, n).Expired)
		harness.StatusShows(t, n, "all of it is deleted", func(st ops.StatusAnswer) bool { return st.Volumes[0].Blobs == 0 })
		await(t, "the delete reaches the remote", func() bool { return len(harness.ListKeys(t, remote.AWS(), "copied")) == 0 })
	})
}

func giveWorkToDeleters(t *testing.T, n, remote *harness.Node) {
	c, body := n.AWS(), harness.Noise(1, 100<<10)
	for _, bucket := range []string{"expired", "data"} {
		createBucket(t, c, bucket, false)
	}
	put(t, n, "expired", "key", body)
	harness.NewUpload(t, c, new("expired"), "upload").Must(1, body)
	succeeds(t)(c.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: new("expired"), LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{Prefix: new("")},
			Expiration:                     &types.LifecycleExpiration{Days: new(int32(1))},
			AbortIncompleteMultipartUpload: &types.AbortIncompleteMultipartUpload{DaysAfterInitiation: new(int32(1))},
		}}},
	}))
	put(t, n, "data", "queued", body)
	remove(t, n, "data", "queued")
	run(t, n, 0, "undo", "purge", "data", "--yes")
	put(t, n, "data", "soft-deleted", body)
	remove(t, n, "data", "soft-deleted")

	createBucket(t, c, "copied", true)
	run(t, n, 0, "replicate", "add", "copied", remote.S3, "--remote-access-key", harness.RootUser, "--remote-secret-key", harness.RootPassword)
	put(t, n, "copied", "key", []byte("inline"))
	run(t, n, 0, "replicate", "wait", "copied")
}

func TestRestorePausesAConversion(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Disks: 4, Args: []string{"--code", "off"}})
	putMany(t, n, "data", 4, 2<<20)
	run(t, n, 0, "pool", "add", "--default")
	run(t, n, 0, "convert", "start", "--limit", "64KiB", "--no-backup", "--yes")
	restoreMetadata(t, n, operator.TakeBackup(t, n))
	n.Run()
	require.Equal(t, ops.ConvertPaused, answer[ops.ConvertStatusAnswer](t, n, 0, "convert", "status").State)
	require.Contains(t, n.CLI(t, "convert", "resume").Err, "minikv resume")
}

func restoreMetadata(t *testing.T, n *harness.Node, file string) {
	require.NoError(t, n.Stop())
	for _, disk := range append([]string{n.Data}, n.Disks...) {
		require.NoError(t, os.RemoveAll(filepath.Join(disk, "coordinator")))
	}
	ran := harness.Command(t, nil, "restore", file, "--data", n.Data)
	require.Zero(t, ran.Code, ran.Err)
}

// restoreFunc stops a node, restores its present state, and returns the data directory.
type restoreFunc func(*harness.Node) string

func forEachRestore(t *testing.T, test func(*testing.T, repository, restoreFunc)) {
	t.Parallel()
	t.Run("metadata", func(t *testing.T) {
		t.Parallel()
		test(t, inDirectory(t), func(n *harness.Node) string {
			file := operator.TakeBackup(t, n)
			put(t, n, "data", "after-the-backup", harness.Noise(1, 100<<10))
			restoreMetadata(t, n, file)
			return n.Data
		})
	})
	t.Run("repository", func(t *testing.T) {
		t.Parallel()
		r := inDirectory(t)
		test(t, r, func(n *harness.Node) string {
			require.NoError(t, n.Stop())
			return r.restore()
		})
	})
}
