//go:build !e2e

package s3

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// lockSuite sends object lock requests for one key in a bucket that has object lock enabled.
type lockSuite struct {
	*testing.T
	c      *s3.Client
	bucket *string
	key    *string
}

func (s *lockSuite) put(in s3.PutObjectInput) *string {
	s.Helper()
	in.Bucket, in.Key, in.Body = s.bucket, s.key, strings.NewReader("x")
	out, err := s.c.PutObject(s.Context(), &in)
	require.NoError(s, err)
	return out.VersionId
}

func (s *lockSuite) remove(version *string, bypass bool) error {
	_, err := s.c.DeleteObject(s.Context(), &s3.DeleteObjectInput{Bucket: s.bucket, Key: s.key, VersionId: version, BypassGovernanceRetention: aws.Bool(bypass)})
	return err
}

func (s *lockSuite) retain(version *string, mode types.ObjectLockRetentionMode, until time.Time, bypass bool) error {
	r := &types.ObjectLockRetention{}
	if mode != "" {
		r.Mode, r.RetainUntilDate = mode, &until
	}
	_, err := s.c.PutObjectRetention(s.Context(), &s3.PutObjectRetentionInput{
		Bucket: s.bucket, Key: s.key, VersionId: version, Retention: r, BypassGovernanceRetention: aws.Bool(bypass),
	})
	return err
}

func (s *lockSuite) hold(version *string, status types.ObjectLockLegalHoldStatus) error {
	_, err := s.c.PutObjectLegalHold(s.Context(), &s3.PutObjectLegalHoldInput{
		Bucket: s.bucket, Key: s.key, VersionId: version, LegalHold: &types.ObjectLockLegalHold{Status: status},
	})
	return err
}

func startLocks(t *testing.T, c *s3.Client, name string) *lockSuite {
	_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name, ObjectLockEnabledForBucket: aws.Bool(true)})
	require.NoError(t, err)
	return &lockSuite{T: t, c: c, bucket: &name, key: aws.String("k")}
}

// TestObjectLock checks the documented behavior of object lock through the AWS SDK.
func TestObjectLock(t *testing.T) {
	p := inproc.Start(t)
	c, plain := p.Bucket()
	s := startLocks(t, c, "locked")
	later, last := time.Now().Add(24*time.Hour).Truncate(time.Millisecond).UTC(), time.Now().Add(48*time.Hour).UTC()
	ctx := t.Context()

	v, err := c.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: s.bucket})
	require.NoError(t, err)
	require.Equal(t, types.BucketVersioningStatusEnabled, v.Status)
	_, err = c.PutBucketVersioning(ctx, &s3.PutBucketVersioningInput{Bucket: s.bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: "Suspended"}})
	require.ErrorContains(t, err, "InvalidBucketState")

	// One version has both a GOVERNANCE retention and a legal hold.
	one := s.put(s3.PutObjectInput{ObjectLockMode: "GOVERNANCE", ObjectLockRetainUntilDate: &later, ObjectLockLegalHoldStatus: "ON"})
	head, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: s.bucket, Key: s.key})
	require.NoError(t, err)
	require.Equal(t, types.ObjectLockModeGovernance, head.ObjectLockMode)
	require.Equal(t, later, *head.ObjectLockRetainUntilDate)
	require.Equal(t, types.ObjectLockLegalHoldStatusOn, head.ObjectLockLegalHoldStatus)
	require.ErrorContains(t, s.remove(one, true), "object protected by object lock")
	require.NoError(t, s.hold(one, "OFF"))
	require.ErrorContains(t, s.remove(one, false), "AccessDenied")
	require.ErrorContains(t, s.retain(one, "GOVERNANCE", time.Now().Add(time.Hour), false), "AccessDenied")
	require.ErrorContains(t, s.retain(one, "", later, false), "AccessDenied")
	require.NoError(t, s.retain(one, "GOVERNANCE", last, false))
	require.NoError(t, s.remove(nil, false), "a marker on top is always possible")
	require.ErrorContains(t, s.retain(nil, "GOVERNANCE", last, false), "MethodNotAllowed", "it is the marker's")
	_, err = c.GetObjectTagging(ctx, &s3.GetObjectTaggingInput{Bucket: s.bucket, Key: s.key})
	require.ErrorContains(t, err, "MethodNotAllowed")
	out, err := c.DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: s.bucket, Delete: &types.Delete{Objects: []types.ObjectIdentifier{
		{Key: s.key, VersionId: one}, {Key: aws.String("none")},
	}}})
	require.NoError(t, err)
	require.Len(t, out.Deleted, 1)
	require.Len(t, out.Errors, 1)
	require.Equal(t, "AccessDenied", *out.Errors[0].Code)
	require.NoError(t, s.remove(one, true))

	// A COMPLIANCE retention cannot be bypassed or downgraded.
	two := s.put(s3.PutObjectInput{})
	_, err = c.GetObjectRetention(ctx, &s3.GetObjectRetentionInput{Bucket: s.bucket, Key: s.key})
	require.ErrorContains(t, err, "NoSuchObjectLockConfiguration")
	require.ErrorContains(t, s.retain(two, "COMPLIANCE", time.Now().Add(-time.Hour), false), "InvalidArgument")
	require.NoError(t, s.retain(two, "COMPLIANCE", later, false))
	require.ErrorContains(t, s.retain(two, "GOVERNANCE", last, true), "AccessDenied")
	require.ErrorContains(t, s.remove(two, true), "AccessDenied")
	got, err := c.GetObjectRetention(ctx, &s3.GetObjectRetentionInput{Bucket: s.bucket, Key: s.key, VersionId: two})
	require.NoError(t, err)
	require.Equal(t, types.ObjectLockRetentionModeCompliance, got.Retention.Mode)
	require.Equal(t, later, *got.Retention.RetainUntilDate)

	s.checkDefaultRetention(ctx)

	// A bucket without object lock refuses all lock requests.
	s.bucket = plain
	s.put(s3.PutObjectInput{})
	require.ErrorContains(t, s.retain(nil, "GOVERNANCE", later, false), "InvalidRequest")
	require.ErrorContains(t, s.hold(nil, "ON"), "InvalidRequest")
	_, err = c.PutObject(ctx, &s3.PutObjectInput{Bucket: plain, Key: s.key, ObjectLockLegalHoldStatus: "ON"})
	require.ErrorContains(t, err, "Bucket is missing Object Lock Configuration")
	_, err = c.PutObject(ctx, &s3.PutObjectInput{Bucket: plain, Key: s.key, ObjectLockMode: "COMPLIANCE"})
	require.ErrorContains(t, err, "must both be supplied")
	_, err = c.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: plain})
	require.ErrorContains(t, err, "ObjectLockConfigurationNotFoundError")
	_, err = c.PutObjectLockConfiguration(ctx, &s3.PutObjectLockConfigurationInput{Bucket: plain, ObjectLockConfiguration: &types.ObjectLockConfiguration{ObjectLockEnabled: "Enabled"}})
	require.ErrorContains(t, err, "InvalidBucketState")
}

