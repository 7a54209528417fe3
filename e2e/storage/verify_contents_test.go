//go:build e2e

package storage

import (
	"bytes"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// TestVerifyReadsContents checks that minikv verify --deep reads plain, encrypted, multipart and
// copied objects, and finds that their ETags and checksums match their bytes.
func TestVerifyReadsContents(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c, bucket := n.AWS(), n.Bucket(t)
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "empty", nil))
	require.NoError(t, harness.PutKey(t.Context(), c, bucket, "plain", harness.Noise(1, 6<<20)))
	encryptions := []types.ServerSideEncryption{"", types.ServerSideEncryptionAes256, types.ServerSideEncryptionAwsKms}
	for i, a := range []types.ChecksumAlgorithm{types.ChecksumAlgorithmSha1, types.ChecksumAlgorithmSha256, types.ChecksumAlgorithmCrc32c, types.ChecksumAlgorithmSha512} {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("sum-" + string(a)), Body: bytes.NewReader(harness.Noise(2, 70_000)), ChecksumAlgorithm: a, ServerSideEncryption: encryptions[i%3]})
		require.NoError(t, err)
	}
	for i, a := range []types.ChecksumAlgorithm{"", types.ChecksumAlgorithmSha256} {
		u := harness.NewUpload(t, c, &bucket, "parts-"+string(a), func(in *s3.CreateMultipartUploadInput) {
			in.ChecksumAlgorithm, in.ServerSideEncryption = a, encryptions[i+1]
		})
		for i, size := range []int{harness.PartMin + 70_000, 5} {
			_, err := u.Put(int32(2*i+1), harness.Noise(uint64(i), size), func(in *s3.UploadPartInput) { in.ChecksumAlgorithm = a })
			require.NoError(t, err)
		}
		_, err := u.Complete()
		require.NoError(t, err)
	}
	one := harness.NewUpload(t, c, &bucket, "one-part")
	one.Must(1, harness.Noise(3, 1000))
	_, err := one.Complete()
	require.NoError(t, err)
	sliced := harness.NewUpload(t, c, &bucket, "sliced")
	for i, r := range []string{"bytes=100-6000000", "bytes=7-9"} {
		out, err := c.UploadPartCopy(t.Context(), &s3.UploadPartCopyInput{Bucket: &bucket, Key: aws.String("sliced"), UploadId: sliced.ID,
			PartNumber: aws.Int32(int32(i + 1)), CopySource: aws.String(bucket + "/plain"), CopySourceRange: &r})
		require.NoError(t, err)
		sliced.Parts = append(sliced.Parts, types.CompletedPart{PartNumber: aws.Int32(int32(i + 1)), ETag: out.CopyPartResult.ETag})
	}
	_, err = sliced.Complete()
	require.NoError(t, err)
	for _, from := range []string{"plain", "parts-SHA256", "sliced", "empty"} {
		_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: &bucket, Key: aws.String("copy-of-" + from), CopySource: aws.String(bucket + "/" + from)})
		require.NoError(t, err)
	}
	a, problems, code := harness.Verify(t, n, "--deep")
	require.Empty(t, problems)
	require.Zero(t, code)
	require.True(t, a.Sound)
	require.NotNil(t, a.Contents)
	require.EqualValues(t, 14, a.Contents.Objects)
	require.Greater(t, a.Contents.Bytes, int64(38<<20))
	r := n.CLI(t, "verify", "--deep", "--bucket", bucket)
	require.Zero(t, r.Code, r.Err)
	require.Contains(t, r.Out, "14 objects in 1 buckets")
	r = n.CLI(t, "verify", "--deep", "--bucket", "absent")
	require.NotZero(t, r.Code)
}
