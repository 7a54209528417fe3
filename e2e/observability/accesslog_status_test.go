//go:build e2e

package observability

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestStatusNamesBucketThatRefusesAccessLogs enables access logging before the target bucket's
// policy allows the deliveries. The setting must be accepted, and minikv status must name the
// target bucket for as long as it refuses the logs.
func TestStatusNamesBucketThatRefusesAccessLogs(t *testing.T) {
	t.Parallel()
	if harness.Tiers() {
		t.Skip("each gateway reports its own deliveries")
	}
	n := harness.Start(t, harness.Options{Args: []string{"--access-logs.interval", "50ms", "--default-buckets", "photos,logs"}})
	ctx, c := t.Context(), n.AWS()
	_, err := c.PutBucketLogging(ctx, &s3.PutBucketLoggingInput{Bucket: new("photos"), BucketLoggingStatus: &types.BucketLoggingStatus{
		LoggingEnabled: &types.LoggingEnabled{TargetBucket: new("logs"), TargetPrefix: new("l/")},
	}})
	require.NoError(t, err)
	awaitRefusal := func(want bool) {
		harness.Eventually(t, time.Minute, "status follows the deliveries", func() error {
			_, err := c.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: new("photos")})
			if out := n.CLI(t, "status").Out; strings.Contains(out, "bucket logs refuses the access logs of bucket photos") != want {
				return errors.New(out)
			}
			return err
		})
	}
	awaitRefusal(true)
	harness.AwaitLog(t, n, "logging.s3.amazonaws.com")
	_, err = c.PutBucketPolicy(ctx, &s3.PutBucketPolicyInput{Bucket: new("logs"), Policy: new(`{"Statement":{"Effect":"Allow",
		"Principal":{"Service":"logging.s3.amazonaws.com"},"Action":"s3:PutObject","Resource":"arn:aws:s3:::logs/*"}}`)})
	require.NoError(t, err)
	awaitRefusal(false)
}
