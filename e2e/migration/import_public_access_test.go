//go:build e2e

package migration

import (
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestImportKeepsPublicAccessBlock imports a bucket whose policy allows everyone to read, and which
// only its public access block keeps private. The copy must refuse anonymous reads too.
func TestImportKeepsPublicAccessBlock(t *testing.T) {
	t.Parallel()
	s := storePair{harness.Start(t, harness.Options{}), harness.Start(t, harness.Options{})}
	there := s.from.AWS(harness.Retries)
	bucket := s.from.Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), there, bucket, "k", []byte("v")))
	policy := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::` + bucket + `/*"}]}`
	_, err := there.PutBucketPolicy(t.Context(), &s3.PutBucketPolicyInput{Bucket: &bucket, Policy: &policy})
	require.NoError(t, err)
	_, err = there.PutPublicAccessBlock(t.Context(), &s3.PutPublicAccessBlockInput{
		Bucket: &bucket, PublicAccessBlockConfiguration: &types.PublicAccessBlockConfiguration{RestrictPublicBuckets: aws.Bool(true)},
	})
	require.NoError(t, err)
	s.report(t, 0, "import", "--from", s.from.S3)
	got, err := s.to.AWS(harness.Retries).GetBucketPolicy(t.Context(), &s3.GetBucketPolicyInput{Bucket: &bucket})
	require.NoError(t, err)
	require.JSONEq(t, policy, *got.Policy)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.to.S3+"/"+bucket+"/k", nil)
	require.NoError(t, err)
	a, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	require.NoError(t, a.Body.Close())
	require.Equal(t, http.StatusForbidden, a.StatusCode)
}
