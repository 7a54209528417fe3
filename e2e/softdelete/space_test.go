//go:build e2e && long

package softdelete

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

// addAccount creates an account, and returns an S3 client with the credentials of the account's
// root.
func addAccount(t *testing.T, n *harness.Node, name string) *s3.Client {
	// The output has the form "access key ID secret key SECRET".
	words := strings.Fields(operator.Run(t, n, 0, "account", "add", name))
	return n.AWSAs(words[2], words[5], harness.Retries)
}

// awaitTrimmer waits until the leader has made a pass over the soft delete histories. To detect
// that, it deletes an object in a separate bucket with a period of one second, and waits until that
// object is dropped from the history.
func awaitTrimmer(t *testing.T, n *harness.Node) {
	c, bucket := n.AWS(harness.Retries), "short-period"
	makeBucket(t, c, bucket, map[string]string{"a": ""})
	operator.Run(t, n, 0, "undo", "set", bucket, "1s", "--yes")
	s3test.DeleteAll(t, c, bucket, "a")
	harness.StatusShows(t, n, "the end of a period", func(ops.StatusAnswer) bool { return undoStatusOf(t, n, bucket).Objects == 0 })
}

func undoStatusOf(t *testing.T, n *harness.Node, bucket string) ops.BucketState {
	return operator.RunJSON[ops.UndoStatusAnswer](t, n, "undo", "status", bucket).Buckets[0]
}

// TestUndoSurvivesFloodsOfOtherAccounts checks that many copies and overwrites in one account do
// not evict the soft delete history of another account.
func TestUndoSurvivesFloodsOfOtherAccounts(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--soft-delete.limit=1MiB"}})
	tenant, c, scratch, body := addAccount(t, n, "tenant"), n.AWS(), n.Bucket(t), string(harness.Noise(1, 200<<10))
	makeBucket(t, tenant, "data", map[string]string{"a": body})
	s3test.DeleteAll(t, tenant, "data", "a")
	s3test.PutAll(t, c, scratch, map[string]string{"source": body})
	for range 20 {
		_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &scratch, Key: new("copy"), CopySource: new(scratch + "/source")})
		require.NoError(t, err)
	}
	require.Zero(t, undoStatusOf(t, n, scratch).Bytes)
	for range 20 {
		s3test.PutAll(t, c, scratch, map[string]string{"overwritten": body})
	}
	harness.StatusShows(t, n, "the limit", func(st ops.StatusAnswer) bool { return st.SoftDelete != nil && st.SoftDelete.Bytes <= 1<<20 })
	require.EqualValues(t, len(body), undoStatusOf(t, n, "data").Bytes)
}

// TestUndoSurvivesOneFullNode checks that one full disk in a cluster causes no loss of soft delete
// history as long as writes succeed, even if the full node becomes the leader.
func TestUndoSurvivesOneFullNode(t *testing.T) {
	t.Parallel()
	cluster := harness.StartCluster(t, 3, nil)
	full, others := cluster.Roles()
	n := others[0]
	c, bucket := n.AWS(harness.Retries), n.Bucket(t)
	for i := range 3 {
		s3test.PutAll(t, c, bucket, map[string]string{fmt.Sprint(i): string(harness.ForVolumes("x"))})
		s3test.DeleteAll(t, c, bucket, fmt.Sprint(i))
	}
	require.NoError(t, full.Stop())
	full.Set("--volume.reserve=1000TiB")
	require.NoError(t, full.Launch())
	st := harness.StatusShows(t, n, "a full volume", func(st ops.StatusAnswer) bool {
		return strings.Contains(strings.Join(st.Reasons, "\n"), "accepts no new blobs")
	})
	for _, member := range st.Coordinators {
		if member.StorageFull {
			// A leader with a full disk transfers leadership away again immediately (I11).
			n.Ask(t, "raft", "transfer", member.Node)
		}
	}
	s3test.PutAll(t, c, bucket, map[string]string{"new": string(harness.ForVolumes("x"))})
	awaitTrimmer(t, n)
	require.EqualValues(t, 3, undoStatusOf(t, n, bucket).Objects)
}

// TestRestoredStoreKeepsHistoryDataUntilResume checks that a store that was restored from a backup
// keeps the data of its soft-deleted objects until minikv resume, because another backup may need
// that data.
func TestRestoredStoreKeepsHistoryDataUntilResume(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--queue.delay=1s"}})
	c, body, dir := n.AWS(harness.Retries), string(harness.ForVolumes("cat")), t.TempDir()
	restore := func(backup string) {
		require.NoError(t, n.Stop())
		require.NoError(t, os.RemoveAll(filepath.Join(n.Data, "coordinator")))
		r := harness.Command(t, nil, "restore", filepath.Join(dir, backup), "--data", n.Data)
		require.Zero(t, r.Code, r.Err)
		n.Run()
	}
	makeBucket(t, c, "photos", map[string]string{"cat": body})
	makeBucket(t, c, "purged", map[string]string{"dog": body})
	operator.Run(t, n, 0, "backup", filepath.Join(dir, "monday"))
	s3test.DeleteAll(t, c, "photos", "cat")
	s3test.DeleteAll(t, c, "purged", "dog")
	operator.Run(t, n, 0, "backup", filepath.Join(dir, "tuesday"))

	restore("tuesday")
	operator.Run(t, n, 0, "undo", "purge", "purged", "--yes")
	harness.StatusShows(t, n, "that the purged data is gone", func(st ops.StatusAnswer) bool {
		return st.Counts != nil && st.Counts.Queued == 0 && st.Volumes[0].Blobs <= 1
	})
	restore("monday")
	require.Equal(t, map[string]string{"cat": body}, bodiesOf(t, c, "photos"))

	restore("tuesday")
	operator.Run(t, n, 0, "resume", "--yes")
	harness.StatusShows(t, n, "the end of the history", func(st ops.StatusAnswer) bool { return st.SoftDelete != nil && st.SoftDelete.Objects == 0 })
}

// TestUndoRefusesBucketOfRemovedAccount checks that a deleted bucket cannot be restored once its
// account has been removed, both in a new store and in an upgraded one.
func TestUndoRefusesBucketOfRemovedAccount(t *testing.T) {
	t.Parallel()
	for _, upgraded := range []bool{false, true} {
		n := harness.Start(t, harness.Options{Release: upgraded, ReleaseCommit: harness.ThirdRelease})
		operator.Run(t, n, 0, "status")
		require.NoError(t, n.Stop())
		n.SetRelease(false)
		n.Run()
		operator.Run(t, n, 0, "undo", "set", "--default", "24h")
		tenant := addAccount(t, n, "tenant")
		makeBucket(t, tenant, "data", map[string]string{"a": "a"})
		then := nextSecond(t)
		removeBucket(t, tenant, "data")
		operator.Run(t, n, 0, "account", "remove", "tenant")
		for _, args := range [][]string{{"undelete", "data", "--yes"}, {"undo", "restore", "--to", then, "--yes"}} {
			r := n.Ask(t, args...)
			require.NotZero(t, r.Code)
			require.Contains(t, r.Out+r.Err, "its account was removed")
		}
		require.NotZero(t, undoStatusOf(t, n, "data").DeletedMs)
		operator.Run(t, n, 0, "undo", "purge", "data", "--yes")
	}
}
