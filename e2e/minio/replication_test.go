//go:build e2e

package minio

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// replicatedBucket is a source bucket in a minikv store, and the bucket of the same name on a
// remote server.
type replicatedBucket struct {
	t        *testing.T
	from, to *harness.Node
	// The field "here" is a client of the source, and "there" is a client of the remote.
	here, there *s3.Client
	bucket      string
}

// allowLoopback holds the flags that let a store connect to test servers on loopback addresses.
var allowLoopback = []string{"--reach.allow", "127.0.0.0/8"}

func startSource(t *testing.T, args ...string) *harness.Node {
	return harness.Start(t, harness.Options{Args: append(args, allowLoopback...)})
}

func newReplicated(t *testing.T, from, to *harness.Node) *replicatedBucket {
	return &replicatedBucket{t: t, from: from, to: to, here: from.AWS(harness.Retries), there: to.AWS(harness.Retries), bucket: from.Bucket(t)}
}

// run runs a minikv command against the source, and fails the test unless it exits with the given
// code. It returns the standard output followed by the standard error.
func (r *replicatedBucket) run(code int, args ...string) string {
	r.t.Helper()
	ran := r.from.Ask(r.t, args...)
	require.Equal(r.t, code, ran.Code, "minikv %s\n%s%s", strings.Join(args, " "), ran.Out, ran.Err)
	return ran.Out + ran.Err
}

func (r *replicatedBucket) replicate(code int, verb string, args ...string) string {
	r.t.Helper()
	return r.run(code, append([]string{"replicate", verb, r.bucket}, args...)...)
}

var rootKeys = []string{"--remote-access-key", harness.RootUser, "--remote-secret-key", harness.RootPassword}

func (r *replicatedBucket) add(args ...string) {
	r.t.Helper()
	r.replicate(0, "add", append(append([]string{r.to.S3, "--name", "copy"}, rootKeys...), args...)...)
}

func (r *replicatedBucket) wait() {
	r.t.Helper()
	r.replicate(0, "wait", "--timeout", "100s")
}

func (r *replicatedBucket) status() ops.Replication {
	r.t.Helper()
	var a ops.ReplicationAnswer
	ran := r.from.Ask(r.t, "replicate", "status", r.bucket, "--json")
	require.NoError(r.t, json.Unmarshal([]byte(ran.Out), &a), ran.Err)
	require.Len(r.t, a.Replications, 1)
	return a.Replications[0]
}

