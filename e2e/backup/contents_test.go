//go:build e2e

package backup

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/internal/ops"
)

// This file fills stores, and describes what they contain.

// Objects whose keys end in "sse-c" are encrypted with this key.
var (
	customerKey    = base64.StdEncoding.EncodeToString(harness.Noise(7, 32))
	customerKeyMD5 = base64.StdEncoding.EncodeToString(new(md5.Sum(harness.Noise(7, 32)))[:])
)

type accessKey struct{ AccessKeyID, SecretAccessKey string }

func (k accessKey) at(n *harness.Node) *s3.Client {
	return n.AWSAs(k.AccessKeyID, k.SecretAccessKey, harness.Retries)
}

// succeeds returns a function that requires the success of an SDK call.
func succeeds(t *testing.T) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		require.NoError(t, err)
	}
}

// put writes an object. The end of its key selects the encryption.
func put(t *testing.T, n *harness.Node, bucket, key string, body []byte) {
	t.Helper()
	in := &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(body), Metadata: map[string]string{"name": key}, Tagging: new("a=b")}
	switch path.Base(key) {
	case "sse-s3":
		in.ServerSideEncryption = types.ServerSideEncryptionAes256
	case "sse-kms":
		in.ServerSideEncryption, in.SSEKMSKeyId = types.ServerSideEncryptionAwsKms, new("invoices")
	case "sse-c":
		in.SSECustomerAlgorithm, in.SSECustomerKey, in.SSECustomerKeyMD5 = new("AES256"), &customerKey, &customerKeyMD5
	}
	succeeds(t)(n.AWS(harness.Retries).PutObject(t.Context(), in))
}

func remove(t *testing.T, n *harness.Node, bucket, key string) {
	t.Helper()
	succeeds(t)(n.AWS(harness.Retries).DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key}))
}

// createBucket creates a bucket. With object lock, it is also versioned.
func createBucket(t *testing.T, c *s3.Client, name string, objectLock bool) {
	t.Helper()
	succeeds(t)(c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name, ObjectLockEnabledForBucket: &objectLock}))
}

// putMany creates a bucket with incompressible objects, whose keys are numbers.
func putMany(t *testing.T, n *harness.Node, bucket string, count, size int) {
	t.Helper()
	createBucket(t, n.AWS(harness.Retries), bucket, false)
	for i := range count {
		put(t, n, bucket, strconv.Itoa(i), harness.Noise(uint64(i), size))
	}
}

func asJSON(t *testing.T, values ...any) string {
	text, err := json.Marshal(values)
	require.NoError(t, err)
	return string(text)
}

// describeObject reads a version, and returns a digest of its content and its properties.
func describeObject(t *testing.T, c *s3.Client, bucket, key string, version *string) string {
	t.Helper()
	in := &s3.GetObjectInput{Bucket: &bucket, Key: &key, VersionId: version}
	if path.Base(key) == "sse-c" {
		in.SSECustomerAlgorithm, in.SSECustomerKey, in.SSECustomerKeyMD5 = new("AES256"), &customerKey, &customerKeyMD5
	}
	o, err := c.GetObject(t.Context(), in)
	require.NoError(t, err, "%s/%s", bucket, key)
	defer o.Body.Close()
	body, err := io.ReadAll(o.Body)
	require.NoError(t, err, "%s/%s", bucket, key)
	return fmt.Sprintf("%x %s", md5.Sum(body), asJSON(t, o.ETag, o.LastModified, o.Metadata, o.TagCount, o.ServerSideEncryption,
		o.SSEKMSKeyId, o.ObjectLockMode, o.ObjectLockRetainUntilDate, o.ObjectLockLegalHoldStatus))
}

// objectsIn describes the current objects of a bucket or a snapshot.
func objectsIn(t *testing.T, n *harness.Node, bucket string) map[string]string {
	t.Helper()
	c, all := n.AWS(harness.Retries), map[string]string{}
	for _, key := range harness.ListKeys(t, c, bucket) {
		all[key] = describeObject(t, c, bucket, key, nil)
	}
	return all
}

