//go:build e2e && long

package s3

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/stretchr/testify/require"

	"minikv/e2e/harness"
	"minikv/e2e/internal/inproc"
	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/sigv4"
)

// discardingVolume is a volume that stores only the length of each blob. It verifies that every
// blob that it receives is a prefix of pattern, and serves reads from pattern.
type discardingVolume struct {
	pattern []byte // the content of one full blob
	mu      sync.Mutex
	lengths map[object.BlobID]int
	read    atomic.Int64 // the number of bytes read
}

func (v *discardingVolume) Prepare(_ context.Context, id object.BlobID, _ object.Epochs, data [][]byte) (bool, error) {
	off := 0
	for _, d := range data {
		if off+len(d) > len(v.pattern) || !bytes.Equal(d, v.pattern[off:off+len(d)]) {
			return false, errs.E("test", errs.Corrupt, "not the pattern at %d", off)
		}
		off += len(d)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.lengths[id] = off
	return true, nil
}

func (v *discardingVolume) ReadAt(_ context.Context, id object.BlobID, dst []byte, off int64) (int, error) {
	v.mu.Lock()
	n, ok := v.lengths[id]
	v.mu.Unlock()
	if !ok {
		return 0, errs.E("test", errs.BlobMissing, "%v", id)
	}
	v.read.Add(int64(len(dst)))
	return copy(dst, v.pattern[off:n]), nil
}

func (v *discardingVolume) Commit(context.Context, ...object.BlobID) error { return nil }
func (v *discardingVolume) Abort(context.Context, ...object.BlobID) error  { return nil }

// signedHead returns a request that is signed without its payload, and its request line and headers
// in wire format. The headers can therefore be sent without the body.
func signedHead(p *inproc.Store, method, target string, length int64, header ...string) (*http.Request, []byte) {
	p.T.Helper()
	req, err := http.NewRequest(method, p.URL+target, http.NoBody)
	require.NoError(p.T, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	payload := sigv4.UnsignedPayload
	if v := req.Header.Get("X-Amz-Content-Sha256"); v != "" {
		payload = v
	}
	req.ContentLength = length
	_, err = sigv4.Signer{AccessKey: inproc.RootKey, SecretKey: inproc.RootSecret, Region: "us-east-1"}.Sign(req, payload, time.Now())
	require.NoError(p.T, err)
	var head bytes.Buffer
	fmt.Fprintf(&head, "%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n", method, req.URL.RequestURI(), req.URL.Host, length)
	require.NoError(p.T, req.Header.Write(&head))
	head.WriteString("\r\n")
	return req, head.Bytes()
}

// requireRefusedBeforeBody sends only the headers of a request, and requires an error response
// without a preceding 100 Continue.
func requireRefusedBeforeBody(p *inproc.Store, status int, code, method, target string, length int64, header ...string) {
	p.T.Helper()
	req, head := signedHead(p, method, target, length, append(header, "Expect", "100-continue")...)
	c, err := net.Dial("tcp", req.URL.Host)
	require.NoError(p.T, err)
	defer func() { _ = c.Close() }()
	require.NoError(p.T, c.SetDeadline(time.Now().Add(2*time.Minute)))
	_, err = c.Write(head)
	require.NoError(p.T, err)
	resp, err := http.ReadResponse(bufio.NewReader(c), req)
	require.NoError(p.T, err)
	body, err := io.ReadAll(resp.Body)
	require.NoError(p.T, err)
	require.Equal(p.T, status, resp.StatusCode, "%s", body)
	require.Contains(p.T, string(body), "<Code>"+code+"</Code>")
}

// putPattern uploads size bytes of the repeated pattern to target, and returns the ETag.
func putPattern(p *inproc.Store, target string, size int64, pattern []byte) string {
	p.T.Helper()
	req, _ := signedHead(p, http.MethodPut, target, size)
	req.Body = io.NopCloser(harness.Repeat(pattern, size))
	resp, err := (&http.Transport{WriteBufferSize: 1 << 20}).RoundTrip(req)
	require.NoError(p.T, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(p.T, err)
	require.Equal(p.T, http.StatusOK, resp.StatusCode, "%s", body)
	return resp.Header.Get("ETag")
}

const (
	partMax   = int64(5) << 30
	largest   = 10000 * partMax // 48.8 TiB
	blobBytes = 4 << 20
)

// checkUnsizedTooLarge checks that a body without a Content-Length is refused when it exceeds the
// size limit by one byte, and that no object is stored.
func checkUnsizedTooLarge(t *testing.T, p *inproc.Store, c *s3.Client, b *string, pattern []byte) {
	t.Helper()
	req, _ := signedHead(p, http.MethodPut, "/bucket/unsized", -1)
	req.Body = io.NopCloser(harness.Repeat(pattern, partMax+1))
	resp, err := (&http.Transport{WriteBufferSize: 1 << 20}).RoundTrip(req)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, http.StatusBadRequest, resp.StatusCode)
	require.Contains(t, string(body), "<Code>EntityTooLarge</Code>")
	_, err = c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: aws.String("unsized")})
	harness.RequireStatus(t, err, 404, "NotFound")
}

