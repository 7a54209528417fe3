//go:build e2e

package encryption

import (
	"bytes"
	"crypto/md5"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func putEncrypted(t *testing.T, n *harness.Node, bucket string, body []byte) {
	_, err := n.AWS().PutObject(t.Context(), &s3.PutObjectInput{
		Bucket: &bucket, Key: new("secret"), Body: bytes.NewReader(body), ServerSideEncryption: types.ServerSideEncryptionAes256,
	})
	require.NoError(t, err)
}

func TestACopiedPartEncryptsTheOtherParts(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c, bucket := n.AWS(), n.Bucket(t)
	first, secret, last := harness.Noise(1, 5<<20), harness.Noise(2, 5<<20), harness.Noise(3, 100)
	putEncrypted(t, n, bucket, secret)
	up, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: &bucket, Key: new("copy")})
	require.NoError(t, err)
	var parts []types.CompletedPart
	upload := func(number int32, body []byte) {
		out, err := c.UploadPart(t.Context(), &s3.UploadPartInput{
			Bucket: &bucket, Key: up.Key, UploadId: up.UploadId, PartNumber: &number, Body: bytes.NewReader(body),
		})
		require.NoError(t, err)
		parts = append(parts, types.CompletedPart{PartNumber: &number, ETag: out.ETag})
	}
	upload(1, first)
	copied, err := c.UploadPartCopy(t.Context(), &s3.UploadPartCopyInput{
		Bucket: &bucket, Key: up.Key, UploadId: up.UploadId, PartNumber: new(int32(2)), CopySource: new(bucket + "/secret"),
	})
	require.NoError(t, err)
	require.Equal(t, types.ServerSideEncryptionAes256, copied.ServerSideEncryption)
	parts = append(parts, types.CompletedPart{PartNumber: new(int32(2)), ETag: copied.CopyPartResult.ETag})
	n.Restart()
	upload(3, last)

	done, err := c.CompleteMultipartUpload(t.Context(), &s3.CompleteMultipartUploadInput{
		Bucket: &bucket, Key: up.Key, UploadId: up.UploadId, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
	})
	require.NoError(t, err)
	require.Equal(t, types.ServerSideEncryptionAes256, done.ServerSideEncryption)
	var sums []byte
	for _, part := range [][]byte{first, secret, last} {
		sum := md5.Sum(part)
		sums = append(sums, sum[:]...)
	}
	require.Equal(t, fmt.Sprintf(`"%x-3"`, md5.Sum(sums)), *done.ETag)
	require.True(t, bytes.Equal(bytes.Join([][]byte{first, secret, last}, nil), harness.Get(t, c, bucket, "copy")))
	_, problems, code := harness.Verify(t, n, "--deep")
	require.Zero(t, code, problems)
}

func TestAnExportDecryptsOnlyWithConsent(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	bucket, dir := n.Bucket(t), t.TempDir()
	putEncrypted(t, n, bucket, []byte("salary"))
	file := filepath.Join(dir, bucket, "secret")
	export := []string{"export", "--endpoint", n.S3, "--bucket", bucket, "--to", dir}

	refused := n.CLI(t, export...)
	require.Equal(t, 8, refused.Code)
	require.Contains(t, refused.Out+refused.Err, "--accept-loss encryption")
	require.NoFileExists(t, file)

	require.Zero(t, n.CLI(t, append(export, "--accept-loss", "encryption")...).Code)
	for name, mode := range map[string]os.FileMode{file: 0o600, filepath.Dir(file): 0o700} {
		info, err := os.Stat(name)
		require.NoError(t, err)
		require.Equal(t, mode, info.Mode().Perm(), name)
	}
}
