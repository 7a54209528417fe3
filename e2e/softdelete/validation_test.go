//go:build e2e

package softdelete

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/eventtest"
)

// TestRestoreValidatesResultingConfiguration reverts an officer's changes. Each bucket had a
// setting that its S3 call accepts or refuses, depending on what else the restore reverts.
func TestRestoreValidatesResultingConfiguration(t *testing.T) {
	t.Parallel()
	_, hook := eventtest.StartWebhook(t)
	n := harness.Start(t, harness.Options{Args: []string{"--config", harness.WriteConfig(t, fmt.Sprintf(
		"reach.allow: 127.0.0.1\nnotify:\n  targets:\n    - {name: hook, type: webhook, url: %q, token: %s}\n", hook.URL, eventtest.HookToken))}})
	ctx, root := t.Context(), n.AWS()
	officer := n.AWSAs(addUser(t, n, "officer", "AdministratorAccess"))
	key, secret := addUser(t, n, "dev", "AdministratorAccess")
	harness.RESTAsRoot(t, n, http.MethodPost, "/admin/v1/iam/PutUserPolicy", fmt.Sprintf(
		`{"UserName":"dev","PolicyName":"limits","PolicyDocument":%q}`, `{"Version":"2012-10-17","Statement":[
		{"Effect":"Allow","Action":"undo:*","Resource":"*"},
		{"Effect":"Deny","Action":"s3:PutBucketPublicAccessBlock","Resource":"arn:aws:s3:::kept-*"},
		{"Effect":"Deny","Action":"s3:ListBucket","Resource":"arn:aws:s3:::events","Condition":{"StringLike":{"s3:prefix":"secret*"}}}]}`))
	must := func(_ any, err error) {
		t.Helper()
		require.NoError(t, err)
	}
	block := func(c *s3.Client, bucket string, acls bool) {
		must(c.PutPublicAccessBlock(ctx, &s3.PutPublicAccessBlockInput{
			Bucket: &bucket, PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{BlockPublicPolicy: new(true), BlockPublicAcls: &acls},
		}))
	}
	logTo := func(c *s3.Client, to *types.LoggingEnabled) {
		status := &types.BucketLoggingStatus{LoggingEnabled: to}
		must(c.PutBucketLogging(ctx, &s3.PutBucketLoggingInput{Bucket: new("logged"), BucketLoggingStatus: status}))
	}
	withPolicy, withACL := []string{"kept-policy", "older-block", "unblocked"}, []string{"kept-acl", "enforced"}
	for _, bucket := range append(withPolicy, "stolen") {
		makeBucket(t, root, bucket, nil)
		putPolicyFor(t, root, bucket, "Allow", "s3:ListBucket")
	}
	for _, bucket := range withACL {
		must(root.CreateBucket(ctx, &s3.CreateBucketInput{Bucket: &bucket, ACL: types.BucketCannedACLPublicRead}))
	}
	for _, bucket := range []string{"logged", "logs", "events"} {
		makeBucket(t, root, bucket, nil)
	}
	block(root, "older-block", false)
	block(root, "stolen", false)
	logTo(root, &types.LoggingEnabled{TargetBucket: new("logs"), TargetPrefix: new("")})
	rule := eventtest.QueueRule(eventtest.QueueARN("hook"), "s3:ObjectCreated:*", "secret/")
	require.NoError(t, eventtest.PutRules(t, root, "events", true, rule))
	then := nextSecond(t)

	for _, bucket := range withPolicy {
		must(officer.DeleteBucketPolicy(ctx, &s3.DeleteBucketPolicyInput{Bucket: &bucket}))
		block(officer, bucket, true)
	}
	for _, bucket := range withACL {
		must(officer.PutBucketAcl(ctx, &s3.PutBucketAclInput{Bucket: &bucket, ACL: types.BucketCannedACLPrivate}))
		block(officer, bucket, true)
	}
	must(root.PutBucketOwnershipControls(ctx, &s3.PutBucketOwnershipControlsInput{
		Bucket:            new("enforced"),
		OwnershipControls: &types.OwnershipControls{Rules: []types.OwnershipControlsRule{{ObjectOwnership: "BucketOwnerEnforced"}}},
	}))
	must(officer.DeletePublicAccessBlock(ctx, &s3.DeletePublicAccessBlockInput{Bucket: new("stolen")}))
	putPolicyFor(t, officer, "stolen", "Allow", "s3:PutObject")
	logTo(officer, nil)
	removeBucket(t, root, "logs")
	require.NoError(t, eventtest.PutRules(t, officer, "events", true))
	harness.RequireStatus(t, eventtest.PutRules(t, n.AWSAs(key, secret), "events", true, rule), http.StatusForbidden, "AccessDenied")

	dev := map[string]string{"MINIKV_ENDPOINT": n.REST, "MINIKV_ACCESS_KEY": key, "MINIKV_SECRET_KEY": secret}
	for bucket, stays := range map[string]string{
		"kept-policy": "policy", "older-block": "policy", "kept-acl": "acl", "enforced": "acl", "logged": "logging", "events": "notification",
		"unblocked": "", "stolen": "",
	} {
		t.Run(bucket, func(t *testing.T) {
			r := harness.Command(t, dev, "undo", "restore", bucket+"/open/", "--to", then, "--user", "officer", "--yes")
			anonymous, _ := sendUnsigned(t, n, http.MethodGet, "/"+bucket)
			if stays == "" {
				require.Zero(t, r.Code, r.Out+r.Err)
				require.Equal(t, http.StatusOK, anonymous.StatusCode)
				require.Contains(t, r.Out+r.Err, "has a public policy or ACL after the restore")
				return
			}
			require.Equal(t, 8, r.Code, r.Out+r.Err)
			require.Contains(t, r.Out+r.Err, "not reverted: the setting "+stays+" of "+bucket)
			require.Equal(t, http.StatusForbidden, anonymous.StatusCode)
		})
	}
}