// copyAllParts creates all 10,000 parts of u as copies of the object src.
func copyAllParts(t *testing.T, u *harness.Upload, etag string) {
	t.Helper()
	const workers = 8
	var wg sync.WaitGroup
	failed := make(chan error, workers)
	for w := range workers {
		wg.Go(func() {
			for n := int32(w + 1); n <= 10000; n += workers {
				out, err := u.Client.UploadPartCopy(t.Context(), &s3.UploadPartCopyInput{Bucket: u.Bucket, Key: &u.Key, UploadId: u.ID,
					PartNumber: &n, CopySource: aws.String("bucket/src")})
				if err == nil && *out.CopyPartResult.ETag != etag {
					err = fmt.Errorf("part %d has the ETag %s", n, *out.CopyPartResult.ETag)
				}
				if err != nil {
					failed <- err
					return
				}
				u.Parts[n-1] = types.CompletedPart{PartNumber: aws.Int32(n), ETag: out.CopyPartResult.ETag}
			}
		})
	}
	wg.Wait()
	close(failed)
	for err := range failed {
		require.NoError(t, err)
	}
}

// checkLargest checks the size, ETag and content of the largest object with HEAD, a listing, range
// requests, a part request and GetObjectAttributes.
func checkLargest(t *testing.T, c *s3.Client, b *string, pattern []byte, etag string) {
	t.Helper()
	key := aws.String("largest")
	head, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: key})
	require.NoError(t, err)
	require.Equal(t, largest, *head.ContentLength)
	require.Equal(t, etag, *head.ETag)
	list, err := c.ListObjectsV2(t.Context(), &s3.ListObjectsV2Input{Bucket: b, Prefix: key})
	require.NoError(t, err)
	require.Equal(t, largest, *list.Contents[0].Size)
	require.Equal(t, etag, *list.Contents[0].ETag)
	want := func(first, last int64) []byte {
		out := make([]byte, last-first+1)
		for i := range out {
			out[i] = pattern[(first+int64(i))%blobBytes]
		}
		return out
	}
	for spec, span := range map[string][2]int64{
		"bytes=0-99":                 {0, 99},
		"bytes=-100":                 {largest - 100, largest - 1},
		span(partMax-50, partMax+49): {partMax - 50, partMax + 49}, // parts 1 and 2
		span(largest-partMax-1<<20, largest-partMax+1<<20):     {largest - partMax - 1<<20, largest - partMax + 1<<20}, // parts 9,999 and 10,000
		"bytes=" + strconv.FormatInt(largest-7, 10) + "-":      {largest - 7, largest - 1},
		span(largest-1, largest+1000):                          {largest - 1, largest - 1},
		span(largest/2-blobBytes-3, largest/2-blobBytes+70000): {largest/2 - blobBytes - 3, largest/2 - blobBytes + 70000},
	} {
		out, err := c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: b, Key: key, Range: &spec})
		require.NoError(t, err, spec)
		got, err := io.ReadAll(out.Body)
		require.NoError(t, err, spec)
		require.NoError(t, out.Body.Close())
		require.True(t, bytes.Equal(want(span[0], span[1]), got), spec)
		require.Equal(t, fmt.Sprintf("bytes %d-%d/%d", span[0], span[1], largest), *out.ContentRange)
	}
	_, err = c.GetObject(t.Context(), &s3.GetObjectInput{Bucket: b, Key: key, Range: aws.String(fmt.Sprintf("bytes=%d-", largest))})
	harness.RequireStatus(t, err, 416, "InvalidRange")
	part, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: key, PartNumber: aws.Int32(10000)})
	require.NoError(t, err)
	require.Equal(t, partMax, *part.ContentLength)
	require.EqualValues(t, 10000, *part.PartsCount)
	require.Equal(t, fmt.Sprintf("bytes %d-%d/%d", largest-partMax, largest-1, largest), *part.ContentRange)
	attrs, err := c.GetObjectAttributes(t.Context(), &s3.GetObjectAttributesInput{Bucket: b, Key: key, PartNumberMarker: aws.String("9998"),
		ObjectAttributes: []types.ObjectAttributes{types.ObjectAttributesObjectSize}})
	require.NoError(t, err)
	require.Equal(t, largest, *attrs.ObjectSize)
}

func span(first, last int64) string { return fmt.Sprintf("bytes=%d-%d", first, last) }

