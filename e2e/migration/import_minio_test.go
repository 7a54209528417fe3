//go:build e2e

package migration

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/operator"
	"minikv/e2e/internal/s3test"
	"minikv/internal/minio/minioadmin"
)

// putOddKeys tries to write the oddKeys to a MinIO bucket, and returns how many of them MinIO
// accepted.
func putOddKeys(t *testing.T, c *s3.Client, bucket string) (taken int) {
	t.Helper()
	for i, key := range oddKeys {
		if slices.ContainsFunc(strings.Split(key, "/"), func(name string) bool { return len(name) > 255 }) {
			// MinIO stores keys as file names, and logs long errors for a path element of more than 255
			// bytes.
			continue
		}
		if _, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(harness.Noise(uint64(i), i*37))}); err == nil {
			taken++
		}
	}
	return taken
}

// checksumsOf returns the checksums that a server reports for the objects of a bucket, keyed by
// "KEY ALGORITHM".
func checksumsOf(t *testing.T, c *s3.Client, bucket string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, key := range harness.ListKeys(t, c, bucket) {
		h, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: &key, ChecksumMode: types.ChecksumModeEnabled})
		require.NoError(t, err)
		for name, sum := range map[string]*string{
			"crc32": h.ChecksumCRC32, "crc32c": h.ChecksumCRC32C, "crc64nvme": h.ChecksumCRC64NVME, "sha1": h.ChecksumSHA1, "sha256": h.ChecksumSHA256,
		} {
			if sum != nil {
				all[key+" "+name] = *sum
			}
		}
	}
	return all
}

