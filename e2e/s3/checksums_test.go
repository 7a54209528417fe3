//go:build !e2e

package s3

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/internal/digest"
)

// checksumOf returns the address of the checksum field for algorithm a in an input or output struct
// of the SDK.
func checksumOf(of any, a types.ChecksumAlgorithm) **string {
	return reflect.ValueOf(of).Elem().FieldByName("Checksum" + string(a)).Addr().Interface().(**string)
}

// TestS3APICallerSuppliedChecksums checks MD5, SHA-512 and XXHASH checksums that the caller
// supplies, since the SDK cannot compute MD5 and XXHASH. They are sent with objects, parts and
// completions, and must appear in every response.
func TestS3APICallerSuppliedChecksums(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	ctx := t.Context()
	first, last := noise(1, partMin), noise(2, 1000)
	for _, a := range []types.ChecksumAlgorithm{types.ChecksumAlgorithmMd5, types.ChecksumAlgorithmSha512, types.ChecksumAlgorithmXxhash64,
		types.ChecksumAlgorithmXxhash3, types.ChecksumAlgorithmXxhash128} {
		own, ok := digest.ParseAlgorithm(string(a))
		require.True(t, ok)
		sum := func(body []byte) *string { return aws.String(digest.Of(own, body).String()) }

		key := aws.String("single-" + string(a))
		put := &s3.PutObjectInput{Bucket: b, Key: key, Body: bytes.NewReader(last)}
		*checksumOf(put, a) = sum(first)
		_, err := c.PutObject(ctx, put)
		requireStatus(t, err, 400, "BadDigest")
		put.Body, *checksumOf(put, a) = bytes.NewReader(last), sum(last)
		done, err := c.PutObject(ctx, put)
		require.NoError(t, err)
		require.Equal(t, sum(last), *checksumOf(done, a))
		got, err := c.GetObject(ctx, &s3.GetObjectInput{Bucket: b, Key: key, ChecksumMode: types.ChecksumModeEnabled})
		require.NoError(t, err)
		require.NoError(t, got.Body.Close())
		require.Equal(t, sum(last), *checksumOf(got, a))
		list, err := c.ListObjectsV2(ctx, &s3.ListObjectsV2Input{Bucket: b, Prefix: key})
		require.NoError(t, err)
		require.Equal(t, []types.ChecksumAlgorithm{a}, list.Contents[0].ChecksumAlgorithm)

		u := harness.NewUpload(t, c, b, "parts-"+string(a), func(in *s3.CreateMultipartUploadInput) { in.ChecksumAlgorithm = a })
		join, err := digest.NewJoiner(own, digest.Composite)
		require.NoError(t, err)
		for i, body := range [][]byte{first, last} {
			part, err := u.Put(int32(i+1), body, func(in *s3.UploadPartInput) { *checksumOf(in, a) = sum(body) })
			require.NoError(t, err)
			require.Equal(t, sum(body), *checksumOf(part, a))
			*checksumOf(&u.Parts[i], a) = sum(body)
			require.NoError(t, join.Add(digest.Of(own, body), uint64(len(body))))
		}
		parts, err := c.ListParts(ctx, &s3.ListPartsInput{Bucket: b, Key: &u.Key, UploadId: u.ID})
		require.NoError(t, err)
		require.Equal(t, a, parts.ChecksumAlgorithm)
		require.Equal(t, types.ChecksumTypeComposite, parts.ChecksumType)
		require.Equal(t, sum(last), *checksumOf(&parts.Parts[1], a))
		whole := aws.String(join.Checksum().String())
		_, err = u.Complete(func(in *s3.CompleteMultipartUploadInput) { *checksumOf(in, a) = aws.String(*sum(last) + "-2") })
		requireStatus(t, err, 400, "BadDigest")
		complete, err := u.Complete(func(in *s3.CompleteMultipartUploadInput) { *checksumOf(in, a) = whole })
		require.NoError(t, err)
		require.Equal(t, whole, *checksumOf(complete, a))
		attrs, err := c.GetObjectAttributes(ctx, &s3.GetObjectAttributesInput{Bucket: b, Key: &u.Key,
			ObjectAttributes: []types.ObjectAttributes{types.ObjectAttributesChecksum, types.ObjectAttributesObjectParts}})
		require.NoError(t, err)
		require.Equal(t, (*whole)[:len(*whole)-2], **checksumOf(attrs.Checksum, a))
		require.Equal(t, sum(first), *checksumOf(&attrs.ObjectParts.Parts[0], a))

		// A copy that specifies the algorithm gets a full-object checksum.
		_, err = c.CopyObject(ctx, &s3.CopyObjectInput{Bucket: b, Key: key, CopySource: aws.String(*b + "/" + u.Key), ChecksumAlgorithm: a})
		require.NoError(t, err)
		head, err := c.HeadObject(ctx, &s3.HeadObjectInput{Bucket: b, Key: key, ChecksumMode: types.ChecksumModeEnabled})
		require.NoError(t, err)
		require.Equal(t, types.ChecksumTypeFullObject, head.ChecksumType)
		require.Equal(t, sum(append(bytes.Clone(first), last...)), *checksumOf(head, a))

		_, err = c.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{Bucket: b, Key: key, ChecksumAlgorithm: a, ChecksumType: types.ChecksumTypeFullObject})
		requireStatus(t, err, 400, "InvalidRequest")
	}
	_, err := c.DeleteObjects(ctx, &s3.DeleteObjectsInput{Bucket: b, ChecksumAlgorithm: types.ChecksumAlgorithmSha512,
		Delete: &types.Delete{Objects: []types.ObjectIdentifier{{Key: aws.String("single-MD5")}}}})
	require.NoError(t, err)
}
