//go:build !e2e

package s3

import (
	"net/url"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
)

// terraform sends the requests that version 6 of Terraform's AWS provider sends for aws_s3_bucket
// and related resources, in the same order and with the same SDK. See internal/service/s3 in the
// provider's source.
type terraform struct {
	t       *testing.T
	c       *s3.Client
	control *inproc.Sender
	bucket  *string
}

// TestReplayTerraform creates, reads, updates and destroys a bucket as Terraform does. After each
// write, the provider polls for minutes until it reads what it wrote. This test requires the first
// read to be correct.
func TestReplayTerraform(t *testing.T) {
	p := inproc.Start(t)
	tf := &terraform{t: t, c: p.Client(inproc.OtherKey, inproc.OtherSecret), control: &inproc.Sender{Store: p, T: t}, bucket: aws.String("terraform")}

	tf.create("env", "test", "team", "a b")
	require.Equal(t, map[string]any{"tags": "env=test team=a b", "payer": types.PayerBucketOwner, "region": "us-east-1"}, tf.read())
	all := &types.PublicAccessBlockConfiguration{
		BlockPublicAcls: aws.Bool(true), BlockPublicPolicy: aws.Bool(true), IgnorePublicAcls: aws.Bool(true), RestrictPublicBuckets: aws.Bool(true),
	}
	tf.blockPublicAccess(all)
	tf.setOwnership(types.ObjectOwnershipBucketOwnerPreferred)
	tf.privateACL()
	tf.setPayer(types.PayerBucketOwner)
	tf.accelerate(types.BucketAccelerateStatusEnabled)
	tf.putObject("dir/a", "stage", "one + two")
	want := map[string]any{
		"tags": "env=test team=a b", "payer": types.PayerBucketOwner, "region": "us-east-1", "accelerate": types.BucketAccelerateStatusEnabled,
	}
	require.Equal(t, want, tf.read())

	tf.tag("env", "live")
	tf.setOwnership(types.ObjectOwnershipBucketOwnerEnforced) // the default of terraform-aws-modules/s3-bucket
	all.BlockPublicAcls = aws.Bool(false)
	tf.blockPublicAccess(all)
	want["tags"] = "env=live"
	require.Equal(t, want, tf.read())
	tf.putObject("dir/a", "stage", "two")

	tf.destroy()
	tf.create()
	require.Equal(t, map[string]any{"tags": "", "payer": types.PayerBucketOwner, "region": "us-east-1"}, tf.read(), "a new bucket inherits nothing")
	tf.requireSettingsDeleted()
}

// create creates an aws_s3_bucket. Without tags, the body is an empty CreateBucketConfiguration.
func (tf *terraform) create(tags ...string) {
	_, err := tf.c.CreateBucket(tf.t.Context(), &s3.CreateBucketInput{
		Bucket: tf.bucket, ACL: types.BucketCannedACLPrivate,
		CreateBucketConfiguration: &types.CreateBucketConfiguration{Tags: awsTags(tags...)},
	})
	require.NoError(tf.t, err)
}

