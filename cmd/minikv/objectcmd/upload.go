package objectcmd

import (
	"context"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager"
	tm "github.com/aws/aws-sdk-go-v2/feature/s3/transfermanager/types"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/encoding/httpbinding"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"minikv/internal/client/s3client"
)

// CopyBytesMax is the size of the largest object that every server copies in one request. minikv
// also copies larger ones, unless it must encrypt them again.
const CopyBytesMax = 5 << 30

// abortTimeout limits the abort of a failed multipart upload, which also runs after Ctrl-C.
const abortTimeout = 10 * time.Second

// Upload describes how a stream is stored as an object.
type Upload struct {
	Size     int64 // 0 if it is unknown
	Header   http.Header
	Checksum string // the algorithm of a checksum to store, if any
	MD5      bool   // send Content-MD5
	OnePart  bool   // never use a multipart upload
	IfAbsent bool   // fail with 412 if the key has an object
}

func (u Upload) options() []func(*s3.Options) {
	options := []func(*s3.Options){withHeaders(u.Header)}
	if u.MD5 {
		options = append(options, onOperations(smithyhttp.AddContentChecksumMiddleware, "PutObject", "UploadPart"))
	}
	if u.IfAbsent {
		options = append(options, onOperations(smithyhttp.SetHeaderValue("If-None-Match", "*"), "PutObject", "CompleteMultipartUpload"))
	}
	return options
}

// Send uploads body to p, and returns the ETag of the object.
func (u Upload) Send(ctx context.Context, client *s3.Client, p Path, body io.Reader) (string, error) {
	client = s3.New(client.Options(), u.options()...)
	if u.OnePart {
		return u.putOnePart(ctx, client, p, body)
	}
	t := transfermanager.New(client, func(o *transfermanager.Options) {
		o.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		o.FailTimeout = abortTimeout
	})
	in := &transfermanager.UploadObjectInput{Bucket: &p.Bucket, Key: &p.Key, Body: body, ChecksumAlgorithm: tm.ChecksumAlgorithm(u.Checksum)}
	if u.Size > 0 {
		in.ContentLength = &u.Size // The size lets the SDK choose large enough parts.
	}
	out, err := t.UploadObject(ctx, in)
	if err != nil {
		return "", err
	}
	return plainETag(out.ETag), nil
}

func plainETag(quoted *string) string { return s3client.PlainETag(aws.ToString(quoted)) }

// putOnePart uploads in a single request. Signing reads the body twice, so a stream is first
// written to a temporary file.
func (u Upload) putOnePart(ctx context.Context, client *s3.Client, p Path, body io.Reader) (string, error) {
	if _, ok := body.(io.Seeker); !ok {
		f, err := os.CreateTemp("", "mc-upload-")
		if err != nil {
			return "", err
		}
		defer f.Close()
		if err := os.Remove(f.Name()); err != nil {
			return "", err
		}
		size, err := io.Copy(f, body)
		if err != nil {
			return "", err
		}
		body = io.NewSectionReader(f, 0, size)
	}
	in := &s3.PutObjectInput{Bucket: &p.Bucket, Key: &p.Key, Body: body, ChecksumAlgorithm: types.ChecksumAlgorithm(u.Checksum)}
	out, err := client.PutObject(ctx, in)
	if err != nil {
		return "", err
	}
	return plainETag(out.ETag), nil
}

// CopyOnServer copies an object within one store with CopyObject. S3 can only keep or replace all
// headers, so it reads the source's headers and sends them again, combined with those of extra.
// It returns the ETag of the copy.
func CopyOnServer(ctx context.Context, client *s3.Client, from, to Path, extra http.Header, e *Encryption) (string, error) {
	source, err := client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &from.Bucket, Key: &from.Key, VersionId: Optional(from.Version)})
	if err != nil {
		return "", err
	}
	h := StoredHeaders(source.ResultMetadata)
	name := httpbinding.EscapePath(from.Bucket+"/"+from.Key, false)
	maps.Copy(h, extra)
	if err := e.keepKey(ctx, client, from, to, ruleOf(source.ServerSideEncryption, source.SSEKMSKeyId), h); err != nil {
		return "", err
	}
	if from.Version != "" {
		name += "?versionId=" + url.QueryEscape(from.Version)
	}
	in := &s3.CopyObjectInput{
		Bucket:            &to.Bucket,
		Key:               &to.Key,
		CopySource:        &name,
		CopySourceIfMatch: source.ETag,
		MetadataDirective: types.MetadataDirectiveReplace,
	}
	if h.Get(TaggingHeader) != "" {
		in.TaggingDirective = types.TaggingDirectiveReplace
	}
	out, err := client.CopyObject(ctx, in, withHeaders(h))
	if err != nil || out.CopyObjectResult == nil {
		return "", ExplainKey(err, h)
	}
	return plainETag(out.CopyObjectResult.ETag), nil
}
