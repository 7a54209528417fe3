//go:build !e2e

package s3

import (
	"bytes"
	"crypto/md5"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
)

// TestS3APIMultipartErrors checks that a refused completion leaves the upload open, and that a
// completed or aborted upload accepts no more requests (I8).
func TestS3APIMultipartErrors(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	big := noise(1, partMin)
	u := harness.NewUpload(t, c, b, "k")
	u.Must(1, big)
	u.Must(2, []byte("small"))
	u.Must(3, []byte("last"))
	with := func(parts ...types.CompletedPart) func(*s3.CompleteMultipartUploadInput) {
		return func(in *s3.CompleteMultipartUploadInput) { in.MultipartUpload.Parts = parts }
	}
	_, err := u.Complete()
	requireStatus(t, err, 400, "EntityTooSmall")
	_, err = u.Complete(with(u.Parts[2], u.Parts[0]))
	requireStatus(t, err, 400, "InvalidPartOrder")
	_, err = u.Complete(with(u.Parts[0], u.Parts[0]))
	requireStatus(t, err, 400, "InvalidPartOrder")
	wrong := u.Parts[0]
	wrong.ETag = aws.String(`"00000000000000000000000000000000"`)
	_, err = u.Complete(with(wrong))
	requireStatus(t, err, 400, "InvalidPart")
	absent := u.Parts[0]
	absent.PartNumber = aws.Int32(9)
	_, err = u.Complete(with(absent))
	requireStatus(t, err, 400, "InvalidPart")
	_, err = u.Complete(with())
	requireStatus(t, err, 400, "MalformedXML")
	_, err = u.Complete(with(u.Parts[0], u.Parts[2]), func(in *s3.CompleteMultipartUploadInput) { in.MpuObjectSize = aws.Int64(7) })
	requireStatus(t, err, 400, "InvalidRequest")
	_, err = u.Complete(with(u.Parts[0], u.Parts[2]), func(in *s3.CompleteMultipartUploadInput) { in.IfMatch = aws.String(`"x"`) })
	requireStatus(t, err, 404, "NoSuchKey")
	_, err = u.Complete(with(u.Parts[0], u.Parts[2]), func(in *s3.CompleteMultipartUploadInput) { in.ChecksumCRC64NVME = aws.String("AAAAAAAAAAA=") })
	requireStatus(t, err, 400, "BadDigest")
	_, err = c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: aws.String("k"), Body: strings.NewReader("old")})
	require.NoError(t, err)
	_, err = u.Complete(with(u.Parts[0], u.Parts[2]), func(in *s3.CompleteMultipartUploadInput) { in.IfNoneMatch = aws.String("*") })
	requireStatus(t, err, 412, "PreconditionFailed")
	// None of the refused completions closed the upload.
	out, err := u.Complete(with(u.Parts[0], u.Parts[2]))
	require.NoError(t, err)
	require.True(t, strings.HasSuffix(*out.ETag, `-2"`))
	require.Equal(t, p.URL+"/bucket/k", *out.Location)
	head, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: &u.Key})
	require.NoError(t, err)
	list, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b, Prefix: &u.Key})
	require.NoError(t, err)
	require.Equal(t, []string{*out.ETag, *out.ETag}, []string{*head.ETag, *list.Contents[0].ETag})
	require.True(t, bytes.Equal(append(bytes.Clone(big), "last"...), get(t, c, *b, "k")))
	_, err = u.Put(1, big)
	requireStatus(t, err, 404, "NoSuchUpload")
	_, err = c.AbortMultipartUpload(t.Context(), &s3.AbortMultipartUploadInput{Bucket: b, Key: &u.Key, UploadId: u.ID})
	requireStatus(t, err, 404, "NoSuchUpload")

	gone := harness.NewUpload(t, c, b, "gone")
	gone.Must(1, []byte("x"))
	_, err = c.AbortMultipartUpload(t.Context(), &s3.AbortMultipartUploadInput{Bucket: b, Key: &gone.Key, UploadId: gone.ID})
	require.NoError(t, err)
	_, err = gone.Complete()
	requireStatus(t, err, 404, "NoSuchUpload")
	_, err = c.ListParts(t.Context(), &s3.ListPartsInput{Bucket: b, Key: &gone.Key, UploadId: gone.ID})
	requireStatus(t, err, 404, "NoSuchUpload")
	other := p.Client(inproc.OtherKey, inproc.OtherSecret)
	_, err = other.ListParts(t.Context(), &s3.ListPartsInput{Bucket: b, Key: &gone.Key, UploadId: gone.ID})
	requireStatus(t, err, 403, "AccessDenied")
}