// TestImportFromMinIO checks that objects, checksums, versions, object locks and bucket settings
// are all imported from a real MinIO server, and that buckets can be exported back to it.
func TestImportFromMinIO(t *testing.T) {
	t.Parallel()
	s := storePair{harness.StartMinIO(t), harness.Start(t, harness.Options{})}
	there, here, ctx := s.from.AWS(harness.Retries), s.to.AWS(harness.Retries), t.Context()
	for _, name := range []string{"plain", "history", "suspended"} {
		_, err := there.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &name})
		require.NoError(t, err)
	}
	require.Greater(t, putOddKeys(t, there, "plain"), 15)
	fillPlain(t, there, "plain", 20, "", types.StorageClassReducedRedundancy)
	for _, a := range []types.ChecksumAlgorithm{"CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"} {
		_, err := there.PutObject(ctx, &s3.PutObjectInput{Bucket: aws.String("plain"), Key: aws.String("sum/" + string(a)), Body: strings.NewReader("sum"), ChecksumAlgorithm: a})
		require.NoError(t, err, a)
	}
	policy := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":["*"]},"Action":["s3:GetObject"],"Resource":["arn:aws:s3:::plain/*"]}]}`
	_, err := there.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: aws.String("plain"), Policy: &policy})
	require.NoError(t, err)
	_, err = there.PutBucketTagging(ctx, &s3.PutBucketTaggingInput{
		Bucket: aws.String("plain"), Tagging: &types.Tagging{TagSet: []types.Tag{{Key: aws.String("cost"), Value: aws.String("42")}}},
	})
	require.NoError(t, err)
	rules := &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
		ID: aws.String("old"), Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{Prefix: aws.String("tmp/")},
		Expiration: &types.LifecycleExpiration{Days: aws.Int32(30)},
	}}}
	_, err = there.PutBucketLifecycleConfiguration(ctx, &s3.PutBucketLifecycleConfigurationInput{Bucket: aws.String("plain"), LifecycleConfiguration: rules})
	require.NoError(t, err)
	quota := minioadmin.Call{Method: http.MethodPut, Path: "set-bucket-quota", Query: map[string][]string{"bucket": {"plain"}}, Body: map[string]any{"quota": 1 << 40, "quotatype": "hard"}}
	require.NoError(t, operator.MinIOAdmin(s.from).Do(ctx, quota, nil))

	// Create objects and delete markers before versioning is enabled, while it is enabled, and after
	// it is suspended.
	r := rand.New(rand.NewPCG(1, 2))
	change := func(bucket string, n int) {
		for range n {
			key, body := fmt.Sprint("k", r.IntN(8)), fmt.Sprint(r.Int())
			if r.IntN(3) == 0 {
				_, err = there.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
			} else {
				_, err = there.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: strings.NewReader(body)})
			}
			require.NoError(t, err)
		}
	}
	for _, bucket := range []string{"history", "suspended"} {
		change(bucket, 10)
		s3test.SetVersioning(t, there, bucket, types.BucketVersioningStatusEnabled)
		change(bucket, 40)
	}
	s3test.SetVersioning(t, there, "suspended", types.BucketVersioningStatusSuspended)
	change("suspended", 10)
	until := time.Now().Add(48 * time.Hour).Truncate(time.Second).UTC()
	createLockedBucket(t, there, until)

	m := s.report(t, 0, "import", "--from", s.from.S3, "--versions")
	require.True(t, m.Equal)
	want := portableProperties(t, there, "plain")
	require.Equal(t, want, portableProperties(t, here, "plain"))
	got := checksumsOf(t, here, "plain")
	for name, sum := range checksumsOf(t, there, "plain") {
		require.Equal(t, sum, got[name], name)
	}
	for _, bucket := range []string{"history", "suspended", "locked"} {
		require.Equal(t, versionsOf(t, s.from, bucket), versionsOf(t, s.to, bucket), bucket)
	}
	for bucket, want := range map[string]types.BucketVersioningStatus{"plain": "", "history": "Enabled", "suspended": "Suspended", "locked": "Enabled"} {
		v, err := here.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: &bucket})
		require.NoError(t, err)
		require.Equal(t, want, v.Status, bucket)
	}
	requireLockedBucket(t, here, until)

	p, err := here.GetBucketPolicy(ctx, &s3.GetBucketPolicyInput{Bucket: aws.String("plain")})
	require.NoError(t, err)
	require.JSONEq(t, policy, *p.Policy)
	tags, err := here.GetBucketTagging(ctx, &s3.GetBucketTaggingInput{Bucket: aws.String("plain")})
	require.NoError(t, err)
	require.Equal(t, "42", *tags.TagSet[0].Value)
	l, err := here.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: aws.String("plain")})
	require.NoError(t, err)
	require.Equal(t, "tmp/", *l.Rules[0].Filter.Prefix)
	var q struct{ Quota uint64 }
	quota.Method, quota.Path, quota.Body = http.MethodGet, "get-bucket-quota", nil
	require.NoError(t, operator.MinIOAdmin(s.to).Do(ctx, quota, &q))
	require.EqualValues(t, 1<<40, q.Quota)

	m = s.report(t, 0, "import", "--from", s.from.S3, "--versions")
	for _, b := range m.Buckets {
		require.Zero(t, b.Copied, "a second run has nothing to do")
	}
	back := storePair{s.to, s.from}
	back.report(t, 0, "export", "--to", s.from.S3, "--bucket", "plain=back")
	require.Equal(t, want, portableProperties(t, there, "back"))
	// The export must cope with MinIO merging consecutive delete markers, and creating none for a key
	// without versions.
	for range 2 {
		_, err = here.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: aws.String("history"), Key: aws.String("k1")})
		require.NoError(t, err)
		_, err = here.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: aws.String("history"), Key: aws.String("never")})
		require.NoError(t, err)
	}
	for _, some := range []bool{true, false} {
		m = back.report(t, 0, "export", "--to", s.from.S3, "--bucket", "history=again", "--versions")
		require.Equal(t, some, m.Buckets[0].Copied > 0)
	}
}

// createLockedBucket creates the bucket "locked", which has a default retention, an unlocked
// object, an object with a retention period, and an object with a legal hold.
func createLockedBucket(t *testing.T, c *s3.Client, until time.Time) {
	t.Helper()
	ctx, bucket := t.Context(), aws.String("locked")
	_, err := c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket, ObjectLockEnabledForBucket: aws.Bool(true)})
	require.NoError(t, err)
	for _, in := range []*s3.PutObjectInput{
		{Key: aws.String("free")},
		{Key: aws.String("kept"), ObjectLockMode: types.ObjectLockModeGovernance, ObjectLockRetainUntilDate: &until},
		{Key: aws.String("held"), ObjectLockLegalHoldStatus: types.ObjectLockLegalHoldStatusOn},
	} {
		in.Bucket, in.Body = bucket, strings.NewReader(*in.Key)
		_, err = c.PutObject(ctx, in)
		require.NoError(t, err)
	}
	_, err = c.PutObjectLockConfiguration(ctx, &s3.PutObjectLockConfigurationInput{Bucket: bucket, ObjectLockConfiguration: &types.ObjectLockConfiguration{
		ObjectLockEnabled: types.ObjectLockEnabledEnabled,
		Rule:              &types.ObjectLockRule{DefaultRetention: &types.DefaultRetention{Mode: types.ObjectLockRetentionModeGovernance, Days: aws.Int32(3)}},
	}})
	require.NoError(t, err)
}

func requireLockedBucket(t *testing.T, c *s3.Client, until time.Time) {
	t.Helper()
	for key, want := range map[string]string{
		"free": "  0", "kept": fmt.Sprint("GOVERNANCE  ", until.Unix()), "held": " ON 0",
	} {
		h, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: aws.String("locked"), Key: &key})
		require.NoError(t, err)
		at := int64(0)
		if h.ObjectLockRetainUntilDate != nil {
			at = h.ObjectLockRetainUntilDate.Unix()
		}
		require.Equal(t, want, fmt.Sprint(h.ObjectLockMode, " ", h.ObjectLockLegalHoldStatus, " ", at), key)
	}
	l, err := c.GetObjectLockConfiguration(t.Context(), &s3.GetObjectLockConfigurationInput{Bucket: aws.String("locked")})
	require.NoError(t, err)
	require.EqualValues(t, 3, *l.ObjectLockConfiguration.Rule.DefaultRetention.Days)
}

// TestMovingFromMinIO checks the steps of a migration from a real MinIO server. A killed import
// must resume, --follow must copy changes and deletions, and read-through must let clients switch
// to minikv before their data is copied.
func TestMovingFromMinIO(t *testing.T) {
	t.Parallel()
	s := storePair{harness.StartMinIO(t), harness.Start(t, harness.Options{Args: []string{"--reach.allow", "127.0.0.1"}})}
	there, here, ctx := s.from.AWS(harness.Retries), s.to.AWS(harness.Retries), t.Context()
	bucket, first := s.from.Bucket(t), "first"
	fillPlain(t, there, bucket, 60, "", types.StorageClassReducedRedundancy)
	begin := func(args ...string) (*exec.Cmd, *bytes.Buffer) {
		cmd, out := exec.Command(harness.Binary(t), append([]string{"import", "--from", s.from.S3}, args...)...), new(bytes.Buffer)
		for k, v := range s.env() {
			cmd.Env = append(cmd.Env, k+"="+v)
		}
		cmd.Env = append(cmd.Env, "MINIKV_ENDPOINT="+s.to.REST)
		cmd.Stdout, cmd.Stderr = out, out
		require.NoError(t, cmd.Start())
		return cmd, out
	}
	exists := func(bucket, key string) func() error {
		return func() error {
			_, err := here.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &bucket, Key: &key})
			return err
		}
	}
	cmd, _ := begin("--bucket", bucket+"="+first, "--parallel", "1")
	harness.Eventually(t, 3*time.Minute, "some objects", exists(first, "random/010"))
	require.NoError(t, cmd.Process.Kill())
	_ = cmd.Wait()

	cmd, out := begin("--bucket", bucket+"="+first, "--follow", "--json")
	defer func() { _ = cmd.Process.Kill() }()
	harness.Eventually(t, 3*time.Minute, "the last object", exists(first, "random/059"))
	require.NoError(t, harness.PutKey(ctx, there, bucket, "random/001", []byte("newer")))
	_, err := there.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: &bucket, Key: aws.String("random/002")})
	require.NoError(t, err)
	harness.Eventually(t, 3*time.Minute, "both sides in step", func() error {
		if now := harness.ListKeys(t, here, first); slices.Contains(now, "random/002") || string(harness.Get(t, here, first, "random/001")) != "newer" {
			return fmt.Errorf("not yet: %s", out.String())
		}
		return nil
	})
	require.NoError(t, cmd.Process.Signal(syscall.SIGINT))
	_ = cmd.Wait()
	require.NoError(t, harness.PutKey(ctx, here, first, "own", []byte("own")))
	m := s.report(t, 0, "import", "--from", s.from.S3, "--bucket", bucket+"="+first, "--delete")
	require.EqualValues(t, 1, m.Buckets[0].Deleted)
	want := portableProperties(t, there, bucket)
	require.Equal(t, want, portableProperties(t, here, first))

	// With read-through, all objects are readable in minikv before they have been copied.
	cmd, _ = begin("--bucket", bucket, "--read-through")
	harness.Eventually(t, 3*time.Minute, "the bucket", exists(bucket, "random/059"))
	require.NoError(t, cmd.Process.Kill())
	_ = cmd.Wait()
	require.Equal(t, want, portableProperties(t, here, bucket))
	for _, args := range [][]string{{"origin", "copy", bucket}, {"origin", "end", bucket}} {
		r := s.to.CLI(t, args...)
		require.Zero(t, r.Code, r.Out+r.Err)
	}
	require.Equal(t, want, portableProperties(t, here, bucket))
}
