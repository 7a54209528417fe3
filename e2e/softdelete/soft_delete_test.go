//go:build e2e

package softdelete

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/object"
	"minikv/internal/ops"
)

// nextSecond waits until the next full second begins, and returns that time in the format that
// alias names use.
func nextSecond(t *testing.T) string {
	next := time.Now().Truncate(time.Second).Add(time.Second)
	harness.Pause(t.Context(), time.Until(next))
	return next.UTC().Format(object.MomentLayout)
}

// addUser creates a user with a managed policy, and returns the user's access key and secret key.
func addUser(t *testing.T, n *harness.Node, name, policy string) (key, secret string) {
	words := strings.Fields(operator.Run(t, n, 0, "user", "add", name, "--policy", policy))
	at := slices.Index(words, "secret")
	return words[at-1], words[at+2]
}

func bodiesOf(t *testing.T, c *s3.Client, bucket string) map[string]string {
	all := map[string]string{}
	for _, key := range harness.ListKeys(t, c, bucket) {
		all[key] = string(harness.Get(t, c, bucket, key))
	}
	return all
}

// TestSoftDelete has an access key with s3:* delete and overwrite the objects of a bucket. That key
// must be unable to read or purge the bucket's history, and one command must revert its changes.
func TestSoftDelete(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--queue.delay=0s", "--encrypt=true"}})
	key, secret := addUser(t, n, "mallory", "readwrite")
	ctx, root, mallory, admin := t.Context(), n.AWS(), n.AWSAs(key, secret), n.AWSAs(addUser(t, n, "ann", "AdministratorAccess"))
	require.Contains(t, operator.Run(t, n, 0, "status"), "default period 24h")
	for _, versioning := range []types.BucketVersioningStatus{"", types.BucketVersioningStatusEnabled} {
		bucket := "photos" + strings.ToLower(string(versioning))
		_, err := root.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket})
		require.NoError(t, err)
		if versioning != "" {
			_, err := root.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: versioning}})
			require.NoError(t, err)
		}
		good := map[string]string{"dir/tiny": "tiny", "dir/staged": strings.Repeat("s", 2000), "large": strings.Repeat("l", 9000), "shared": "first"}
		s3test.PutAll(t, root, bucket, good)
		then := nextSecond(t)
		alias := object.Alias(bucket, then)
		s3test.DeleteAll(t, mallory, bucket, "dir/tiny", "dir/staged")
		s3test.PutAll(t, mallory, bucket, map[string]string{"large": "encrypted", "ransom": "pay", "shared": "encrypted"})
		s3test.PutAll(t, root, bucket, map[string]string{"shared": "later"})

		require.Equal(t, good, bodiesOf(t, admin, alias))
		_, err = mallory.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: &alias})
		harness.RequireStatus(t, err, http.StatusForbidden, "AccessDenied")
		_, err = mallory.CopyObject(ctx, &s3.CopyObjectInput{Bucket: &bucket, Key: new("stolen"), CopySource: new(alias + "/large")})
		harness.RequireStatus(t, err, http.StatusForbidden, "AccessDenied")
		harness.RequireStatus(t, harness.PutKey(ctx, root, alias, "new", nil), http.StatusMethodNotAllowed, "MethodNotAllowed")
		_, err = root.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: new(object.Alias(bucket, "20200101t000000z"))})
		require.ErrorContains(t, err, "the oldest time that is kept")
		_, err = root.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: new(object.Alias(bucket, "20990101t000000z"))})
		harness.RequireStatus(t, err, http.StatusNotFound, "NoSuchBucket")
		env := map[string]string{"MINIKV_ENDPOINT": n.REST, "MINIKV_ACCESS_KEY": key, "MINIKV_SECRET_KEY": secret}
		for _, args := range [][]string{{"undo", "purge", bucket, "--yes"}, {"undo", "purge", "--all", "--yes"}, {"undo", "set", bucket, "off"}, {"diff", bucket, then}} {
			require.Equal(t, 6, harness.Command(t, env, args...).Code, args)
		}
		require.Regexp(t, "^deleted\tdir/staged\t2000\t.*"+key+" of mallory:.*\ndeleted\tdir/tiny.*\nmodified\tlarge.*\nadded\transom.*\nmodified\tshared.*\n$",
			operator.Run(t, n, 0, "diff", bucket, then))

		wrecked := bodiesOf(t, root, bucket)
		require.Contains(t, operator.Run(t, n, 0, "undo", "restore", bucket, "--to", then, "--user", "mallory"), "2 undeleted, 1 reverted, 1 deleted, 1 left alone")
		require.Equal(t, wrecked, bodiesOf(t, root, bucket), "a plan changes nothing")
		out := operator.Run(t, n, 8, "undo", "restore", "--to", then, "--key", key, "--yes")
		require.Contains(t, out, "left alone: shared")
		good["shared"] = "later"
		require.Equal(t, good, bodiesOf(t, root, bucket))

		_, hint, _ := strings.Cut(out, "to undo it: minikv ")
		hint, _, _ = strings.Cut(hint, "\n")
		operator.Run(t, n, 0, append(strings.Fields(hint), "--yes")...)
		require.Equal(t, wrecked, bodiesOf(t, root, bucket))
		_, err = root.CopyObject(ctx, &s3.CopyObjectInput{Bucket: &bucket, Key: new("copy"), CopySource: new(alias + "/large")})
		require.NoError(t, err)
		require.Equal(t, good["large"], string(harness.Get(t, root, bucket, "copy")))
	}
	operator.RequireIntact(t, n)
}

