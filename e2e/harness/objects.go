package harness

import (
	"bytes"
	"context"
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
)

// PutKey stores one object.
func PutKey(ctx context.Context, c *s3.Client, bucket, key string, body []byte) error {
	_, err := c.PutObject(ctx, &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(body)})
	return err
}

// ListKeys returns all keys of a bucket.
func ListKeys(t *testing.T, client *s3.Client, bucket string) (keys []string) {
	t.Helper()
	pages := s3.NewListObjectsV2Paginator(client, &s3.ListObjectsV2Input{Bucket: &bucket})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		require.NoError(t, err)
		for _, o := range page.Contents {
			keys = append(keys, *o.Key)
		}
	}
	return keys
}

// ETagOf returns the ETag of an unencrypted object that was uploaded in one request.
func ETagOf(body string) *string {
	sum := md5.Sum([]byte(body))
	return aws.String(`"` + hex.EncodeToString(sum[:]) + `"`)
}

// PutMixed is like PutKey, but encrypts the object if i is odd, so that volumes and coordinators
// are tested with both encrypted and plain objects.
func PutMixed(ctx context.Context, c *s3.Client, bucket, key string, i int, body []byte) error {
	in := &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(body)}
	if i%2 == 1 {
		in.ServerSideEncryption = types.ServerSideEncryptionAes256
	}
	_, err := c.PutObject(ctx, in)
	return err
}

// ForVolumes pads text to more than 4 KiB. With default settings, an object of that size is neither
// inline nor staged, so its blob is on the volumes as soon as it is written.
func ForVolumes(text string) []byte { return fmt.Appendf(nil, "%-4097s", text) }
