//go:build !e2e

package s3

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// TestReplayKopia sends the requests that Kopia sends to a bucket with object lock, using minio-go
// as Kopia does. It writes a locked object, extends its retention, and reads the old version after
// a delete.
func TestReplayKopia(t *testing.T) {
	p, ctx, bucket, key := inproc.Start(t), t.Context(), "kopia", "p0123"
	c, err := minio.New(strings.TrimPrefix(p.URL, "http://"), &minio.Options{Creds: credentials.NewStaticV4(inproc.OtherKey, inproc.OtherSecret, ""), Region: "us-east-1"})
	require.NoError(t, err)
	require.NoError(t, c.MakeBucket(ctx, bucket, minio.MakeBucketOptions{ObjectLocking: true}))
	v, err := c.GetBucketVersioning(ctx, bucket)
	require.NoError(t, err)
	require.True(t, v.Enabled())
	until := time.Now().Add(24 * time.Hour).Truncate(time.Second).UTC()
	put, err := c.PutObject(ctx, bucket, key, strings.NewReader("blob"), 4, minio.PutObjectOptions{
		ContentType: "application/x-kopia", SendContentMd5: true, Mode: minio.Compliance, RetainUntilDate: until})
	require.NoError(t, err)
	mode, longer := minio.Compliance, until.Add(24*time.Hour)
	require.NoError(t, c.PutObjectRetention(ctx, bucket, key, minio.PutObjectRetentionOptions{Mode: &mode, RetainUntilDate: &longer}))
	_, got, err := c.GetObjectRetention(ctx, bucket, key, "")
	require.NoError(t, err)
	require.Equal(t, longer, got.UTC())

	require.NoError(t, c.RemoveObject(ctx, bucket, key, minio.RemoveObjectOptions{}))
	var seen []bool
	for o := range c.ListObjects(ctx, bucket, minio.ListObjectsOptions{Prefix: "p", WithVersions: true}) {
		require.NoError(t, o.Err)
		seen = append(seen, o.IsDeleteMarker)
	}
	require.Equal(t, []bool{true, false}, seen)
	old, err := c.GetObject(ctx, bucket, key, minio.GetObjectOptions{VersionID: put.VersionID})
	require.NoError(t, err)
	text, err := io.ReadAll(old)
	require.NoError(t, err)
	require.Equal(t, "blob", string(text))
	require.ErrorContains(t, c.RemoveObject(ctx, bucket, key, minio.RemoveObjectOptions{VersionID: put.VersionID, GovernanceBypass: true}), "Denied")
}

// TestReplayTerraformState stores a state as Terraform's s3 backend does with use_lockfile. The
// client whose conditional PUT creates the lock object holds the lock.
func TestReplayTerraformState(t *testing.T) {
	p, ctx := inproc.Start(t), t.Context()
	c, bucket := p.Bucket()
	_, err := c.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{Bucket: bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: "Enabled"}})
	require.NoError(t, err)
	state, lock := aws.String("env/terraform.tfstate"), aws.String("env/terraform.tfstate.tflock")
	take := func() error {
		_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: lock, Body: strings.NewReader(`{"ID":"1"}`), ContentType: aws.String("application/json"),
			IfNoneMatch: aws.String("*"), ChecksumAlgorithm: types.ChecksumAlgorithmSha256})
		return err
	}
	for _, serial := range []string{"1", "2"} {
		// The second round takes the released lock again, which shows that a delete marker does not count
		// as a lock.
		require.NoError(t, take())
		require.ErrorContains(t, take(), "PreconditionFailed")
		_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: state, Body: strings.NewReader(serial), ChecksumAlgorithm: types.ChecksumAlgorithmSha256})
		require.NoError(t, err)
		_, err = c.DeleteObject(ctx, &s3.DeleteObjectInput{Bucket: bucket, Key: lock})
		require.NoError(t, err)
	}
	all, err := c.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{Bucket: bucket, Prefix: state, MaxKeys: aws.Int32(2)})
	require.NoError(t, err)
	require.Len(t, all.Versions, 2)
	first, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: bucket, Key: state, VersionId: all.Versions[1].VersionId})
	require.NoError(t, err)
	defer first.Body.Close()
	text, err := io.ReadAll(first.Body)
	require.NoError(t, err)
	require.Equal(t, "1", string(text))
}