// checkDefaultRetention checks that the bucket's default retention applies to objects that are
// created by PUT, copy and multipart upload.
func (s *lockSuite) checkDefaultRetention(ctx context.Context) {
	c := s.c
	set := func(d *types.DefaultRetention) error {
		conf := &types.ObjectLockConfiguration{ObjectLockEnabled: "Enabled"}
		if d != nil {
			conf.Rule = &types.ObjectLockRule{DefaultRetention: d}
		}
		_, err := c.PutObjectLockConfiguration(ctx, &s3.PutObjectLockConfigurationInput{Bucket: s.bucket, ObjectLockConfiguration: conf})
		if err == nil {
			got, err := c.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: s.bucket})
			require.NoError(s, err)
			require.Equal(s, conf, got.ObjectLockConfiguration)
		}
		return err
	}
	require.ErrorContains(s, set(&types.DefaultRetention{Mode: "GOVERNANCE", Days: aws.Int32(0)}), "InvalidRetentionPeriod")
	require.ErrorContains(s, set(&types.DefaultRetention{Mode: "GOVERNANCE", Days: aws.Int32(1), Years: aws.Int32(1)}), "MalformedXML")
	require.ErrorContains(s, set(&types.DefaultRetention{Mode: "governance", Days: aws.Int32(1)}), "MalformedXML")
	require.NoError(s, set(&types.DefaultRetention{Mode: "GOVERNANCE", Years: aws.Int32(1)}))
	s.put(s3.PutObjectInput{})
	check := func(key string) {
		s.Helper()
		h, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: s.bucket, Key: &key})
		require.NoError(s, err)
		require.Equal(s, types.ObjectLockModeGovernance, h.ObjectLockMode)
		require.WithinDuration(s, h.LastModified.Add(365*24*time.Hour), *h.ObjectLockRetainUntilDate, time.Second)
	}
	check("k")
	_, err := c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: s.bucket, Key: aws.String("copy"), CopySource: aws.String(*s.bucket + "/k")})
	require.NoError(s, err)
	check("copy")
	up, err := c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: s.bucket, Key: aws.String("parts")})
	require.NoError(s, err)
	part, err := c.UploadPart(ctx, &s3.UploadPartInput{Bucket: s.bucket, Key: up.Key, UploadId: up.UploadId, PartNumber: aws.Int32(1), Body: strings.NewReader("x")})
	require.NoError(s, err)
	_, err = c.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{Bucket: s.bucket, Key: up.Key, UploadId: up.UploadId, MultipartUpload: &types.CompletedMultipartUpload{
		Parts: []types.CompletedPart{{ETag: part.ETag, PartNumber: aws.Int32(1)}},
	}})
	require.NoError(s, err)
	check("parts")
	require.NoError(s, set(nil))
}

// TestGovernanceBypassNeedsPermission checks that the bypass header has no effect without
// s3:BypassGovernanceRetention, and that a policy can limit the retention period.
func TestGovernanceBypassNeedsPermission(t *testing.T) {
	p := inproc.Start(t)
	root, _ := p.Bucket()
	s := startLocks(t, root, "locked")
	later := time.Now().Add(24 * time.Hour)
	one := s.put(s3.PutObjectInput{ObjectLockMode: "GOVERNANCE", ObjectLockRetainUntilDate: &later})
	policy := func(statement string) {
		_, err := root.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: s.bucket, Policy: aws.String(
			`{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*","Resource":"arn:aws:s3:::locked/*",` + statement + `}]}`)})
		require.NoError(t, err)
	}
	policy(`"Action":"s3:BypassGovernanceRetention"`)
	require.ErrorContains(t, s.remove(one, true), "AccessDenied")
	require.ErrorContains(t, s.retain(one, "", later, true), "AccessDenied")
	policy(`"Action":["s3:PutObjectRetention"],"Condition":{"NumericGreaterThan":{"s3:object-lock-remaining-retention-days":"10"}}`)
	require.ErrorContains(t, s.retain(one, "GOVERNANCE", time.Now().Add(20*24*time.Hour), false), "AccessDenied")
	require.NoError(t, s.retain(one, "GOVERNANCE", time.Now().Add(5*24*time.Hour), false))
	require.NoError(t, s.remove(one, true))
}