func (r *replicatedBucket) awaitStatus(what string, ok func(ops.Replication) bool) {
	r.t.Helper()
	harness.Eventually(r.t, time.Minute, what, func() error {
		if s := r.status(); !ok(s) {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

// differences runs minikv replicate verify, and returns the kind of difference that it reports for
// each key.
func (r *replicatedBucket) differences(args ...string) map[string]string {
	r.t.Helper()
	ran := r.from.Ask(r.t, append([]string{"replicate", "verify", r.bucket, "--json"}, args...)...)
	found := map[string]string{}
	for line := range strings.Lines(ran.Out) {
		var d ops.ReplicaDifference
		require.NoError(r.t, json.Unmarshal([]byte(line), &d))
		if d.Key != "" {
			found[d.Key] = d.Kind
		}
	}
	require.Equal(r.t, map[bool]int{true: 0, false: 8}[len(found) == 0], ran.Code, ran.Out+ran.Err)
	return found
}

func (r *replicatedBucket) put(c *s3.Client, key, body string, change ...func(*s3.PutObjectInput)) (version string) {
	r.t.Helper()
	in := &s3.PutObjectInput{Bucket: &r.bucket, Key: &key, Body: strings.NewReader(body)}
	for _, f := range change {
		f(in)
	}
	out, err := c.PutObject(r.t.Context(), in)
	require.NoError(r.t, err, key)
	return aws.ToString(out.VersionId)
}

// remove deletes a key, or the given version of it. It returns the version ID from the response,
// which is that of the new delete marker if one was created.
func (r *replicatedBucket) remove(c *s3.Client, key string, version ...string) (marker string) {
	r.t.Helper()
	in := &s3.DeleteObjectInput{Bucket: &r.bucket, Key: &key}
	if len(version) > 0 {
		in.VersionId = &version[0]
	}
	out, err := c.DeleteObject(r.t.Context(), in)
	require.NoError(r.t, err, key)
	return aws.ToString(out.VersionId)
}

func (r *replicatedBucket) tag(c *s3.Client, key, name, value string) {
	r.t.Helper()
	_, err := c.PutObjectTagging(r.t.Context(), &s3.PutObjectTaggingInput{
		Bucket: &r.bucket, Key: &key, Tagging: &types.Tagging{TagSet: []types.Tag{{Key: &name, Value: &value}}},
	})
	require.NoError(r.t, err, key)
}

func (r *replicatedBucket) head(c *s3.Client, key string) *s3.HeadObjectOutput {
	r.t.Helper()
	out, err := c.HeadObject(r.t.Context(), &s3.HeadObjectInput{Bucket: &r.bucket, Key: &key, ChecksumMode: types.ChecksumModeEnabled})
	require.NoError(r.t, err, key)
	return out
}

// contents returns the ETag, a digest of the data, the metadata and the tags of each object, by
// key. Tests use it to compare the source and the remote without relying on minikv replicate
// verify.
func (r *replicatedBucket) contents(c *s3.Client) map[string]string {
	r.t.Helper()
	all := map[string]string{}
	for _, key := range harness.ListKeys(r.t, c, r.bucket) {
		h := r.head(c, key)
		delete(h.Metadata, "minikv-replica")
		delete(h.Metadata, "minikv-replica-position")
		tagging, err := c.GetObjectTagging(r.t.Context(), &s3.GetObjectTaggingInput{Bucket: &r.bucket, Key: &key})
		require.NoError(r.t, err, key)
		tags := map[string]string{}
		for _, tag := range tagging.TagSet {
			tags[*tag.Key] = *tag.Value
		}
		all[key] = fmt.Sprint(*h.ETag, *harness.ETagOf(string(harness.Get(r.t, c, r.bucket, key))), aws.ToString(h.ContentType), aws.ToString(h.CacheControl), h.Metadata, tags)
	}
	return all
}

func (r *replicatedBucket) requireEqual() {
	r.t.Helper()
	require.Equal(r.t, r.contents(r.here), r.contents(r.there))
	require.Empty(r.t, r.differences("--deep"))
}

func (r *replicatedBucket) putParts(key string, algorithm types.ChecksumAlgorithm) {
	r.t.Helper()
	u := harness.NewUpload(r.t, r.here, &r.bucket, key, func(in *s3.CreateMultipartUploadInput) { in.ChecksumAlgorithm = algorithm })
	for number, size := range []int{5 << 20, 1000} {
		_, err := u.Put(int32(1+number), harness.Noise(uint64(number), size), func(in *s3.UploadPartInput) { in.ChecksumAlgorithm = algorithm })
		require.NoError(r.t, err)
	}
	_, err := u.Complete()
	require.NoError(r.t, err)
}

func withHeadersAndTags(in *s3.PutObjectInput) {
	in.ContentType, in.CacheControl, in.Tagging = aws.String("text/plain"), aws.String("max-age=60"), aws.String("a=1&b=two%20words")
	in.Metadata, in.ChecksumAlgorithm = map[string]string{"color": "red"}, types.ChecksumAlgorithmSha256
}

// TestReplicateToMinikv checks that minikv replicate add copies the existing objects and all later
// changes to another minikv store, and that minikv replicate verify finds differences.
func TestReplicateToMinikv(t *testing.T) {
	t.Parallel()
	r := newReplicated(t, startSource(t), harness.Start(t, harness.Options{}))
	r.put(r.here, "existing/ä +%&", "existing", withHeadersAndTags)
	r.put(r.here, "deleted", "deleted")
	r.put(r.here, "renamed", "renamed")
	r.add()

	r.put(r.here, "empty", "")
	r.put(r.here, "large", string(harness.Noise(1, 300<<10)))
	r.put(r.here, "encrypted", "secret", func(in *s3.PutObjectInput) { in.ServerSideEncryption = types.ServerSideEncryptionAes256 })
	r.put(r.here, "overwritten", "first")
	r.put(r.here, "overwritten", "second")
	r.tag(r.here, "large", "added", "later")
	r.remove(r.here, "deleted")
	_, err := r.here.RenameObject(t.Context(), &s3.RenameObjectInput{Bucket: &r.bucket, Key: aws.String("overwritten"), RenameSource: aws.String("renamed")})
	require.NoError(t, err)
	r.wait()
	r.requireEqual()
	require.Equal(t, types.ReplicationStatusCompleted, r.head(r.here, "large").ReplicationStatus)
	require.Equal(t, types.ReplicationStatusReplica, r.head(r.there, "large").ReplicationStatus)
	require.Equal(t, types.ServerSideEncryptionAes256, r.head(r.there, "encrypted").ServerSideEncryption)
	require.Equal(t, *r.head(r.here, "existing/ä +%&").ChecksumSHA256, *r.head(r.there, "existing/ä +%&").ChecksumSHA256)

	r.plantDifferences()
	require.NotContains(t, r.run(0, "remote", "ls", "--json"), harness.RootPassword)
}

// plantDifferences changes objects directly at the remote, and checks that minikv replicate verify
// reports exactly those keys. The bucket must have the keys "empty", "large" and "overwritten".
func (r *replicatedBucket) plantDifferences() {
	r.t.Helper()
	old := r.head(r.there, "large")
	forged := bytes.Clone(harness.Get(r.t, r.there, r.bucket, "large"))
	forged[7]++
	r.put(r.there, "large", string(forged), func(in *s3.PutObjectInput) { in.Metadata = old.Metadata })
	r.put(r.there, "stranger", "stranger")
	r.remove(r.there, "empty")
	r.tag(r.there, "overwritten", "planted", "yes")
	want := map[string]string{"large": "content", "stranger": "extra", "empty": "missing"}
	require.Equal(r.t, want, r.differences())
	want["overwritten"] = "tags"
	require.Equal(r.t, want, r.differences("--deep"))
}
