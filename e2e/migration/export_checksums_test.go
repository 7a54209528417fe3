//go:build e2e

package migration

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
)

func TestExportOfEveryChecksumToMinikv(t *testing.T) {
	t.Parallel()
	n := harness.Start(t, harness.Options{})
	testExportTo(t, fullProduct(n.S3))
	require.Contains(t, checksumsOf(t, n.AWS(), "exported"), "parts/FULL_OBJECT crc32")
}

// testExportTo writes objects to minikv with each checksum algorithm, whole and in parts, and
// exports them to the bucket "exported" of another server.
func testExportTo(t *testing.T, p product) {
	n := harness.Start(t, harness.Options{})
	c, bucket := n.AWS(), n.Bucket(t)
	first, last := harness.Noise(1, 5<<20), harness.Noise(2, 1000)
	want := map[string][]byte{}
	putParts := func(key string, algorithm types.ChecksumAlgorithm, checksumType types.ChecksumType) {
		u := harness.NewUpload(t, c, &bucket, key, func(in *s3.CreateMultipartUploadInput) {
			in.ChecksumAlgorithm, in.ChecksumType = algorithm, checksumType
		})
		for i, data := range [][]byte{first, last} {
			_, err := u.Put(int32(i+1), data, func(in *s3.UploadPartInput) { in.ChecksumAlgorithm = algorithm })
			require.NoError(t, err)
		}
		_, err := u.Complete()
		require.NoError(t, err)
		want[key] = slices.Concat(first, last)
	}
	// Without an algorithm, minikv computes a CRC64NVME of the whole object.
	for _, algorithm := range []types.ChecksumAlgorithm{"", "CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"} {
		whole, parts := "whole/"+cmp.Or(string(algorithm), "default"), "parts/"+cmp.Or(string(algorithm), "default")
		_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &bucket, Key: &whole, Body: bytes.NewReader(last), ChecksumAlgorithm: algorithm})
		require.NoError(t, err)
		want[whole] = last
		putParts(parts, algorithm, "")
	}
	putParts("parts/FULL_OBJECT", types.ChecksumAlgorithmCrc32, types.ChecksumTypeFullObject)

	target := p.newBucket(t, "exported", false)
	env := storePair{n, n}.env()
	env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"] = p.accessKey, p.secretKey
	// One object at a time, so that the whole objects follow the multipart ones.
	r := harness.Command(t, env, "export", "--to", p.url, "--bucket", bucket+"="+target.Name, "--parallel", "1")
	require.Zero(t, r.Code, "%s%s", r.Out, r.Err)
	for key, data := range want {
		out, err := target.Client.SDK.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &target.Name, Key: &key})
		require.NoError(t, err, key)
		got, err := io.ReadAll(out.Body)
		require.NoError(t, errors.Join(err, out.Body.Close()), key)
		require.True(t, bytes.Equal(data, got), key)
	}
	uploads, err := target.Client.SDK.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: &target.Name})
	require.NoError(t, err)
	require.Empty(t, uploads.Uploads)
}
