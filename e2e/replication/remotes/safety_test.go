//go:build e2e && long

package remotes

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/replicated"
	"minikv/e2e/internal/s3test"
	"minikv/internal/ops"
)

func TestReplicationSafety(t *testing.T) {
	t.Parallel()
	from, to := replicated.StartSource(t), harness.Start(t, harness.Options{})
	for name, test := range map[string]func(*testing.T, *replicated.Bucket){
		"no deletes": testNoDeletes, "late delete marker": testLateDeleteMarker, "ignored encryption": testIgnoredEncryption,
		"redirect": testRedirect, "s3 actions": testS3ActionsAddNoRemote,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, replicated.New(t, from, to))
		})
	}
}

// testNoDeletes checks that neither resync --delete nor a later rule for the whole bucket deletes
// replicas below a prefix whose rule has --no-deletes.
func testNoDeletes(t *testing.T, r *replicated.Bucket) {
	r.Run(0, append([]string{"replicate", "add", r.Bucket + "/keep/", r.To.S3, "--name", "copy", "--no-deletes"}, replicated.RootKeys...)...)
	require.Contains(t, r.Replicate(1, "resync", "--delete"), "replicates deletions")
	r.Replicate(0, "add", "copy")
	r.Put(r.Here, "keep/gone", "kept")
	r.Put(r.There, "stranger", "stranger")
	r.Wait()
	r.Remove(r.Here, "keep/gone")
	r.Replicate(0, "resync", "--delete", "--yes")
	r.Wait()
	require.Equal(t, []string{"keep/gone"}, harness.ListKeys(t, r.There, r.Bucket))
}

// testLateDeleteMarker tags a version after its key was deleted, while the remote is down. That
// later change must not make the delete marker look outdated, so the key must end up deleted at the
// remote.
func testLateDeleteMarker(t *testing.T, r *replicated.Bucket) {
	s3test.SetVersioning(t, r.Here, r.Bucket, types.BucketVersioningStatusEnabled)
	down := r.AddOutageProxy()
	r.Add()
	r.Wait()
	down.Store(true)
	version := r.Put(r.Here, "key", "value")
	r.Remove(r.Here, "key")
	_, err := r.Here.PutObjectTagging(t.Context(), &s3.PutObjectTaggingInput{
		Bucket: &r.Bucket, Key: aws.String("key"), VersionId: &version,
		Tagging: &types.Tagging{TagSet: []types.Tag{{Key: aws.String("a"), Value: aws.String("b")}}},
	})
	require.NoError(t, err)
	down.Store(false)
	r.Wait()
	r.RequireEqual()
}

// testIgnoredEncryption checks that a remote that ignores the request to encrypt keeps no replica
// of an encrypted object, until the operator sets --allow-unencrypted.
func testIgnoredEncryption(t *testing.T, r *replicated.Bucket) {
	r.AddProxy(func(*http.Request) int { return 0 }, func(resp *http.Response) { resp.Header.Del("X-Amz-Server-Side-Encryption") })
	r.Add()
	r.Put(r.Here, "key", "secret", func(in *s3.PutObjectInput) { in.ServerSideEncryption = types.ServerSideEncryptionAes256 })
	r.AwaitStatus("the refusal", func(s ops.Replication) bool { return s.State == ops.ReplicationDegraded })
	require.Contains(t, r.Replicate(8, "status"), "--allow-unencrypted")
	require.Empty(t, harness.ListKeys(t, r.There, r.Bucket))
	r.Run(0, "remote", "set", r.Bucket, "copy", "--allow-unencrypted")
	r.Wait()
	r.RequireEqual()
}

func testRedirect(t *testing.T, r *replicated.Bucket) {
	var followed atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { followed.Store(true) }))
	defer other.Close()
	remote := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer remote.Close()
	out := r.Replicate(1, "add", append([]string{remote.URL}, replicated.RootKeys...)...)
	require.NotContains(t, out, harness.RootPassword)
	require.False(t, followed.Load())
}

func testS3ActionsAddNoRemote(t *testing.T, r *replicated.Bucket) {
	var user struct{ AccessKeyId, SecretAccessKey string }
	made := r.From.Ask(t, "user", "add", "ann", "--policy", "readwrite", "--json")
	require.NoError(t, json.Unmarshal([]byte(made.Out), &user), made.Err)
	r.Put(r.From.AWSAs(user.AccessKeyId, user.SecretAccessKey), "key", "value")
	ann := map[string]string{"MINIKV_ENDPOINT": r.From.REST, "MINIKV_ACCESS_KEY": user.AccessKeyId, "MINIKV_SECRET_KEY": user.SecretAccessKey}
	for _, command := range []string{"remote", "replicate"} {
		ran := harness.Command(t, ann, append([]string{command, "add", r.Bucket, r.To.S3}, replicated.RootKeys...)...)
		require.Equal(t, 6, ran.Code, ran.Err)
		require.Contains(t, ran.Err, "admin:SetBucketTarget")
	}
}

// testKeysLikePaths replicates keys such as "a//b", which some servers normalize to "a/b". Writing
// or deleting such a key must not change the replica of "a/b".
func testKeysLikePaths(t *testing.T, from, to *harness.Node) {
	r := replicated.New(t, from, to)
	r.Add()
	r.Put(r.Here, "a/b", "plain")
	r.Wait()
	odd := []string{"/a/b", "a//b", "a/./b", "a/c/../b", "a/b/"}
	for _, key := range odd {
		r.Put(r.Here, key, "odd")
	}
	sent := func(s ops.Replication) bool { return s.Pending == 0 }
	r.AwaitStatus("the objects", sent)
	require.Equal(t, "plain", string(harness.Get(t, r.There, r.Bucket, "a/b")))
	there, differences := "\n"+strings.Join(harness.ListKeys(t, r.There, r.Bucket), "\n")+"\n", r.Differences()
	for _, key := range odd {
		require.NotEqual(t, strings.Contains(there, "\n"+key+"\n"), differences[key] != "", "%q: %q %v", key, there, differences)
		r.Remove(r.Here, key)
	}
	r.AwaitStatus("the deletes", sent)
	require.Equal(t, "plain", string(harness.Get(t, r.There, r.Bucket, "a/b")))
	r.Replicate(0, "rm", "--all", "--yes") // The remote has refused some keys.
}
