//go:build e2e && long

package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// addAccount creates an account, and returns a client of its root user.
func addAccount(t *testing.T, n *harness.Node, name string) *s3.Client {
	words := strings.Fields(runCLI(t, n, 0, "account", "add", name)) // access key ID secret key SECRET
	return n.AWSAs(words[2], words[5], harness.Retries)
}

// awaitTrimmer returns when the leader has made a whole pass over the histories since the call. It
// ends the period of an object in a bucket of its own.
func awaitTrimmer(t *testing.T, n *harness.Node) {
	c, bucket := n.AWS(harness.Retries), "short-period"
	makeBucket(t, c, bucket, map[string]string{"a": ""})
	runCLI(t, n, 0, "undo", "set", bucket, "1s")
	deleteAll(t, c, bucket, "a")
	harness.StatusShows(t, n, "the end of a period", func(ops.StatusAnswer) bool { return undoStatusOf(t, n, bucket).Objects == 0 })
}

func undoStatusOf(t *testing.T, n *harness.Node, bucket string) ops.BucketState {
	return runCLIJSON[ops.UndoStatusAnswer](t, n, "undo", "status", bucket).Buckets[0]
}

// Neither copies nor overwrites in one account cost another its history.
//
//ci:part undo
func TestUndoSurvivesFloodsOfOtherAccounts(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--soft-delete.limit=1MiB"}})
	tenant, c, scratch, body := addAccount(t, n, "tenant"), n.AWS(), n.Bucket(t), string(harness.Noise(1, 200<<10))
	makeBucket(t, tenant, "data", map[string]string{"a": body})
	deleteAll(t, tenant, "data", "a")
	putAll(t, c, scratch, map[string]string{"source": body})
	for range 20 {
		_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &scratch, Key: new("copy"), CopySource: new(scratch + "/source")})
		require.NoError(t, err)
	}
	require.Zero(t, undoStatusOf(t, n, scratch).Bytes)
	for range 20 {
		putAll(t, c, scratch, map[string]string{"overwritten": body})
	}
	harness.StatusShows(t, n, "the limit", func(st ops.StatusAnswer) bool { return st.SoftDelete != nil && st.SoftDelete.Bytes <= 1<<20 })
	require.EqualValues(t, len(body), undoStatusOf(t, n, "data").Bytes)
}

// While writes work, a full disk costs no history, also if it is the leader's.
//
//ci:part undo
func TestUndoSurvivesOneFullNode(t *testing.T) {
	t.Parallel()
	cluster := harness.StartCluster(t, 3, nil)
	full, others := cluster.Roles()
	n := others[0]
	c, bucket := n.AWS(harness.Retries), n.Bucket(t)
	for i := range 3 {
		putAll(t, c, bucket, map[string]string{fmt.Sprint(i): string(harness.ForVolumes("x"))})
		deleteAll(t, c, bucket, fmt.Sprint(i))
	}
	require.NoError(t, full.Stop())
	full.Set("--volume.reserve=1000TiB")
	require.NoError(t, full.Launch())
	st := harness.StatusShows(t, n, "a full volume", func(st ops.StatusAnswer) bool {
		return strings.Contains(strings.Join(st.Reasons, "\n"), "accepts no new blobs")
	})
	for _, member := range st.Coordinators {
		if member.StorageFull {
			n.Ask(t, "raft", "transfer", member.Node) // it hands leadership back at once
		}
	}
	putAll(t, c, bucket, map[string]string{"new": string(harness.ForVolumes("x"))})
	awaitTrimmer(t, n)
	require.EqualValues(t, 3, undoStatusOf(t, n, bucket).Objects)
}

// A restored store keeps the data of its history until it is resumed: another backup may need it.
//
//ci:part undo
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
	runCLI(t, n, 0, "backup", filepath.Join(dir, "monday"))
	deleteAll(t, c, "photos", "cat")
	deleteAll(t, c, "purged", "dog")
	runCLI(t, n, 0, "backup", filepath.Join(dir, "tuesday"))

	restore("tuesday")
	runCLI(t, n, 0, "undo", "purge", "purged", "--yes")
	harness.StatusShows(t, n, "that the purged data is gone", func(st ops.StatusAnswer) bool {
		return st.Counts != nil && st.Counts.Queued == 0 && st.Volumes[0].Blobs <= 1
	})
	restore("monday")
	require.Equal(t, map[string]string{"cat": body}, bodiesOf(t, c, "photos"))

	restore("tuesday")
	runCLI(t, n, 0, "resume")
	harness.StatusShows(t, n, "the end of the history", func(st ops.StatusAnswer) bool { return st.SoftDelete != nil && st.SoftDelete.Objects == 0 })
}

// The deleted bucket of a removed account does not return, in a new store and in an upgraded one.
//
//ci:part undo
func TestUndoRefusesBucketOfRemovedAccount(t *testing.T) {
	t.Parallel()
	for _, upgraded := range []bool{false, true} {
		n := harness.Start(t, harness.Options{Release: upgraded})
		runCLI(t, n, 0, "status")
		require.NoError(t, n.Stop())
		n.SetRelease(false)
		n.Run()
		runCLI(t, n, 0, "undo", "set", "--default", "24h")
		tenant := addAccount(t, n, "tenant")
		makeBucket(t, tenant, "data", map[string]string{"a": "a"})
		then := nextSecond(t)
		removeBucket(t, tenant, "data")
		runCLI(t, n, 0, "account", "remove", "tenant")
		for _, args := range [][]string{{"undelete", "data", "--yes"}, {"undo", "restore", "--to", then, "--yes"}} {
			r := n.Ask(t, args...)
			require.NotZero(t, r.Code)
			require.Contains(t, r.Out+r.Err, "its account was removed")
		}
		require.NotZero(t, undoStatusOf(t, n, "data").DeletedMs)
		runCLI(t, n, 0, "undo", "purge", "data", "--yes")
	}
}