// checkTooLarge checks that uploads and copies beyond the limits on size and part number are
// refused before any data is read.
func checkTooLarge(t *testing.T, p *inproc.Store, c *s3.Client, b *string, pattern []byte) {
	t.Helper()
	u := harness.NewUpload(t, c, b, "bounds")
	at := func(n int) string { return fmt.Sprintf("/bucket/bounds?partNumber=%d&uploadId=%s", n, *u.ID) }
	requireRefusedBeforeBody(p, 400, "EntityTooLarge", "PUT", at(1), partMax+1)
	requireRefusedBeforeBody(p, 400, "EntityTooLarge", "PUT", "/bucket/k", partMax+1)
	requireRefusedBeforeBody(p, 400, "EntityTooLarge", "PUT", "/bucket/k", 1<<62)
	requireRefusedBeforeBody(p, 400, "EntityTooLarge", "PUT", at(1), 1000, "X-Amz-Content-Sha256", sigv4.PayloadChunkedUnsignedTrailer.String(),
		"X-Amz-Decoded-Content-Length", strconv.FormatInt(partMax+1, 10), "X-Amz-Trailer", "x-amz-checksum-crc32")
	requireRefusedBeforeBody(p, 400, "InvalidArgument", "PUT", at(10001), 1000)
	requireRefusedBeforeBody(p, 400, "InvalidArgument", "PUT", at(0), 1000)
	before := time.Now()
	for _, rng := range []*string{nil, aws.String(span(0, partMax)), aws.String(span(1, largest-1))} {
		_, err := c.UploadPartCopy(t.Context(), &s3.UploadPartCopyInput{Bucket: b, Key: &u.Key, UploadId: u.ID, PartNumber: aws.Int32(1),
			CopySource: aws.String("bucket/largest"), CopySourceRange: rng})
		harness.RequireStatus(t, err, 400, "EntityTooLarge")
	}
	require.Less(t, time.Since(before), 10*time.Second, "nothing was read")
	_, err := c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: b, Key: aws.String("copy"), CopySource: aws.String("bucket/largest"),
		ChecksumAlgorithm: types.ChecksumAlgorithmSha256})
	harness.RequireStatus(t, err, 400, "InvalidRequest") // A new checksum would require reading the whole object.
	_, err = c.CopyObject(t.Context(), &s3.CopyObjectInput{Bucket: b, Key: aws.String("copy"), CopySource: aws.String("bucket/largest")})
	require.NoError(t, err)
	copied, err := c.HeadObject(t.Context(), &s3.HeadObjectInput{Bucket: b, Key: aws.String("copy")})
	require.NoError(t, err)
	require.Equal(t, largest, *copied.ContentLength)
	_, err = c.UploadPartCopy(t.Context(), &s3.UploadPartCopyInput{Bucket: b, Key: &u.Key, UploadId: u.ID, PartNumber: aws.Int32(10001), CopySource: aws.String("bucket/src")})
	harness.RequireStatus(t, err, 400, "InvalidArgument")
	for _, n := range []int32{1, 2} {
		_, err = u.Put(n, pattern[:100])
		require.NoError(t, err)
	}
	_, err = u.Complete()
	harness.RequireStatus(t, err, 400, "EntityTooSmall")
}

// TestLargestObject assembles an object of 48.8 TiB from 10,000 parts of 5 GiB, through the S3 API,
// the coordinator and a volume that discards the data. Only one part is uploaded. The others are
// copies of it, which move no data.
func TestLargestObject(t *testing.T) {
	v := &discardingVolume{pattern: harness.Noise(9, blobBytes), lengths: map[object.BlobID]int{}}
	p := inproc.StartWithVolume(t, v)
	c, b := p.Bucket()
	began := time.Now()
	src := harness.NewUpload(t, c, b, "src")
	etag := putPattern(p, "/bucket/src?partNumber=1&uploadId="+*src.ID, partMax, v.pattern)
	src.Parts = []types.CompletedPart{{PartNumber: aws.Int32(1), ETag: &etag}}
	_, err := src.Complete()
	require.NoError(t, err)
	require.Len(t, v.lengths, int(partMax/blobBytes))

	t.Logf("5 GiB sent: %v", time.Since(began).Round(time.Millisecond))
	u := harness.NewUpload(t, c, b, "largest")
	u.Parts = make([]types.CompletedPart, 10000)
	copyAllParts(t, u, etag)
	t.Logf("10,000 parts: %v", time.Since(began).Round(time.Millisecond))
	require.Zero(t, v.read.Load(), "a recorded part is copied without being read")
	require.Len(t, v.lengths, int(partMax/blobBytes), "and without being written")

	_, err = u.Complete(func(in *s3.CompleteMultipartUploadInput) { in.MpuObjectSize = aws.Int64(largest - 1) })
	harness.RequireStatus(t, err, 400, "InvalidRequest")
	u.Parts = append(u.Parts, types.CompletedPart{PartNumber: aws.Int32(10001), ETag: &etag})
	_, err = u.Complete()
	harness.RequireStatus(t, err, 400, "MalformedXML")
	u.Parts = u.Parts[:10000]
	out, err := u.Complete(func(in *s3.CompleteMultipartUploadInput) { in.MpuObjectSize = aws.Int64(largest) })
	require.NoError(t, err)
	require.True(t, strings.HasSuffix(*out.ETag, `-10000"`), *out.ETag)
	t.Logf("completed: %v", time.Since(began).Round(time.Millisecond))
	checkLargest(t, c, b, v.pattern, *out.ETag)
	checkTooLarge(t, p, c, b, v.pattern)
	checkUnsizedTooLarge(t, p, c, b, v.pattern)
}
