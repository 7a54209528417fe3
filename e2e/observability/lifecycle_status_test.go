//go:build e2e

package observability

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestStatusCountsExpiredObjectsAndUploads checks that minikv status shows how many objects
// lifecycle rules have expired, and how much data incomplete multipart uploads hold.
func TestStatusCountsExpiredObjectsAndUploads(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{Args: []string{"--lifecycle.day", "1s"}})
	c, bucket := n.AWS(), n.Bucket(t)
	harness.NewUpload(t, c, &bucket, "upload").Must(1, harness.Noise(1, 100<<10))
	require.Contains(t, n.CLI(t, "status").Out, " 1 uploads (100.0 KiB, the oldest of ")
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "tmp/a", []byte("text")))
	_, err := c.PutBucketLifecycleConfiguration(t.Context(), &s3.PutBucketLifecycleConfigurationInput{
		Bucket: &bucket, LifecycleConfiguration: &types.BucketLifecycleConfiguration{Rules: []types.LifecycleRule{{
			Status: types.ExpirationStatusEnabled, Filter: &types.LifecycleRuleFilter{Prefix: aws.String("tmp/")},
			Expiration: &types.LifecycleExpiration{Days: aws.Int32(1)},
		}}},
	})
	require.NoError(t, err)
	harness.Eventually(t, time.Minute, "the object expires, and the run ends", func() error {
		out := n.CLI(t, "status").Out
		if !strings.Contains(out, "\nexpired  1 objects, 0 versions, 0 markers, 0 uploads (4 B); rules last ran ") {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	harness.AwaitMetric(t, n, "minikv_lifecycle_expired_objects_total", 1)
	require.Zero(t, harness.Metric(t, n, "minikv_lifecycle_expired_uploads_total"))
}
