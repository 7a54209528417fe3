//go:build e2e && long

package softdelete

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// TestUndoOfBucketWhoseNameWasReused checks that the objects of a deleted bucket can still be
// recovered after a new bucket has taken its name.
func TestUndoOfBucketWhoseNameWasReused(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c, good, note := n.AWS(), map[string]string{"a": "a"}, map[string]string{"note": "pay"}
	makeBucket(t, c, "empty", good)
	removeBucket(t, c, "empty")
	makeBucket(t, c, "empty", nil)
	require.Contains(t, operator.Run(t, n, 8, "undelete", "empty", "--yes"), "an earlier bucket of this name")
	removeBucket(t, c, "empty")
	operator.Run(t, n, 0, "undelete", "empty", "--yes")
	require.Equal(t, good, bodiesOf(t, c, "empty"))

	makeBucket(t, c, "taken", good)
	first := nextSecond(t)
	removeBucket(t, c, "taken")
	makeBucket(t, c, "taken", note)
	second := nextSecond(t)
	plan := n.Ask(t, "undo", "restore", "taken", "--to", first)
	require.NotZero(t, plan.Code)
	require.Contains(t, plan.Err, "copy the objects from the alias "+object.Alias("taken", first))
	removeBucket(t, c, "taken")
	var deleted ops.UndoStatusAnswer
	require.NoError(t, n.Operate("undo/status", ops.UndoStatusRequest{Deleted: true, After: "empty"}, &deleted))
	require.Len(t, deleted.Buckets, 2)
	hint := regexp.MustCompile(`minikv (undelete taken --since \w+)`).FindStringSubmatch(operator.Run(t, n, 0, "undelete", "taken"))
	require.NotNil(t, hint)
	operator.Run(t, n, 0, append(strings.Fields(hint[1]), "--yes")...)
	require.Equal(t, good, bodiesOf(t, c, "taken"))
	require.Equal(t, note, bodiesOf(t, c, object.Alias("taken", second)))

	// A restore of all buckets skips a bucket that was already deleted at the target moment.
	removeBucket(t, c, "empty")
	require.Contains(t, operator.Run(t, n, 0, "undo", "restore", "--to", nextSecond(t), "--yes"), "nothing to restore")
}

func TestUndoOptions(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c := n.AWS()
	makeBucket(t, c, "photos", map[string]string{"a": "1", "ab": "1", "b": "1", "c": "1", "d": "1"})
	first := nextSecond(t)
	s3test.DeleteAll(t, c, "photos", "a", "ab")
	s3test.PutAll(t, c, "photos", map[string]string{"b": "2", "c": "2"})
	second := nextSecond(t)
	s3test.DeleteAll(t, c, "photos", "d")
	s3test.PutAll(t, c, "photos", map[string]string{"c": "3", "e": "3"})
	require.Regexp(t, "^a\t1\t.*\nab\t1\t.*\nd\t1\t.*\n$", operator.Run(t, n, 0, "undo", "ls", "photos"))
	require.Regexp(t, `^(\{.*\}\n){3}$`, operator.Run(t, n, 0, "diff", "photos", second, "--json"))

	operator.Run(t, n, 0, "undelete", "photos", "--since", second, "--yes")
	operator.Run(t, n, 0, "undelete", "photos/a", "--exact", "--yes")
	require.Equal(t, strings.Fields("a b c d e"), harness.ListKeys(t, c, "photos"))
	require.Contains(t, operator.Run(t, n, 8, "undo", "restore", "photos", "--to", first, "--until", second, "--yes"), "left alone: c")
	require.Equal(t, map[string]string{"a": "1", "ab": "1", "b": "1", "c": "3", "d": "1", "e": "3"}, bodiesOf(t, c, "photos"))
	operator.Run(t, n, 0, "snapshot", "add", "photos", "second", "--at", second)
	require.Equal(t, map[string]string{"b": "2", "c": "2", "d": "1"}, bodiesOf(t, c, object.Alias("photos", "second")))
	require.Contains(t, operator.Run(t, n, 0, "snapshot", "ls", "photos"), "photos--second-s3alias")

	// A restore to a time before the oldest kept moment needs --partial. It deletes no objects, and
	// exits with 8 to show that it is incomplete.
	operator.Run(t, n, 0, "undo", "purge", "photos", "--yes")
	s3test.DeleteAll(t, c, "photos", "a")
	s3test.PutAll(t, c, "photos", map[string]string{"b": "4", "f": "4"})
	require.Contains(t, n.Ask(t, "undo", "restore", "photos", "--to", first, "--yes").Err, "--partial")
	require.Contains(t, operator.Run(t, n, 8, "undelete", "photos", "--since", first, "--yes"), "1 undeleted")
	operator.Run(t, n, 8, "undo", "restore", "photos", "--to", first, "--partial", "--yes")
	require.Equal(t, map[string]string{"a": "1", "ab": "1", "b": "1", "c": "3", "d": "1", "e": "3", "f": "4"}, bodiesOf(t, c, "photos"))

	s3test.DeleteAll(t, c, "photos", "a", "b")
	operator.Run(t, n, 0, "quota", "set", "photos", "--objects", "5")
	id := regexp.MustCompile(`job (\w+) is waiting`).FindStringSubmatch(operator.Run(t, n, 8, "undelete", "photos", "--yes"))[1]
	require.Contains(t, operator.Run(t, n, 0, "undo", "cancel", id), "is canceled")
	require.Len(t, harness.ListKeys(t, c, "photos"), 5)
	require.Zero(t, harness.Metric(t, n, "minikv_restore_jobs"))

	addUser(t, n, "ann", "AdministratorAccess")
	addUser(t, n, "bob", "readwrite")
	operator.Run(t, n, 0, "user", "can", "ann", "undo:Restore", "photos")
	operator.Run(t, n, 6, "user", "can", "bob", "undo:Restore", "photos")
	operator.RequireIntact(t, n)
}

