//go:build e2e

package limits

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// fillDisks makes the nodes' disks count as full, by restarting the nodes together with a reserve
// that is larger than their disks.
func fillDisks(t *testing.T, nodes ...*harness.Node) {
	t.Helper()
	for _, n := range nodes {
		require.NoError(t, n.Stop())
		n.Set("--volume.reserve", "1000TiB")
	}
	for _, n := range nodes {
		require.NoError(t, n.Launch())
	}
	for _, n := range nodes {
		n.WaitReady()
	}
}

// TestFullDiskAllowsRevokingAndExpiry checks that revoking access, object lock and lifecycle expiry
// keep working on a full disk (I11).
func TestFullDiskAllowsRevokingAndExpiry(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("it changes the settings of a single process")
	}
	n := harness.Start(t, harness.Options{})
	ctx, c := t.Context(), n.AWS()
	ok := func(_ any, err error) { t.Helper(); require.NoError(t, err) }
	run := func(args ...string) []string {
		t.Helper()
		r := n.CLI(t, args...)
		require.Zero(t, r.Code, "%v: %s", args, r.Err)
		return strings.Fields(r.Out)
	}
	// The output has the form "... access key ID secret key SECRET".
	words := run("user", "add", "bob", "--policy", "readwrite")
	at := slices.Index(words, "secret")
	key, bob := words[at-1], n.AWSAs(words[at-1], words[at+2])
	run("account", "add", "acme")
	bucket, held, old := new("full"), new("held"), new("old/object")
	ok(c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: bucket, ObjectLockEnabledForBucket: new(true)}))
	ok(c.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: old, Body: strings.NewReader("x")}))
	put, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: bucket, Key: held, Body: strings.NewReader("x"), ACL: "public-read"})
	require.NoError(t, err)
	bobGets := func() error {
		_, err := bob.HeadObject(ctx, &s3.HeadObjectInput{Bucket: bucket, Key: held})
		return err
	}

	n.Set("--lifecycle.day", "1s")
	fillDisks(t, n)
	_, err = c.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: new("more")})
	harness.RequireStatus(t, err, 507, "InsufficientStorage")
	require.Equal(t, 7, n.CLI(t, "user", "add", "ann").Code)

	ok(c.PutBucketLifecycleConfiguration(ctx, &s3.PutBucketLifecycleConfigurationInput{Bucket: bucket,
		LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: "Enabled", Filter: &types.LifecycleRuleFilter{Prefix: old}, Expiration: &types.LifecycleExpiration{Days: new(int32(1))},
		}}}}))
	ok(c.PutObjectAcl(ctx, &s3.PutObjectAclInput{Bucket: bucket, Key: held, ACL: "private"}))
	ok(c.PutPublicAccessBlock(ctx, &s3.PutPublicAccessBlockInput{Bucket: bucket,
		PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{IgnorePublicAcls: new(true)}}))
	ok(c.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: bucket,
		Policy: new(`{"Statement":{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::full/*"}}`)}))
	harness.RequireStatus(t, bobGets(), 403, "")
	ok(c.DeleteBucketPolicy(ctx, &s3.DeleteBucketPolicyInput{Bucket: bucket}))
	require.NoError(t, bobGets())
	run("user", "disable", "bob")
	harness.RequireStatus(t, bobGets(), 403, "")
	run("key", "disable", key)
	run("account", "disable", "acme")
	run("key", "remove", key)
	run("user", "remove", "bob")
	run("keyring", "rotate")

	hold := func(status types.ObjectLockLegalHoldStatus) {
		ok(c.PutObjectLegalHold(ctx, &s3.PutObjectLegalHoldInput{Bucket: bucket, Key: held, LegalHold: &types.ObjectLockLegalHold{Status: status}}))
	}
	remove := &s3.DeleteObjectInput{Bucket: bucket, Key: held, VersionId: put.VersionId, BypassGovernanceRetention: new(true)}
	ok(c.PutObjectRetention(ctx, &s3.PutObjectRetentionInput{Bucket: bucket, Key: held,
		Retention: &types.ObjectLockRetention{Mode: "GOVERNANCE", RetainUntilDate: new(time.Now().Add(time.Hour))}}))
	hold("ON")
	_, err = c.DeleteObject(ctx, remove)
	harness.RequireStatus(t, err, 403, "AccessDenied")
	hold("OFF")
	ok(c.DeleteObject(ctx, remove))

	harness.Eventually(t, time.Minute, "the object expires", func() error {
		list, err := c.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: bucket})
		if err == nil && len(list.Contents) > 0 {
			err = fmt.Errorf("%s is still there", *list.Contents[0].Key)
		}
		return err
	})
}
