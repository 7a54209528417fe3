// Package s3test has the S3 requests that the tests of several features send.
package s3test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/sigv4"
)

// PutAll stores each body under its key.
func PutAll(t *testing.T, c *s3.Client, bucket string, bodies map[string]string) {
	for key, body := range bodies {
		require.NoError(t, harness.PutKey(t.Context(), c, bucket, key, []byte(body)))
	}
}

// DeleteAll deletes the keys, with one request for each.
func DeleteAll(t *testing.T, c *s3.Client, bucket string, keys ...string) {
	for _, key := range keys {
		_, err := c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &bucket, Key: &key})
		require.NoError(t, err)
	}
}

// PutStream sends a PUT whose body cannot be rewound. The AWS SDK refuses such bodies over plain
// HTTP.
func PutStream(ctx context.Context, n *harness.Node, bucket, key string, body io.Reader, size int64) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, n.S3+"/"+bucket+"/"+key, body)
	if err != nil {
		return err
	}
	req.ContentLength = size
	signer := sigv4.Signer{AccessKey: harness.RootUser, SecretKey: harness.RootPassword, Region: "us-east-1"}
	if _, err := signer.Sign(req, sigv4.UnsignedPayload, time.Now()); err != nil {
		return err
	}
	resp, err := n.HTTPClient().Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", resp.StatusCode)
	}
	return nil
}

// SetVersioning enables or suspends the versioning of a bucket.
func SetVersioning(t *testing.T, c *s3.Client, bucket string, to types.BucketVersioningStatus) {
	t.Helper()
	_, err := c.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: &bucket, VersioningConfiguration: &types.VersioningConfiguration{Status: to}})
	require.NoError(t, err)
}

// NoRetries is a client option that sends each request only once.
func NoRetries(o *s3.Options) { o.RetryMaxAttempts = 1 }
