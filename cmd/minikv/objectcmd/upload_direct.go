package objectcmd

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"sync/atomic"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"golang.org/x/sync/errgroup"

	"minikv/internal/client/s3client"
)

// These are the sizes that the SDK's upload manager uses, so that a file has one ETag.
const (
	multipartBytesMin = 16 << 20
	partBytes         = 8 << 20
	partsMax          = 10000
	partsParallelMax  = 5
)

func partSize(size int64) int64 { return max(partBytes, size/partsMax+1) }

// directUpload sends a regular file without holding it in memory, where the SDK's upload manager
// takes 64 MiB for each upload. Signing and repeating a request read the file again.
type directUpload struct {
	*Run
	item     *Result
	file     *steadyFile
	checksum types.ChecksumAlgorithm
	client   *s3.Client
	fail     context.CancelCauseFunc
}

// sendFile returns the ETag of the object. It fails with errChanged, and stores nothing, if the
// file is rewritten while it is read.
func (r *Run) sendFile(ctx context.Context, item *Result, f *steadyFile, u Upload) (string, error) {
	reading, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	d := directUpload{Run: r, item: item, file: f, checksum: types.ChecksumAlgorithm(u.Checksum), fail: fail}
	d.client = s3.New(r.client.SDK.Options(), append(u.options(), d.countBodies)...)
	send := d.sendWhole
	if item.Size >= multipartBytesMin {
		send = d.sendParts
	}
	etag, err := send(reading)
	readFailed := reading.Err() != nil && ctx.Err() == nil
	if err != nil && readFailed {
		return "", context.Cause(reading)
	}
	return plainETag(etag), err
}

func (d directUpload) sendWhole(ctx context.Context) (etag *string, _ error) {
	to, body := d.item.Target, d.body(d.file.section(0, d.item.Size))
	out, err := d.client.PutObject(ctx, &s3.PutObjectInput{Bucket: &to.Bucket, Key: &to.Key, Body: body, ChecksumAlgorithm: d.checksum})
	if err != nil {
		return nil, err
	}
	return out.ETag, nil
}

func (d directUpload) sendParts(ctx context.Context) (etag *string, _ error) {
	to := d.item.Target
	create := &s3.CreateMultipartUploadInput{Bucket: &to.Bucket, Key: &to.Key, ChecksumAlgorithm: d.checksum}
	begun, err := d.client.CreateMultipartUpload(ctx, create)
	if err != nil {
		return nil, err
	}
	etag, err = d.complete(ctx, begun.UploadId)
	if err == nil {
		return etag, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()
	in := &s3.AbortMultipartUploadInput{Bucket: &to.Bucket, Key: &to.Key, UploadId: begun.UploadId}
	if _, abortErr := d.client.AbortMultipartUpload(ctx, in); abortErr != nil && s3client.Code(abortErr) != "NoSuchUpload" {
		d.warnOnce(to.String(), "the unfinished upload to %q stays on the server, because it could not be aborted", to)
	}
	return nil, err
}

// complete uploads all parts, and joins them.
func (d directUpload) complete(ctx context.Context, id *string) (etag *string, _ error) {
	to, size := d.item.Target, d.item.Size
	step := partSize(size)
	parts := make([]types.CompletedPart, (size+step-1)/step)
	sections := make([]*section, len(parts))
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(min(d.parallel(), partsParallelMax))
	for i := 0; i < len(parts) && running.Err() == nil; i++ {
		offset := int64(i) * step
		sections[i] = d.file.section(offset, min(step, size-offset))
		in := &s3.UploadPartInput{
			Bucket: &to.Bucket, Key: &to.Key, UploadId: id, PartNumber: new(int32(i + 1)), Body: d.body(sections[i]), ChecksumAlgorithm: d.checksum,
		}
		group.Go(func() error {
			out, err := d.client.UploadPart(running, in)
			if err == nil {
				parts[i] = types.CompletedPart{PartNumber: in.PartNumber, ETag: out.ETag, ChecksumCRC32C: out.ChecksumCRC32C}
			}
			return err
		})
	}
	if err := cmp.Or(group.Wait(), ctx.Err()); err != nil {
		return nil, err
	}
	if err := d.file.verify(sections...); err != nil {
		return nil, err
	}
	out, err := d.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket: &to.Bucket, Key: &to.Key, UploadId: id, MultipartUpload: &types.CompletedMultipartUpload{Parts: parts}, MpuObjectSize: &size,
	})
	if err != nil {
		return nil, err
	}
	return out.ETag, nil
}

// body returns a section as the body of one request.
func (d directUpload) body(s *section) io.ReadSeeker {
	return io.NewSectionReader(fatalReads{s, d.fail}, s.start, s.end-s.start)
}

// fatalReads ends an upload after a failed read. The SDK would repeat the request, as after a
// broken connection.
type fatalReads struct {
	io.ReaderAt
	fail context.CancelCauseFunc
}

func (f fatalReads) ReadAt(p []byte, offset int64) (int, error) {
	n, err := f.ReaderAt.ReadAt(p, offset)
	if err != nil {
		f.fail(err)
	}
	return n, err
}

// countBodies counts the file's bytes as they are sent, and not as they are signed.
func (d directUpload) countBodies(o *s3.Options) {
	next := o.HTTPClient
	o.HTTPClient = s3client.HTTP(func(req *http.Request) (*http.Response, error) {
		if req.Method != http.MethodPut || req.Body == nil {
			return next.Do(req)
		}
		var sent atomic.Int64
		req.Body = readCloser{meter{req.Body, func(n int64) {
			sent.Add(n)
			d.count(d.item, n)
		}}, req.Body}
		resp, err := next.Do(req)
		if err != nil || resp.StatusCode != http.StatusOK {
			d.count(d.item, -sent.Swap(0))
		}
		return resp, err
	})
}

type readCloser struct {
	io.Reader
	io.Closer
}