// TestUndoAndPublicACLs checks that an undeleted object keeps its public ACL only if the bucket's
// public access block allows that.
func TestUndoAndPublicACLs(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	ctx, c, bucket := t.Context(), n.AWS(), "photos"
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket, ObjectOwnership: types.ObjectOwnershipObjectWriter})
	require.NoError(t, err)
	_, err = c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: new("k"), ACL: types.ObjectCannedACLPublicRead})
	require.NoError(t, err)
	for _, status := range []int{http.StatusOK, http.StatusForbidden} {
		s3test.DeleteAll(t, c, bucket, "k")
		require.Equal(t, status == http.StatusOK, strings.Contains(operator.Run(t, n, 0, "undelete", bucket), "1 objects return with a public ACL"))
		operator.Run(t, n, 0, "undelete", bucket, "--yes")
		resp, _ := sendUnsigned(t, n, http.MethodGet, "/photos/k")
		require.Equal(t, status, resp.StatusCode)
		_, err = c.PutPublicAccessBlock(ctx, &s3.PutPublicAccessBlockInput{
			Bucket: &bucket, PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{BlockPublicAcls: new(true)},
		})
		require.NoError(t, err)
	}
}

// TestUndoListsPastManyNewKeys checks that a listing of an alias returns full pages even if it has
// to skip more than 10,000 newer keys, which is the most that one metadata query examines.
func TestUndoListsPastManyNewKeys(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--rest-bucket=mass"}})
	c := n.AWS()
	s3test.PutAll(t, c, "mass", map[string]string{"0": "", "y": "", "z": ""})
	operator.Run(t, n, 0, "snapshot", "add", "mass", "few")
	putMany(t, n, 11_000)
	for keys := range int32(3) {
		page, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: new(object.Alias("mass", "few")), MaxKeys: new(keys + 1)})
		require.NoError(t, err)
		require.Len(t, page.Contents, int(keys+1))
		require.Equal(t, keys < 2, *page.IsTruncated)
	}
	require.Equal(t, 11_000, strings.Count(operator.Run(t, n, 0, "diff", "mass", "few"), "added\t"))
}

// TestUndoInAnUpgradedStore checks that a store that was upgraded from release 2790657 keeps no
// history until root turns soft delete on.
func TestUndoInAnUpgradedStore(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Release: true, ReleaseCommit: harness.SecondRelease})
	restart := func() {
		require.NoError(t, n.Stop())
		n.SetRelease(false)
		n.Run()
	}
	c := n.AWS(harness.Retries)
	makeBucket(t, c, "photos", map[string]string{"a": "a", "b": string(harness.ForVolumes("b"))})
	restart()
	operator.Run(t, n, 0, "format", "raise")
	require.NotContains(t, n.Log(), "Soft delete")
	s3test.DeleteAll(t, c, "photos", "a")
	require.Contains(t, n.Ask(t, "undelete", "photos", "--yes").Err, "soft delete is off")
	require.Contains(t, n.Ask(t, "snapshot", "add", "photos", "earlier", "--at", "1s").Err, "soft delete is off")

	operator.Run(t, n, 0, "undo", "set", "--default", "1h")
	s3test.DeleteAll(t, c, "photos", "b")
	restart()
	harness.AwaitLog(t, n, "are kept for 1h")
	operator.Run(t, n, 0, "undelete", "photos", "--key", harness.RootUser, "--yes")
	require.Equal(t, map[string]string{"b": string(harness.ForVolumes("b"))}, bodiesOf(t, c, "photos"))
	operator.RequireIntact(t, n)
}

// TestUndoIsAnnouncedInACluster checks that every gateway of a new cluster prints the soft delete
// period at startup.
func TestUndoIsAnnouncedInACluster(t *testing.T) {
	t.Parallel()
	leader, followers := harness.StartCluster(t, 3, nil, harness.StableLeader).Roles()
	for _, n := range append(followers, leader) {
		harness.AwaitLog(t, n, "are kept for 24h")
	}
}