func TestS3APIPartsAndUploadsLists(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	u := harness.NewUpload(t, c, b, "dir/k")
	for _, n := range []int32{7, 1, 3, 10000, 3} { // The parts arrive out of order, and part 3 is overwritten.
		u.Must(n, []byte(fmt.Sprint("part ", n)))
	}
	var numbers []int32
	pages := s3.NewListPartsPaginator(c, &s3.ListPartsInput{Bucket: b, Key: &u.Key, UploadId: u.ID, MaxParts: aws.Int32(1)})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		require.NoError(t, err)
		for _, part := range page.Parts {
			numbers = append(numbers, *part.PartNumber)
			require.EqualValues(t, len(fmt.Sprint("part ", *part.PartNumber)), *part.Size)
		}
		require.Equal(t, "inproc-id", *page.Owner.ID)
	}
	require.Equal(t, []int32{1, 3, 7, 10000}, numbers)

	keys := []string{"a", "dir/k", "dir/z", "e/1", "e/2", "f"}
	for _, k := range keys {
		if k != "dir/k" {
			harness.NewUpload(t, c, b, k)
		}
	}
	harness.NewUpload(t, c, b, "f")
	var seen []string
	in := &s3.ListMultipartUploadsInput{Bucket: b, MaxUploads: aws.Int32(1)}
	for range 20 {
		page, err := c.ListMultipartUploads(t.Context(), in)
		require.NoError(t, err)
		for _, up := range page.Uploads {
			seen = append(seen, *up.Key)
		}
		if !*page.IsTruncated {
			break
		}
		in.KeyMarker, in.UploadIdMarker = page.NextKeyMarker, page.NextUploadIdMarker
	}
	require.Equal(t, append(keys, "f"), seen)
	page, err := c.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: b, Delimiter: aws.String("/")})
	require.NoError(t, err)
	require.Len(t, page.Uploads, 3)
	require.Len(t, page.CommonPrefixes, 2)
	page, err = c.ListMultipartUploads(t.Context(), &s3.ListMultipartUploadsInput{Bucket: b, Prefix: aws.String("e/")})
	require.NoError(t, err)
	require.Len(t, page.Uploads, 2)
}

func crc32Base64(b []byte) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(b)))
}

