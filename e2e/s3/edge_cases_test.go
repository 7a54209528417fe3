//go:build e2e

package s3

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

// Copying an object onto itself is valid only if the request replaces the metadata or tags, or
// specifies a checksum algorithm or a storage class, even the current one.
func TestS3APICopyInPlace(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c := n.AWS()
	bucket := n.Bucket(t)
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: aws.String("k"), Body: strings.NewReader("v"), Metadata: map[string]string{"a": "1"}})
	require.NoError(t, err)
	in := func(change func(*s3.CopyObjectInput)) *s3.CopyObjectInput {
		in := &s3.CopyObjectInput{Bucket: &bucket, Key: aws.String("k"), CopySource: aws.String(bucket + "/k")}
		change(in)
		return in
	}
	_, err = c.CopyObject(t.Context(), in(func(*s3.CopyObjectInput) {}))
	harness.RequireStatus(t, err, 400, "InvalidRequest")
	_, err = c.CopyObject(t.Context(), in(func(in *s3.CopyObjectInput) { in.Metadata = map[string]string{"a": "2"} })) // Without the REPLACE directive, the new metadata is ignored.
	harness.RequireStatus(t, err, 400, "InvalidRequest")
	for _, change := range []func(*s3.CopyObjectInput){
		func(in *s3.CopyObjectInput) { in.StorageClass = types.StorageClassStandard },
		func(in *s3.CopyObjectInput) {
			in.TaggingDirective, in.Tagging = types.TaggingDirectiveReplace, aws.String("t=1")
		},
		func(in *s3.CopyObjectInput) { in.ChecksumAlgorithm = types.ChecksumAlgorithmSha256 },
	} {
		_, err = c.CopyObject(t.Context(), in(change))
		require.NoError(t, err)
	}
	head, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: &bucket, Key: aws.String("k"), ChecksumMode: types.ChecksumModeEnabled})
	require.NoError(t, err)
	require.Equal(t, map[string]string{"a": "1"}, head.Metadata)
	require.NotEmpty(t, head.ChecksumSHA256)
	require.EqualValues(t, 1, *head.TagCount)
	_, err = c.CopyObject(t.Context(), in(func(in *s3.CopyObjectInput) {
		in.MetadataDirective, in.Metadata = types.MetadataDirectiveReplace, map[string]string{"a": "2"}
	}))
	require.NoError(t, err)
	require.Equal(t, "v", string(harness.Get(t, c, bucket, "k")))
}

// The SDK sends a CRC32 with every part and returns it to the caller, who may include it in
// CompleteMultipartUpload even if the upload was created without a checksum algorithm.
func TestS3APICompleteWithUnrequestedChecksums(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c := n.AWS()
	bucket := n.Bucket(t)
	u := harness.NewUpload(t, c, &bucket, "k")
	part := u.Must(1, []byte("part"))
	require.NotEmpty(t, part.ChecksumCRC32)
	u.Parts[0].ChecksumCRC32 = aws.String("AAAAAA==")
	_, err := u.Complete()
	harness.RequireStatus(t, err, 400, "InvalidPart")
	u.Parts[0].ChecksumCRC32 = part.ChecksumCRC32
	_, err = u.Complete(func(in *s3.CompleteMultipartUploadInput) { in.ChecksumType = types.ChecksumTypeComposite })
	harness.RequireStatus(t, err, 400, "InvalidRequest")
	out, err := u.Complete()
	require.NoError(t, err)
	require.NotEmpty(t, out.ChecksumCRC64NVME)
}

// ListObjectsV2 with an empty continuation token returns the first page, because some clients begin
// that way.
func TestS3APIEmptyContinuationToken(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c := n.AWS()
	bucket := n.Bucket(t)
	for _, k := range []string{"a", "b"} {
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &k, Body: strings.NewReader("")})
		require.NoError(t, err)
	}
	out, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket, ContinuationToken: aws.String(""), MaxKeys: aws.Int32(1)})
	require.NoError(t, err)
	require.Equal(t, "a", *out.Contents[0].Key)
	require.True(t, *out.IsTruncated)
	_, err = c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket, ContinuationToken: aws.String("x")})
	harness.RequireStatus(t, err, 400, "InvalidArgument")
	_, err = c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket, ExpectedBucketOwner: aws.String("somebody")})
	harness.RequireStatus(t, err, 400, "InvalidBucketOwnerAWSAccountID")
	_, err = c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: &bucket, ExpectedBucketOwner: aws.String("000000000000")})
	harness.RequireStatus(t, err, 403, "AccessDenied")
}

// A part is refused if its checksum algorithm differs from that of its upload. An upload without an
// algorithm accepts any algorithm, because SDKs add checksums by default.
func TestS3APIChecksumOfAPart(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	c, bucket := n.AWS(), n.Bucket(t)
	algorithm := func(a types.ChecksumAlgorithm) func(*s3.UploadPartInput) {
		return func(in *s3.UploadPartInput) { in.ChecksumAlgorithm = a }
	}
	named := harness.NewUpload(t, c, &bucket, "named", func(in *s3.CreateMultipartUploadInput) { in.ChecksumAlgorithm = types.ChecksumAlgorithmSha256 })
	_, err := named.Put(1, []byte("x"), algorithm(types.ChecksumAlgorithmCrc32c))
	harness.RequireStatus(t, err, 400, "InvalidRequest")
	require.ErrorContains(t, err, "expected checksum Type: sha256, actual checksum Type: crc32c")
	_, err = named.Put(1, []byte("x"), algorithm(types.ChecksumAlgorithmSha256))
	require.NoError(t, err)
	_, err = named.Complete()
	require.NoError(t, err)
	for _, a := range []types.ChecksumAlgorithm{"", types.ChecksumAlgorithmCrc32, types.ChecksumAlgorithmSha1} {
		open := harness.NewUpload(t, c, &bucket, "open"+string(a))
		_, err := open.Put(1, []byte("x"), algorithm(a))
		require.NoError(t, err)
		_, err = open.Complete()
		require.NoError(t, err)
	}
}
