package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"minikv/internal/client/s3client"
)

// Stat returns the newest version of a key.
func (s *S3) Stat(ctx context.Context, bucket, key string) (*Object, error) {
	return s.inspect(ctx, bucket, Entry{Key: key})
}

// objectFromHeaders returns an Object with the properties in the headers of a response to GET or
// HEAD.
func (s *S3) objectFromHeaders(ctx context.Context, e Entry, h http.Header) *Object {
	o := &Object{Entry: e}
	parseHeaders(o, h)
	o.Encryption.Key = s.keyName(ctx, o.Encryption.Key)
	return o
}

// Open reads a whole object, or the first part of one that was uploaded in parts.
func (s *S3) Open(ctx context.Context, bucket string, e Entry) (*Object, io.ReadCloser, error) {
	in := s.getInput(bucket, e)
	in.ChecksumMode = types.ChecksumModeEnabled
	if e.parts() > 0 {
		in.PartNumber = aws.Int32(1)
	}
	out, err := s.client.SDK.GetObject(ctx, in, s.client.At(ctx, bucket))
	if in.PartNumber != nil && (Status(err) == 416 || Status(err) == 400 || Status(err) == 501) {
		// The object has no part 1, or the server does not support reading by part number.
		in.PartNumber = nil
		out, err = s.client.SDK.GetObject(ctx, in, s.client.At(ctx, bucket))
	}
	if err != nil {
		return nil, nil, wrapReadConflict(err)
	}
	if etag := s3client.PlainETag(aws.ToString(out.ETag)); etag != "" && e.Version != "" {
		e.ETag = etag // SeaweedFS lists some versions with a different ETag.
	}
	o := s.objectFromHeaders(ctx, e, awsmiddleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response).Header)
	o.First = aws.ToInt64(out.ContentLength)
	if in.PartNumber != nil { // The checksum in the response may be that of the part.
		o.Checksums = Checksums{} // If HEAD fails, only the ETag verifies the copy.
		if whole, err := s.inspect(ctx, bucket, e); err == nil && whole.ETag == e.ETag {
			o.Checksums = whole.Checksums
		}
	}
	return o, out.Body, nil
}

// peek returns the properties in an object's headers, and fails if its data cannot be read. It gets
// the first byte, because HEAD also succeeds for an archived object or with a disabled KMS key.
func (s *S3) peek(ctx context.Context, bucket string, e Entry) (*Object, error) {
	in := s.getInput(bucket, e)
	if e.Size > 0 {
		in.Range = aws.String("bytes=0-0")
	}
	out, err := s.client.SDK.GetObject(ctx, in, s.client.At(ctx, bucket))
	if err != nil {
		return nil, wrapReadConflict(err)
	}
	defer out.Body.Close()
	_, _ = io.CopyN(io.Discard, out.Body, 1) // so that the connection can be reused
	return s.objectFromHeaders(ctx, e, awsmiddleware.GetRawResponse(out.ResultMetadata).(*smithyhttp.Response).Header), nil
}

// getInput returns a GetObject request that matches only the listed object, by its version ID or
// else by its ETag.
func (*S3) getInput(bucket string, e Entry) *s3.GetObjectInput {
	in := &s3.GetObjectInput{Bucket: &bucket, Key: &e.Key}
	if e.Version != "" {
		in.VersionId = &e.Version
	} else if e.ETag != "" {
		in.IfMatch = aws.String(`"` + e.ETag + `"`)
	}
	return in
}

// wrapReadConflict adds errChanged to a 404 or 412 error, which means that the object was deleted
// or replaced after it was listed.
func wrapReadConflict(err error) error {
	if status := Status(err); status == 412 || status == 404 {
		return fmt.Errorf("%w (%w)", errChanged, err)
	}
	return err
}

// Read opens a byte range of an object.
func (s *S3) Read(ctx context.Context, bucket string, e Entry, from, length int64) (io.ReadCloser, error) {
	in := s.getInput(bucket, e)
	if from > 0 || length < e.Size {
		in.Range = aws.String("bytes=" + strconv.FormatInt(from, 10) + "-" + strconv.FormatInt(from+length-1, 10))
	}
	out, err := s.client.SDK.GetObject(ctx, in, s.client.At(ctx, bucket))
	if err != nil {
		return nil, wrapReadConflict(err)
	}
	if aws.ToInt64(out.ContentLength) != length {
		_ = out.Body.Close()
		return nil, fmt.Errorf("asked for %d bytes, %s gives %d", length, s, aws.ToInt64(out.ContentLength))
	}
	return out.Body, nil
}

// Layouts yields the possible part sizes of an object. It first assumes that all parts have the
// size of the first one, and then requests the size of each part. Finally it guesses, because some
// servers do not report part sizes.
func (s *S3) Layouts(ctx context.Context, bucket string, o *Object) iter.Seq[[]int64] {
	parts := o.parts()
	return func(yield func([]int64) bool) {
		if (o.First < o.Size || parts == 1) && givesPartCount(o.Size, o.First, parts) && !yield(s3client.EvenLayout(o.Size, o.First)) {
			return
		}
		if each, err := s.partSizes(ctx, bucket, o, parts); err == nil && !yield(each) {
			return
		}
		guessLayouts(o.Size, parts)(yield)
	}
}

var errNoParts = errors.New("the parts do not make the object")

// partSizes requests the size of every part of an object.
func (s *S3) partSizes(ctx context.Context, bucket string, o *Object, parts int) (lengths []int64, err error) {
	var sum int64
	for n := 1; len(lengths) < parts && sum <= o.Size; n++ {
		part, err := s.bucket(bucket).Stat(ctx, o.Key, o.Version, n)
		switch status := Status(err); {
		case (status == 416 || status == 400) && n < s3client.PartsMax: // An upload may skip part numbers.
			continue
		case err != nil:
			return nil, err
		case part == nil:
			return nil, errNoParts
		}
		lengths, sum = append(lengths, part.Size), sum+part.Size
	}
	if sum != o.Size {
		return nil, errNoParts
	}
	return lengths, nil
}