func TestS3APIMultipartChecksums(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	first, last := noise(1, partMin), noise(2, 1000)
	whole := append(bytes.Clone(first), last...)

	// The CRC64NVME of a multipart upload covers the whole object, so it must equal that of a single
	// PUT.
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: aws.String("single"), Body: bytes.NewReader(whole), ChecksumAlgorithm: types.ChecksumAlgorithmCrc64nvme})
	require.NoError(t, err)
	single, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: aws.String("single"), ChecksumMode: types.ChecksumModeEnabled})
	require.NoError(t, err)
	for _, alg := range []types.ChecksumAlgorithm{types.ChecksumAlgorithmCrc64nvme, types.ChecksumAlgorithmCrc32, types.ChecksumAlgorithmCrc32c, types.ChecksumAlgorithmSha1, types.ChecksumAlgorithmSha256} {
		key := "multi-" + string(alg)
		u := harness.NewUpload(t, c, b, key, func(in *s3.CreateMultipartUploadInput) { in.ChecksumAlgorithm = alg })
		for i, body := range [][]byte{first, last} {
			_, err := u.Put(int32(i+1), body, func(in *s3.UploadPartInput) { in.ChecksumAlgorithm = alg })
			require.NoError(t, err, alg)
		}
		out, err := u.Complete()
		require.NoError(t, err, alg)
		head, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: &key, ChecksumMode: types.ChecksumModeEnabled})
		require.NoError(t, err)
		if alg == types.ChecksumAlgorithmCrc64nvme {
			require.Equal(t, types.ChecksumTypeFullObject, head.ChecksumType)
			require.Equal(t, *single.ChecksumCRC64NVME, *head.ChecksumCRC64NVME)
			continue
		}
		require.Equal(t, types.ChecksumTypeComposite, head.ChecksumType, alg)
		require.Equal(t, types.ChecksumTypeComposite, out.ChecksumType)
		if alg == types.ChecksumAlgorithmCrc32 {
			require.True(t, strings.HasSuffix(*head.ChecksumCRC32, "-2"))
		}
		attrs, err := c.GetObjectAttributes(t.Context(), &s3.GetObjectAttributesInput{Bucket: b, Key: &key, MaxParts: aws.Int32(1),
			ObjectAttributes: []types.ObjectAttributes{types.ObjectAttributesChecksum, types.ObjectAttributesObjectParts, types.ObjectAttributesObjectSize, types.ObjectAttributesEtag}})
		require.NoError(t, err)
		require.EqualValues(t, len(whole), *attrs.ObjectSize)
		require.EqualValues(t, 2, *attrs.ObjectParts.TotalPartsCount)
		require.Len(t, attrs.ObjectParts.Parts, 1)
		require.True(t, *attrs.ObjectParts.IsTruncated)
		require.False(t, strings.Contains(*attrs.ETag, `"`))
		none, err := c.GetObjectAttributes(t.Context(), &s3.GetObjectAttributesInput{Bucket: b, Key: &key, MaxParts: aws.Int32(0),
			ObjectAttributes: []types.ObjectAttributes{types.ObjectAttributesObjectParts}})
		require.NoError(t, err)
		require.Empty(t, none.ObjectParts.Parts)
		require.False(t, *none.ObjectParts.IsTruncated, "a page without parts has no next one: its marker would be the same")
		part, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: b, Key: &key, PartNumber: aws.Int32(2), ChecksumMode: types.ChecksumModeEnabled})
		require.NoError(t, err)
		require.EqualValues(t, 2, *part.PartsCount)
		if alg == types.ChecksumAlgorithmCrc32 {
			require.Equal(t, crc32Base64(last), *part.ChecksumCRC32)
		}
	}

	// A FULL_OBJECT CRC32 that the client sends with the completion must match the one that the server
	// computes.
	u := harness.NewUpload(t, c, b, "full", func(in *s3.CreateMultipartUploadInput) {
		in.ChecksumAlgorithm, in.ChecksumType = types.ChecksumAlgorithmCrc32, types.ChecksumTypeFullObject
	})
	u.Must(1, first)
	u.Must(2, last)
	// The SDK's default checksum algorithm may differ from that of the upload.
	for i := range u.Parts {
		u.Parts[i].ChecksumCRC64NVME = nil
	}
	_, err = u.Complete(func(in *s3.CompleteMultipartUploadInput) {
		in.ChecksumType, in.ChecksumCRC32 = types.ChecksumTypeFullObject, aws.String("AAAAAA==")
	})
	requireStatus(t, err, 400, "BadDigest")
	_, err = u.Complete(func(in *s3.CompleteMultipartUploadInput) {
		in.ChecksumType, in.ChecksumCRC32, in.MpuObjectSize = types.ChecksumTypeFullObject, aws.String(crc32Base64(whole)), aws.Int64(int64(len(whole)))
	})
	require.NoError(t, err)
	full, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: aws.String("full"), ChecksumMode: types.ChecksumModeEnabled})
	require.NoError(t, err)
	require.Equal(t, crc32Base64(whole), *full.ChecksumCRC32)

	// For an object with a FULL_OBJECT checksum, GetObjectAttributes returns the number of parts but
	// does not list them.
	attrs, err := c.GetObjectAttributes(t.Context(), &s3.GetObjectAttributesInput{Bucket: b, Key: aws.String("full"),
		ObjectAttributes: []types.ObjectAttributes{types.ObjectAttributesChecksum, types.ObjectAttributesObjectParts}})
	require.NoError(t, err)
	require.Equal(t, types.ChecksumTypeFullObject, attrs.Checksum.ChecksumType)
	require.EqualValues(t, 2, *attrs.ObjectParts.TotalPartsCount)
	require.Empty(t, attrs.ObjectParts.Parts)
	// A part without a checksum is accepted in a FULL_OBJECT upload, where the server computes the
	// checksum, but refused in a COMPOSITE upload.
	for typ, algorithm := range map[types.ChecksumType]types.ChecksumAlgorithm{types.ChecksumTypeFullObject: types.ChecksumAlgorithmCrc32, types.ChecksumTypeComposite: types.ChecksumAlgorithmSha256} {
		u := harness.NewUpload(t, c, b, "bare", func(in *s3.CreateMultipartUploadInput) { in.ChecksumAlgorithm, in.ChecksumType = algorithm, typ })
		_, err := c.UploadPart(t.Context(), &s3.UploadPartInput{Bucket: b, Key: &u.Key, UploadId: u.ID, PartNumber: aws.Int32(1), Body: bytes.NewReader(last)},
			func(o *s3.Options) { o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired })
		if typ == types.ChecksumTypeComposite {
			requireStatus(t, err, 400, "InvalidRequest")
			require.ErrorContains(t, err, "expected checksum Type: sha256, actual checksum Type: null")
			continue
		}
		require.NoError(t, err)
		list, err := c.ListParts(t.Context(), &s3.ListPartsInput{Bucket: b, Key: &u.Key, UploadId: u.ID})
		require.NoError(t, err)
		require.Equal(t, types.ChecksumTypeFullObject, list.ChecksumType)
		require.Equal(t, crc32Base64(last), *list.Parts[0].ChecksumCRC32)
	}

	// Invalid combinations of algorithm and checksum type are refused, and so is a part with a
	// different algorithm or a wrong checksum.
	_, err = c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: b, Key: aws.String("x"), ChecksumAlgorithm: types.ChecksumAlgorithmSha256, ChecksumType: types.ChecksumTypeFullObject})
	requireStatus(t, err, 400, "InvalidRequest")
	_, err = c.CreateMultipartUpload(t.Context(), &s3.CreateMultipartUploadInput{Bucket: b, Key: aws.String("x"), ChecksumAlgorithm: types.ChecksumAlgorithmCrc64nvme, ChecksumType: types.ChecksumTypeComposite})
	requireStatus(t, err, 400, "InvalidRequest")
	u = harness.NewUpload(t, c, b, "sha", func(in *s3.CreateMultipartUploadInput) { in.ChecksumAlgorithm = types.ChecksumAlgorithmSha256 })
	_, err = u.Put(1, last, func(in *s3.UploadPartInput) { in.ChecksumAlgorithm = types.ChecksumAlgorithmSha1 })
	requireStatus(t, err, 400, "InvalidRequest")
	_, err = u.Put(1, last, func(in *s3.UploadPartInput) {
		in.ChecksumSHA256 = aws.String("47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU=")
	})
	requireStatus(t, err, 400, "BadDigest")
}

