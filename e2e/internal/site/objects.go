package site

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"
)

func CreateBucket(t *testing.T, c *s3.Client, bucket string) {
	t.Helper()
	_, err := c.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &bucket})
	require.NoError(t, err)
}

func Put(t *testing.T, c *s3.Client, bucket, key string, body []byte) {
	t.Helper()
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &key, Body: bytes.NewReader(body)})
	require.NoError(t, err)
}

func Get(t *testing.T, c *s3.Client, bucket, key string) []byte {
	t.Helper()
	o, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key})
	require.NoError(t, err)
	defer o.Body.Close()
	body, err := io.ReadAll(o.Body)
	require.NoError(t, err)
	return body
}

// Sizes lists the sizes of an inline, a small and a large object.
var Sizes = []int{100, 100 << 10, 5 << 20}

func BodyOf(size int) []byte { return bytes.Repeat([]byte{byte(size), 1, 2, 3}, size/4) }

// PutAllSizes creates a bucket with one object for each of Sizes.
func PutAllSizes(t *testing.T, c *s3.Client, bucket string) {
	t.Helper()
	CreateBucket(t, c, bucket)
	for _, size := range Sizes {
		Put(t, c, bucket, fmt.Sprint(size), BodyOf(size))
	}
}

// RequireAllSizes requires that the objects of PutAllSizes are intact.
func RequireAllSizes(t *testing.T, c *s3.Client, bucket string) {
	t.Helper()
	for _, size := range Sizes {
		require.True(t, bytes.Equal(BodyOf(size), Get(t, c, bucket, fmt.Sprint(size))), "the object of %d bytes", size)
	}
}
