//go:build e2e

package s3

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestObjectWriterOwnershipSurvivesRestart checks that another account owns the object that it
// uploads to an ObjectWriter bucket, also after kill -9.
func TestObjectWriterOwnershipSurvivesRestart(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	made := n.Ask(t, "account", "add", "acme", "--json")
	require.Zero(t, made.Code, made.Err)
	var acme struct {
		Account   struct{ AccountId string }
		AccessKey struct{ AccessKeyId, SecretAccessKey string }
	}
	require.NoError(t, json.Unmarshal([]byte(made.Out), &acme))
	owner, writer := n.AWS(harness.Retries), n.AWSAs(acme.AccessKey.AccessKeyId, acme.AccessKey.SecretAccessKey, harness.Retries)
	bucket, key := aws.String("shared"), aws.String("report")
	_, err := owner.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: bucket, ObjectOwnership: types.ObjectOwnershipObjectWriter})
	require.NoError(t, err)
	_, err = owner.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: bucket, Policy: aws.String(
		`{"Statement":{"Effect":"Allow","Principal":{"AWS":"` + acme.Account.AccountId + `"},"Action":"s3:PutObject","Resource":"arn:aws:s3:::shared/*"}}`)})
	require.NoError(t, err)
	_, err = writer.PutObject(t.Context(), &s3.PutObjectInput{Bucket: bucket, Key: key, Body: strings.NewReader("text")})
	require.NoError(t, err)
	n.Restart()
	require.Equal(t, "text", string(harness.Get(t, writer, *bucket, *key)))
	_, err = owner.GetObject(t.Context(), &s3.GetObjectInput{Bucket: bucket, Key: key})
	harness.RequireStatus(t, err, 403, "AccessDenied")
	_, err = writer.PutObjectAcl(t.Context(), &s3.PutObjectAclInput{Bucket: bucket, Key: key, ACL: types.ObjectCannedACLBucketOwnerFullControl})
	require.NoError(t, err)
	require.Equal(t, "text", string(harness.Get(t, owner, *bucket, *key)))
}