func TestS3APIUploadPartCopy(t *testing.T) {
	t.Parallel()
	p := inproc.Start(t)
	c, b := p.Bucket()
	body := noise(5, 3*partMin+100)
	_, err := c.PutObject(t.Context(), &s3.PutObjectInput{Bucket: b, Key: aws.String("src"), Body: bytes.NewReader(body)})
	require.NoError(t, err)
	blobs := p.Blobs.Prepared.Load()
	u := harness.NewUpload(t, c, b, "dst")
	source := aws.String("bucket/src")
	cp := func(number int32, rng string) (*s3.UploadPartCopyOutput, error) {
		in := &s3.UploadPartCopyInput{Bucket: b, Key: &u.Key, UploadId: u.ID, PartNumber: &number, CopySource: source}
		if rng != "" {
			in.CopySourceRange = &rng
		}
		out, err := c.UploadPartCopy(t.Context(), in)
		if err == nil {
			u.Parts = append(u.Parts, types.CompletedPart{PartNumber: &number, ETag: out.CopyPartResult.ETag})
		}
		return out, err
	}
	out, err := cp(1, fmt.Sprintf("bytes=100-%d", 100+partMin-1))
	require.NoError(t, err)
	require.Equal(t, fmt.Sprintf(`"%x"`, md5.Sum(body[100:100+partMin])), *out.CopyPartResult.ETag)
	_, err = cp(2, "")
	require.NoError(t, err)
	for _, bad := range []string{fmt.Sprintf("bytes=0-%d", len(body)), "bytes=5-2", "bytes=-5", "bytes=5-", "5-9"} {
		_, err = cp(3, bad)
		requireStatus(t, err, 400, "InvalidArgument")
	}
	source = aws.String("bucket/none")
	_, err = cp(3, "")
	requireStatus(t, err, 404, "NoSuchKey")
	source = aws.String("bucket/src")
	_, err = c.UploadPartCopy(t.Context(), &s3.UploadPartCopyInput{Bucket: b, Key: &u.Key, UploadId: u.ID, PartNumber: aws.Int32(3), CopySource: source, CopySourceIfMatch: aws.String(`"x"`)})
	requireStatus(t, err, 412, "PreconditionFailed")
	_, err = u.Complete()
	require.NoError(t, err)
	require.Equal(t, blobs, p.Blobs.Prepared.Load(), "a copy writes no bytes")
	_, err = c.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: b, Key: aws.String("src")})
	require.NoError(t, err)
	want := append(bytes.Clone(body[100:100+partMin]), body...)
	require.True(t, bytes.Equal(want, get(t, c, *b, "dst")))
}
