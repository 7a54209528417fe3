package harness

import (
	"bytes"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"
)

// PartMin is the minimum size of every part except the last.
const PartMin = 5 << 20

// Upload is a multipart upload in progress.
type Upload struct {
	t      *testing.T
	Client *s3.Client
	Bucket *string
	Key    string
	ID     *string
	Parts  []types.CompletedPart
}

// NewUpload starts a multipart upload.
func NewUpload(t *testing.T, c *s3.Client, bucket *string, key string, change ...func(*s3.CreateMultipartUploadInput)) *Upload {
	t.Helper()
	in := &s3.CreateMultipartUploadInput{Bucket: bucket, Key: &key}
	for _, f := range change {
		f(in)
	}
	out, err := c.CreateMultipartUpload(t.Context(), in)
	require.NoError(t, err)
	return &Upload{t: t, Client: c, Bucket: bucket, Key: key, ID: out.UploadId}
}

// Put uploads a part, and appends it to u.Parts if the upload succeeds.
func (u *Upload) Put(number int32, body []byte, change ...func(*s3.UploadPartInput)) (*s3.UploadPartOutput, error) {
	in := &s3.UploadPartInput{Bucket: u.Bucket, Key: &u.Key, UploadId: u.ID, PartNumber: &number, Body: bytes.NewReader(body)}
	for _, f := range change {
		f(in)
	}
	out, err := u.Client.UploadPart(u.t.Context(), in)
	if err == nil {
		u.Parts = append(u.Parts, types.CompletedPart{PartNumber: &number, ETag: out.ETag, ChecksumCRC32: out.ChecksumCRC32,
			ChecksumCRC32C: out.ChecksumCRC32C, ChecksumSHA1: out.ChecksumSHA1, ChecksumSHA256: out.ChecksumSHA256, ChecksumCRC64NVME: out.ChecksumCRC64NVME})
	}
	return out, err
}

// Must is like Put, but fails the test if the upload fails.
func (u *Upload) Must(number int32, body []byte) *s3.UploadPartOutput {
	u.t.Helper()
	out, err := u.Put(number, body)
	require.NoError(u.t, err)
	return out
}

// Complete completes the upload with the parts in u.Parts.
func (u *Upload) Complete(change ...func(*s3.CompleteMultipartUploadInput)) (*s3.CompleteMultipartUploadOutput, error) {
	in := &s3.CompleteMultipartUploadInput{Bucket: u.Bucket, Key: &u.Key, UploadId: u.ID, MultipartUpload: &types.CompletedMultipartUpload{Parts: u.Parts}}
	for _, f := range change {
		f(in)
	}
	return u.Client.CompleteMultipartUpload(u.t.Context(), in)
}