// versionsIn describes the versions and delete markers of small buckets.
func versionsIn(t *testing.T, c *s3.Client, buckets ...string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, bucket := range buckets {
		page, err := c.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: &bucket})
		require.NoError(t, err)
		require.False(t, *page.IsTruncated)
		for _, v := range page.Versions {
			all[path.Join(bucket, *v.Key, *v.VersionId)] = fmt.Sprint(*v.IsLatest, " ", describeObject(t, c, bucket, *v.Key, v.VersionId))
		}
		for _, m := range page.DeleteMarkers {
			all[path.Join(bucket, *m.Key, *m.VersionId)] = fmt.Sprint(*m.IsLatest, " delete marker")
		}
	}
	return all
}

// everything is the content of a store that uses every feature that stores something.
type everything struct {
	user   accessKey
	upload *harness.Upload
	want   map[string]string
}

// fillWithEverything needs a store with the code 4+2.
func fillWithEverything(t *testing.T, n *harness.Node) *everything {
	c, ctx, ok := n.AWS(harness.Retries), t.Context(), succeeds(t)
	createBucket(t, c, "versions", true)
	createBucket(t, c, "history", false)
	createBucket(t, c, "coded", false)
	run(t, n, 0, "kms", "add", "invoices")
	run(t, n, 0, "storage", "set", "history", "--compress", "on")
	run(t, n, 0, "storage", "set", "coded", "--code", "4+2")
	run(t, n, 0, "quota", "set", "history", "1GiB")
	run(t, n, 0, "policy", "add", "no-deletes", harness.WriteConfig(t,
		`{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Action":"s3:DeleteObject","Resource":"*"}]}`))
	e := &everything{user: answer[accessKey](t, n, 0, "user", "add", "app", "--policy", "readwrite", "--policy", "no-deletes")}
	for i, size := range []int{0, 100, 2000, 70_000, 1<<20 + 1} {
		for _, kind := range []string{"plain", "sse-s3", "sse-kms", "sse-c"} {
			put(t, n, "versions", kind, harness.Noise(uint64(i), size))
		}
	}
	remove(t, n, "versions", "plain")
	ok(c.PutObject(ctx, &s3.PutObjectInput{Bucket: new("versions"), Key: new("locked"), Body: bytes.NewReader(harness.ForVolumes("locked")),
		ObjectLockMode: types.ObjectLockModeCompliance, ObjectLockRetainUntilDate: new(time.Now().Add(time.Hour)),
		ObjectLockLegalHoldStatus: types.ObjectLockLegalHoldStatusOn}))
	ok(c.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: new("coded"), Policy: new(bucketPolicy("Deny", "coded/private/*"))}))
	ok(c.PutBucketCors(ctx, &s3.PutBucketCorsInput{Bucket: new("coded"), CORSConfiguration: &types.CORSConfiguration{
		CORSRules: []types.CORSRule{{AllowedMethods: []string{"GET"}, AllowedOrigins: []string{"*"}}}}}))

	put(t, n, "coded", "source", harness.Noise(1, 8<<20+100))
	ok(c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: new("coded"), Key: new("copy"), CopySource: new("coded/source")}))
	parts := harness.NewUpload(t, c, new("coded"), "parts")
	copied, err := c.UploadPartCopy(ctx, &s3.UploadPartCopyInput{Bucket: parts.Bucket, Key: &parts.Key, UploadId: parts.ID,
		PartNumber: new(int32(1)), CopySource: new("coded/source"), CopySourceRange: new("bytes=3000000-8388650")})
	require.NoError(t, err)
	parts.Parts = []types.CompletedPart{{PartNumber: new(int32(1)), ETag: copied.CopyPartResult.ETag}}
	parts.Must(2, harness.Noise(2, 300_000))
	ok(parts.Complete())
	remove(t, n, "coded", "source")
	e.upload = harness.NewUpload(t, c, new("coded"), "open")
	e.upload.Must(1, harness.Noise(3, 1<<20))

	put(t, n, "history", "compressed", fmt.Appendf(nil, "%x", harness.Noise(4, 2<<20)))
	put(t, n, "history", "deleted", harness.Noise(5, 1<<20))
	run(t, n, 0, "snapshot", "add", "history", "early")
	remove(t, n, "history", "deleted")
	put(t, n, "history", "compressed", bytes.Repeat([]byte("again "), 100_000))
	e.want = e.describe(t, n)
	return e
}

