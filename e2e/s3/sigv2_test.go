//go:build e2e

package s3

import (
	"bytes"
	"io"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestSignatureV2InHeaders checks that a client that uses Signature Version 2 can upload in parts,
// list and read, and that a bucket policy can deny that signature version.
func TestSignatureV2InHeaders(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	as := func(secret string) *minio.Client {
		return n.Minio(t, func(o *minio.Options) { o.Creds = credentials.NewStaticV2(harness.RootUser, secret, "") })
	}
	c, ctx, key, body := as(harness.RootPassword), t.Context(), "a b/ü+%", harness.Noise(1, 6<<20)
	require.NoError(t, c.MakeBucket(ctx, "old", minio.MakeBucketOptions{}))
	_, err := c.PutObject(ctx, "old", key, bytes.NewReader(body), int64(len(body)),
		minio.PutObjectOptions{PartSize: 5 << 20, UserMetadata: map[string]string{"Color": "blue"}})
	require.NoError(t, err)
	require.Equal(t, key, (<-c.ListObjects(ctx, "old", minio.ListObjectsOptions{Recursive: true})).Key)
	read := func(c *minio.Client) ([]byte, error) {
		o, err := c.GetObject(ctx, "old", key, minio.GetObjectOptions{})
		require.NoError(t, err)
		defer o.Close()
		return io.ReadAll(o)
	}
	got, err := read(c)
	require.NoError(t, err)
	require.True(t, bytes.Equal(body, got))
	_, err = read(as("not the secret"))
	require.Equal(t, "SignatureDoesNotMatch", minio.ToErrorResponse(err).Code)

	require.NoError(t, c.SetBucketPolicy(ctx, "old", `{"Version": "2012-10-17", "Statement": {"Effect": "Deny", "Principal": "*",
		"Action": "s3:GetObject", "Resource": "arn:aws:s3:::old/*",
		"Condition": {"StringEquals": {"s3:signatureversion": "AWS", "s3:authType": "REST-HEADER"}}}}`))
	_, err = read(c)
	require.Equal(t, "AccessDenied", minio.ToErrorResponse(err).Code)
	_, err = read(n.Minio(t))
	require.NoError(t, err)
}
