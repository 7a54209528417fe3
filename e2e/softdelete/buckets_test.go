//go:build e2e

package softdelete

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/s3test"
)

func makeBucket(t *testing.T, c *s3.Client, bucket string, bodies map[string]string) {
	_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(t, err)
	s3test.PutAll(t, c, bucket, bodies)
}

func removeBucket(t *testing.T, c *s3.Client, bucket string) {
	s3test.DeleteAll(t, c, bucket, harness.ListKeys(t, c, bucket)...)
	_, err := c.DeleteBucket(t.Context(), &s3.DeleteBucketInput{Bucket: &bucket})
	require.NoError(t, err)
}
