//go:build e2e && long

package minio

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
	"minikv/internal/ops"
)

//ci:part replication
func TestReplicationSafety(t *testing.T) {
	t.Parallel()
	from, to := startSource(t), harness.Start(t, harness.Options{})
	for name, test := range map[string]func(*testing.T, *replicatedBucket){
		"no deletes": testNoDeletes, "late delete marker": testLateDeleteMarker, "ignored encryption": testIgnoredEncryption,
		"redirect": testRedirect, "s3 actions": testS3ActionsAddNoRemote,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newReplicated(t, from, to))
		})
	}
}

// testNoDeletes checks that neither resync --delete nor a later rule for the whole bucket deletes
// replicas below a prefix whose rule has --no-deletes.
func testNoDeletes(t *testing.T, r *replicatedBucket) {
	r.run(0, append([]string{"replicate", "add", r.bucket + "/keep/", r.to.S3, "--name", "copy", "--no-deletes"}, rootKeys...)...)
	require.Contains(t, r.replicate(1, "resync", "--delete"), "replicates deletions")
	r.replicate(0, "add", "copy")
	r.put(r.here, "keep/gone", "kept")
	r.put(r.there, "stranger", "stranger")
	r.wait()
	r.remove(r.here, "keep/gone")
	r.replicate(0, "resync", "--delete")
	r.wait()
	require.Equal(t, []string{"keep/gone"}, harness.ListKeys(t, r.there, r.bucket))
}

// testLateDeleteMarker tags a version after its key was deleted, while the remote is down. That
// later change must not make the delete marker look outdated, so the key must end up deleted at the
// remote.
func testLateDeleteMarker(t *testing.T, r *replicatedBucket) {
	setVersioning(t, r.here, r.bucket, types.BucketVersioningStatusEnabled)
	down := r.addOutageProxy()
	r.add()
	r.wait()
	down.Store(true)
	version := r.put(r.here, "key", "value")
	r.remove(r.here, "key")
	_, err := r.here.PutObjectTagging(t.Context(), &s3.PutObjectTaggingInput{
		Bucket: &r.bucket, Key: aws.String("key"), VersionId: &version,
		Tagging: &types.Tagging{TagSet: []types.Tag{{Key: aws.String("a"), Value: aws.String("b")}}},
	})
	require.NoError(t, err)
	down.Store(false)
	r.wait()
	r.requireEqual()
}

// testIgnoredEncryption checks that a remote that ignores the request to encrypt keeps no replica
// of an encrypted object, until the operator sets --allow-unencrypted.
func testIgnoredEncryption(t *testing.T, r *replicatedBucket) {
	r.addProxy(func(*http.Request) int { return 0 }, func(resp *http.Response) { resp.Header.Del("X-Amz-Server-Side-Encryption") })
	r.add()
	r.put(r.here, "key", "secret", func(in *s3.PutObjectInput) { in.ServerSideEncryption = types.ServerSideEncryptionAes256 })
	r.awaitStatus("the refusal", func(s ops.Replication) bool { return s.State == ops.ReplicationDegraded })
	require.Contains(t, r.replicate(8, "status"), "--allow-unencrypted")
	require.Empty(t, harness.ListKeys(t, r.there, r.bucket))
	r.run(0, "remote", "set", r.bucket, "copy", "--allow-unencrypted")
	r.wait()
	r.requireEqual()
}

func testRedirect(t *testing.T, r *replicatedBucket) {
	var followed atomic.Bool
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { followed.Store(true) }))
	defer other.Close()
	remote := httptest.NewServer(http.RedirectHandler(other.URL, http.StatusTemporaryRedirect))
	defer remote.Close()
	out := r.replicate(1, "add", append([]string{remote.URL}, rootKeys...)...)
	require.NotContains(t, out, harness.RootPassword)
	require.False(t, followed.Load())
}

func testS3ActionsAddNoRemote(t *testing.T, r *replicatedBucket) {
	var user struct{ AccessKeyId, SecretAccessKey string }
	made := r.from.Ask(t, "user", "add", "ann", "--policy", "readwrite", "--json")
	require.NoError(t, json.Unmarshal([]byte(made.Out), &user), made.Err)
	r.put(r.from.AWSAs(user.AccessKeyId, user.SecretAccessKey), "key", "value")
	ann := map[string]string{"MINIKV_ENDPOINT": r.from.REST, "MINIKV_ACCESS_KEY": user.AccessKeyId, "MINIKV_SECRET_KEY": user.SecretAccessKey}
	for _, command := range []string{"remote", "replicate"} {
		ran := harness.Command(t, ann, append([]string{command, "add", r.bucket, r.to.S3}, rootKeys...)...)
		require.Equal(t, 6, ran.Code, ran.Err)
		require.Contains(t, ran.Err, "admin:SetBucketTarget")
	}
}

// testKeysLikePaths replicates keys such as "a//b", which some servers normalize to "a/b". Writing
// or deleting such a key must not change the replica of "a/b".
func testKeysLikePaths(t *testing.T, from, to *harness.Node) {
	r := newReplicated(t, from, to)
	r.add()
	r.put(r.here, "a/b", "plain")
	r.wait()
	odd := []string{"/a/b", "a//b", "a/./b", "a/c/../b", "a/b/"}
	for _, key := range odd {
		r.put(r.here, key, "odd")
	}
	sent := func(s ops.Replication) bool { return s.Pending == 0 }
	r.awaitStatus("the objects", sent)
	require.Equal(t, "plain", string(harness.Get(t, r.there, r.bucket, "a/b")))
	there, differences := "\n"+strings.Join(harness.ListKeys(t, r.there, r.bucket), "\n")+"\n", r.differences()
	for _, key := range odd {
		require.NotEqual(t, strings.Contains(there, "\n"+key+"\n"), differences[key] != "", "%q: %q %v", key, there, differences)
		r.remove(r.here, key)
	}
	r.awaitStatus("the deletes", sent)
	require.Equal(t, "plain", string(harness.Get(t, r.there, r.bucket, "a/b")))
	r.replicate(0, "rm", "--all")
}
