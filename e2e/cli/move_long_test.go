//go:build e2e && long

package cli

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
)

func TestMoveOfAHugeObjectKeepsTheKMSKey(t *testing.T) {
	const partBytes, parts = 32 << 20, 161 // more than 5 GiB, but the parts share their data
	s := start(t)
	s.run(0, "kms add payroll")
	key, c := s.putWithKey("part", partBytes, ""), s.AWS()
	up, err := c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{
		Bucket: new("photos"), Key: new("huge"), ServerSideEncryption: "aws:kms", SSEKMSKeyId: &key,
	})
	require.NoError(t, err)
	var all types.CompletedMultipartUpload
	for i := range int32(parts) {
		out, err := c.UploadPartCopy(t.Context(), &s3.UploadPartCopyInput{
			Bucket: up.Bucket, Key: up.Key, UploadId: up.UploadId, PartNumber: new(i + 1), CopySource: new("photos/part"),
		})
		require.NoError(t, err)
		all.Parts = append(all.Parts, types.CompletedPart{PartNumber: new(i + 1), ETag: out.CopyPartResult.ETag})
	}
	done, err := c.CompleteMultipartUpload(t.Context(), &s3.CompleteMultipartUploadInput{
		Bucket: up.Bucket, Key: up.Key, UploadId: up.UploadId, MultipartUpload: &all,
	})
	require.NoError(t, err)
	s.run(0, "mv s3://photos/huge s3://minikv/huge")
	require.Equal(t, key, s.kmsKey("minikv/huge"))
	require.Contains(t, s.run(0, "stat minikv/huge").Out, strings.Trim(*done.ETag, `"`), "the data was not uploaded again")
}