// bucketPolicy returns a policy that allows or denies everyone to read a resource.
func bucketPolicy(effect, resource string) string {
	return fmt.Sprintf(`{"Version":"2012-10-17","Statement":[{"Effect":%q,"Principal":"*","Action":["s3:GetObject","s3:GetObjectVersion"],"Resource":"arn:aws:s3:::%s"}]}`, effect, resource)
}

func (e *everything) describe(t *testing.T, n *harness.Node) map[string]string {
	t.Helper()
	c := n.AWS(harness.Retries)
	all := versionsIn(t, c, "versions", "history", "coded")
	maps.Copy(all, objectsIn(t, n, "history--early-s3alias"))
	all["as the user"] = describeObject(t, e.user.at(n), "versions", "sse-s3", nil)
	_, err := e.user.at(n).DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: new("coded"), Key: new("copy")})
	harness.RequireStatus(t, err, http.StatusForbidden, "AccessDenied")
	add := func(out any, err error) {
		require.NoError(t, err)
		all[fmt.Sprintf("%T", out)] = asJSON(t, out)
	}
	add(c.GetBucketPolicy(t.Context(), &s3.GetBucketPolicyInput{Bucket: new("coded")}))
	add(c.GetBucketCors(t.Context(), &s3.GetBucketCorsInput{Bucket: new("coded")}))
	add(c.GetObjectLockConfiguration(t.Context(), &s3.GetObjectLockConfigurationInput{Bucket: new("versions")}))
	add(c.ListParts(t.Context(), &s3.ListPartsInput{Bucket: e.upload.Bucket, Key: &e.upload.Key, UploadId: e.upload.ID}))
	for _, command := range []string{"undo ls coded", "kms list", "policy show no-deletes"} {
		all[command] = run(t, n, 0, strings.Fields(command+" --json")...).Out
	}
	return all
}

func (e *everything) requireIn(t *testing.T, n *harness.Node) {
	t.Helper()
	require.Equal(t, e.want, e.describe(t, n))
	run(t, n, 0, "verify", "--deep")
}

// continueIn changes a restored store in the ways that depend on what was restored.
func (e *everything) continueIn(t *testing.T, n *harness.Node) {
	t.Helper()
	c := n.AWS(harness.Retries)
	e.upload.Client = c
	succeeds(t)(e.upload.Complete())
	require.Equal(t, harness.Noise(3, 1<<20), harness.Get(t, c, "coded", "open"))
	run(t, n, 0, "undo", "restore", "history", "--to", "early", "--yes")
	require.Equal(t, harness.Noise(5, 1<<20), harness.Get(t, c, "history", "deleted"))
	put(t, n, "coded", "sse-kms", harness.Noise(6, 2<<20))
	require.Equal(t, harness.Noise(6, 2<<20), harness.Get(t, c, "coded", "sse-kms"))
	remove(t, n, "coded", "copy")
	remove(t, n, "coded", "parts")
	run(t, n, 0, "undo", "purge", "coded", "--yes")
	harness.StatusShows(t, n, "an empty deletion queue", func(st ops.StatusAnswer) bool { return st.Counts != nil && st.Counts.QueuedBytes == 0 })
	run(t, n, 0, "verify", "--deep")
}