// read refreshes an aws_s3_bucket and returns the attributes that the provider keeps in its state.
// For unset configurations, it requires the error codes that the provider tolerates.
func (tf *terraform) read() map[string]any {
	ctx, got := tf.t.Context(), map[string]any{}
	head, err := tf.c.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	got["region"] = aws.ToString(head.BucketRegion)

	_, err = tf.c.GetBucketPolicy(ctx, &s3.GetBucketPolicyInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "NoSuchBucketPolicy", "")
	acl, err := tf.c.GetBucketAcl(ctx, &s3.GetBucketAclInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	require.Len(tf.t, acl.Grants, 1)
	_, err = tf.c.GetBucketCors(ctx, &s3.GetBucketCorsInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "NoSuchCORSConfiguration", "")
	_, err = tf.c.GetBucketWebsite(ctx, &s3.GetBucketWebsiteInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "NoSuchWebsiteConfiguration", "")
	_, err = tf.c.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	accelerate, err := tf.c.GetBucketAccelerateConfiguration(ctx, &s3.GetBucketAccelerateConfigurationInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	if accelerate.Status != "" {
		got["accelerate"] = accelerate.Status
	}
	payment, err := tf.c.GetBucketRequestPayment(ctx, &s3.GetBucketRequestPaymentInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	got["payer"] = payment.Payer
	logging, err := tf.c.GetBucketLogging(ctx, &s3.GetBucketLoggingInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	require.Nil(tf.t, logging.LoggingEnabled)
	_, err = tf.c.GetBucketLifecycleConfiguration(ctx, &s3.GetBucketLifecycleConfigurationInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "NoSuchLifecycleConfiguration", "")
	_, err = tf.c.GetBucketReplication(ctx, &s3.GetBucketReplicationInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "ReplicationConfigurationNotFoundError", "")
	_, err = tf.c.GetBucketEncryption(ctx, &s3.GetBucketEncryptionInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "ServerSideEncryptionConfigurationNotFoundError", "")
	_, err = tf.c.GetObjectLockConfiguration(ctx, &s3.GetObjectLockConfigurationInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "ObjectLockConfigurationNotFoundError", "")
	got["tags"] = strings.Join(tf.tags(), " ")
	return got
}

// tags reads the bucket's tags. The provider tries the S3 Control API first, and falls back to S3
// only if it gets MethodNotAllowed in an ErrorResponse element.
func (tf *terraform) tags() (tags []string) {
	a, body := tf.control.Do(tf.control.URL, inproc.Callers[0], "GET", "/v20180820/tags/arn%3Aaws%3As3%3A%3A%3A"+*tf.bucket, "", "x-amz-account-id", "222222222222")
	require.Equal(tf.t, 405, a.StatusCode)
	require.Contains(tf.t, string(body), "<ErrorResponse><Error><Code>MethodNotAllowed</Code>")
	out, err := tf.c.GetBucketTagging(tf.t.Context(), &s3.GetBucketTaggingInput{Bucket: tf.bucket})
	if err != nil {
		requireAPIError(tf.t, err, "NoSuchTagSet", "")
		return nil
	}
	for _, tag := range out.TagSet {
		tags = append(tags, *tag.Key+"="+*tag.Value)
	}
	return tags
}

func (tf *terraform) tag(tags ...string) {
	tf.tags()
	_, err := tf.c.PutBucketTagging(tf.t.Context(), &s3.PutBucketTaggingInput{Bucket: tf.bucket, Tagging: &types.Tagging{TagSet: awsTags(tags...)}})
	require.NoError(tf.t, err)
}

// blockPublicAccess applies an aws_s3_bucket_public_access_block resource.
func (tf *terraform) blockPublicAccess(want *types.PublicAccessBlockConfiguration) {
	_, err := tf.c.PutPublicAccessBlock(tf.t.Context(), &s3.PutPublicAccessBlockInput{Bucket: tf.bucket, PublicAccessBlockConfiguration: want})
	require.NoError(tf.t, err)
	got, err := tf.c.GetPublicAccessBlock(tf.t.Context(), &s3.GetPublicAccessBlockInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	require.Equal(tf.t, want, got.PublicAccessBlockConfiguration)
}

// setOwnership applies an aws_s3_bucket_ownership_controls resource.
func (tf *terraform) setOwnership(o types.ObjectOwnership) {
	want := &types.OwnershipControls{Rules: []types.OwnershipControlsRule{{ObjectOwnership: o}}}
	_, err := tf.c.PutBucketOwnershipControls(tf.t.Context(), &s3.PutBucketOwnershipControlsInput{Bucket: tf.bucket, OwnershipControls: want})
	require.NoError(tf.t, err)
	got, err := tf.c.GetBucketOwnershipControls(tf.t.Context(), &s3.GetBucketOwnershipControlsInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	require.Equal(tf.t, want, got.OwnershipControls)
}

// privateACL applies an aws_s3_bucket_acl resource, first as a canned ACL and then as the access
// control policy that it read back.
func (tf *terraform) privateACL() {
	_, err := tf.c.PutBucketAcl(tf.t.Context(), &s3.PutBucketAclInput{Bucket: tf.bucket, ACL: types.BucketCannedACLPrivate})
	require.NoError(tf.t, err)
	got, err := tf.c.GetBucketAcl(tf.t.Context(), &s3.GetBucketAclInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	_, err = tf.c.PutBucketAcl(tf.t.Context(), &s3.PutBucketAclInput{
		Bucket: tf.bucket, AccessControlPolicy: &types.AccessControlPolicy{Grants: got.Grants, Owner: got.Owner},
	})
	require.NoError(tf.t, err)
}

// setPayer applies an aws_s3_bucket_request_payment_configuration resource.
func (tf *terraform) setPayer(payer types.Payer) {
	_, err := tf.c.PutBucketRequestPayment(tf.t.Context(), &s3.PutBucketRequestPaymentInput{
		Bucket: tf.bucket, RequestPaymentConfiguration: &types.RequestPaymentConfiguration{Payer: payer},
	})
	require.NoError(tf.t, err)
}

// accelerate applies an aws_s3_bucket_accelerate_configuration resource.
func (tf *terraform) accelerate(status types.BucketAccelerateStatus) {
	_, err := tf.c.PutBucketAccelerateConfiguration(tf.t.Context(), &s3.PutBucketAccelerateConfigurationInput{
		Bucket: tf.bucket, AccelerateConfiguration: &types.AccelerateConfiguration{Status: status},
	})
	require.NoError(tf.t, err)
}

// putObject applies an aws_s3_object resource with one tag.
func (tf *terraform) putObject(key, tag, value string) {
	ctx, body := tf.t.Context(), "content of "+value
	_, err := tf.c.PutObject(ctx, &s3.PutObjectInput{
		Bucket: tf.bucket, Key: &key, Body: strings.NewReader(body), ContentType: aws.String("text/plain"),
		Tagging: aws.String(url.Values{tag: {value}}.Encode()),
	})
	require.NoError(tf.t, err)
	head, err := tf.c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: tf.bucket, Key: &key})
	require.NoError(tf.t, err)
	require.EqualValues(tf.t, len(body), *head.ContentLength)
	require.Nil(tf.t, head.VersionId)
	got, err := tf.c.GetObjectTagging(ctx, &s3.GetObjectTaggingInput{Bucket: tf.bucket, Key: &key})
	require.NoError(tf.t, err)
	require.Equal(tf.t, awsTags(tag, value), got.TagSet)
}

// destroy removes the resources one by one, and deletes the remaining objects as force_destroy
// does.
func (tf *terraform) destroy() {
	ctx := tf.t.Context()
	_, err := tf.c.DeletePublicAccessBlock(ctx, &s3.DeletePublicAccessBlockInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	_, err = tf.c.DeleteBucketOwnershipControls(ctx, &s3.DeleteBucketOwnershipControlsInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	tf.requireSettingsDeleted()
	tf.setPayer(types.PayerBucketOwner)
	tf.accelerate(types.BucketAccelerateStatusSuspended)

	_, err = tf.c.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "BucketNotEmpty", "")
	pages := s3.NewListObjectVersionsPaginator(tf.c, &s3.ListObjectVersionsInput{Bucket: tf.bucket})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		require.NoError(tf.t, err)
		var all []types.ObjectIdentifier
		for _, v := range page.Versions {
			all = append(all, types.ObjectIdentifier{Key: v.Key, VersionId: v.VersionId})
		}
		out, err := tf.c.DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: tf.bucket, Delete: &types.Delete{Objects: all, Quiet: aws.Bool(true)}})
		require.NoError(tf.t, err)
		require.Empty(tf.t, out.Errors)
	}
	_, err = tf.c.DeleteBucket(ctx, &s3.DeleteBucketInput{Bucket: tf.bucket})
	require.NoError(tf.t, err)
	_, err = tf.c.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "NotFound", "")
}

// requireSettingsDeleted requires the error codes from which the provider learns that the bucket
// has no ownership controls and no public access block.
func (tf *terraform) requireSettingsDeleted() {
	_, err := tf.c.GetBucketOwnershipControls(tf.t.Context(), &s3.GetBucketOwnershipControlsInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "OwnershipControlsNotFoundError", "")
	_, err = tf.c.GetPublicAccessBlock(tf.t.Context(), &s3.GetPublicAccessBlockInput{Bucket: tf.bucket})
	requireAPIError(tf.t, err, "NoSuchPublicAccessBlockConfiguration", "")
}
