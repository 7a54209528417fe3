//go:build e2e

package remotes

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/replicated"
)

func testLocksAndVersions(t *testing.T, from, to *harness.Node) {
	r := replicated.New(t, from, to)
	r.Bucket = "locked"
	_, err := r.Here.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &r.Bucket, ObjectLockEnabledForBucket: aws.Bool(true)})
	require.NoError(t, err)
	r.Add()
	until := time.Now().Add(time.Hour).Truncate(time.Second).UTC()
	r.Put(r.Here, "retained", "retained", func(in *s3.PutObjectInput) {
		in.ObjectLockMode, in.ObjectLockRetainUntilDate = types.ObjectLockModeGovernance, &until
	})
	r.Put(r.Here, "held", "held")
	r.Put(r.Here, "rolled-back", "good")
	bad := r.Put(r.Here, "rolled-back", "bad")
	r.Put(r.Here, "undeleted", "undeleted")
	marker := r.Remove(r.Here, "undeleted")
	only := r.Put(r.Here, "purged", "purged")
	r.Wait()
	require.Equal(t, until, r.Head(r.There, "retained").ObjectLockRetainUntilDate.UTC())

	until = until.Add(time.Hour)
	_, err = r.Here.PutObjectRetention(t.Context(), &s3.PutObjectRetentionInput{
		Bucket: &r.Bucket, Key: aws.String("retained"), Retention: &types.ObjectLockRetention{Mode: "GOVERNANCE", RetainUntilDate: &until},
	})
	require.NoError(t, err)
	_, err = r.Here.PutObjectLegalHold(t.Context(), &s3.PutObjectLegalHoldInput{Bucket: &r.Bucket, Key: aws.String("held"), LegalHold: &types.ObjectLockLegalHold{Status: "ON"}})
	require.NoError(t, err)
	r.Remove(r.Here, "rolled-back", bad)
	r.Remove(r.Here, "undeleted", marker)
	r.Remove(r.Here, "purged", only)
	r.Wait()
	r.RequireEqual()
	require.Equal(t, until, r.Head(r.There, "retained").ObjectLockRetainUntilDate.UTC())
	require.Equal(t, types.ObjectLockLegalHoldStatusOn, r.Head(r.There, "held").ObjectLockLegalHoldStatus)
	for prefix, want := range map[string]int{"rolled-back": 1, "undeleted": 1, "purged": 0} {
		versions, err := r.There.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: &r.Bucket, Prefix: &prefix})
		require.NoError(t, err)
		require.Len(t, versions.Versions, want, prefix)
	}
}

func testEncryption(t *testing.T, from, to *harness.Node, encrypts bool) {
	r := replicated.New(t, from, to)
	r.Add()
	kinds := []types.ServerSideEncryption{types.ServerSideEncryptionAes256, types.ServerSideEncryptionAwsKms}
	for _, kind := range kinds {
		r.Put(r.Here, string(kind), "secret", func(in *s3.PutObjectInput) { in.ServerSideEncryption = kind })
	}
	if !encrypts {
		r.Replicate(8, "wait")
		r.Run(0, "remote", "set", r.Bucket, "copy", "--allow-unencrypted")
		r.Replicate(0, "resync")
	}
	r.Wait()
	require.Empty(t, r.Differences("--deep"))
	for _, kind := range kinds {
		require.Equal(t, "secret", string(harness.Get(t, r.There, r.Bucket, string(kind))))
		require.Equal(t, encrypts, r.Head(r.There, string(kind)).ServerSideEncryption == kind)
	}
}