// TestUndeleteSnapshotAndPurge checks that a deleted bucket can be undeleted after a restart, and
// that a purge removes the bucket's history but leaves its snapshots.
func TestUndeleteSnapshotAndPurge(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--queue.delay=0s"}})
	bucket, c := n.Bucket(t), n.AWS(harness.Retries)
	good := map[string]string{"a": string(harness.ForVolumes("a")), "b": "b"}
	s3test.PutAll(t, c, bucket, good)
	then := nextSecond(t)
	s3test.DeleteAll(t, c, bucket, "a", "b")
	_, err := c.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: &bucket})
	require.NoError(t, err)
	n.Restart()
	require.Equal(t, good, bodiesOf(t, c, object.Alias(bucket, then)))
	operator.Run(t, n, 0, "undelete", bucket, "--yes")
	require.Equal(t, good, bodiesOf(t, c, bucket))

	operator.Run(t, n, 0, "snapshot", "add", bucket, "good")
	s3test.PutAll(t, c, bucket, map[string]string{"a": "bad", "c": "bad"})
	require.Contains(t, operator.Run(t, n, 0, "undo", "purge", bucket, "--yes"), "1 snapshots still hold")
	_, err = c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: new(object.Alias(bucket, then))})
	harness.RequireStatus(t, err, http.StatusNotFound, "NoSuchBucket")
	require.Equal(t, good, bodiesOf(t, c, object.Alias(bucket, "good")))
	operator.Run(t, n, 0, "undo", "restore", bucket, "--to", "good", "--yes")
	require.Equal(t, good, bodiesOf(t, c, bucket))

	operator.Run(t, n, 0, "snapshot", "rm", bucket, "good")
	operator.Run(t, n, 0, "undo", "set", bucket, "1s")
	harness.StatusShows(t, n, "that nothing is kept", func(st ops.StatusAnswer) bool {
		return st.SoftDelete != nil && st.SoftDelete.Objects+st.SoftDelete.SnapshotBytes == 0
	})
	operator.RequireIntact(t, n)
}

// putMany writes the given number of objects, with numbered keys, to the bucket of the REST API.
// The number must be a multiple of 1000.
func putMany(t *testing.T, n *harness.Node, objects int) {
	const batch = 1000
	for first := 0; first < objects; first += batch {
		puts := make([]string, batch)
		for i := range puts {
			puts[i] = fmt.Sprintf(`{"op":"put","key":"%07d","value":"v%d"}`, first+i, first+i)
		}
		harness.RESTAsRoot(t, n, http.MethodPost, "/batch", "["+strings.Join(puts, ",")+"]")
	}
}

// massDelete writes many objects, and has a new user delete every tenth of them, with one request
// each, while root overwrites a few others. It returns the user's access key, a moment before the
// deletes, and how long the deletes took.
func massDelete(t *testing.T, n *harness.Node, objects int) (key, then string, took time.Duration) {
	const clients = 8
	putMany(t, n, objects)
	key, secret := addUser(t, n, "script", "readwrite")
	script, root, then := n.AWSAs(key, secret, harness.Retries), n.AWS(harness.Retries), nextSecond(t)
	began, failed := time.Now(), make(chan error, clients)
	for client := range clients {
		go func() {
			var err error
			for i := 10 * client; i < objects && err == nil; i += 10 * clients {
				_, err = script.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new("mass"), Key: new(fmt.Sprintf("%07d", i))})
				if i%1000 == 0 {
					err = errors.Join(err, harness.PutKey(t.Context(), root, "mass", fmt.Sprintf("%07d", i+1), []byte("later")))
				}
			}
			failed <- err
		}()
	}
	for range clients {
		require.NoError(t, <-failed)
	}
	return key, then, time.Since(began)
}

func requireMassRestored(t *testing.T, n *harness.Node, objects int, job ops.RestoreJob) {
	require.Equal(t, ops.RestoreCounts{Examined: uint64(objects), Undeleted: uint64(objects / 10)}, job.Counts)
	c := n.AWS(harness.Retries)
	require.Len(t, harness.ListKeys(t, c, "mass"), objects)
	require.Equal(t, "v1000", string(harness.Get(t, c, "mass", "0001000")))
	require.Equal(t, "later", string(harness.Get(t, c, "mass", "0001001")))
}
