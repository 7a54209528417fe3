package origin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"minikv/internal/errs"
	"minikv/internal/reach"
	"minikv/internal/s3client"
	"minikv/internal/tracing"
	"minikv/sigv4"
)

// source speaks S3 to the other store of a bucket.
type source struct {
	base     string // URL of its bucket, for messages
	bucket   string
	client   *s3client.Client
	revision uint64 // of the document

	stood atomic.Int64         // when its bucket was last seen, in nanoseconds since 1970
	locks atomic.Pointer[bool] // the answer of mayLock; nil: not asked yet

	// How many ETags that look like an MD5 were the MD5 of their object, and how many were not.
	md5ETags, otherETags atomic.Int64
}

// standsFor is how long it is believed that the bucket of an origin is still there.
const standsFor = 10 * time.Second

// stands makes sure that a key is missing, and not its whole bucket: HEAD has no words to tell.
func (s *source) stands(ctx context.Context) error {
	if now := time.Now().UnixNano(); now-s.stood.Load() < int64(standsFor) {
		return nil
	}
	a, err := s.do(ctx, http.MethodHead, "", nil, nil)
	if err != nil {
		return err
	}
	s.stood.Store(time.Now().UnixNano())
	return a.Body.Close()
}

func newSource(d *document, secret string, client *reach.Client) *source {
	return &source{
		base:   strings.TrimSuffix(d.Endpoint, "/") + "/" + sigv4.EncodePath(d.Bucket),
		bucket: d.Bucket,
		client: s3client.New(s3client.Config{URL: d.Endpoint, Region: d.Region, Credentials: s3client.Static(d.AccessKey, secret, ""), HTTP: client.Stream}),
	}
}

// do makes a request. 404 is no answer; all else that is not as asked is an error.
func (s *source) do(ctx context.Context, method, key string, query url.Values, header http.Header) (_ *http.Response, err error) {
	const op = "origin"
	ctx, span := tracing.Start(ctx, "origin.request")
	span.Text("http.request.method", method)
	defer func() { span.End(err) }()
	a, err := s.client.Send(ctx, s3client.Request{Method: method, Bucket: s.bucket, Key: key, Query: query, Header: header})
	refused := new(s3client.Error)
	switch {
	case err == nil && (a.StatusCode == http.StatusOK || a.StatusCode == http.StatusPartialContent):
		return a, nil
	case err == nil:
		refused.Status = a.StatusCode
		a.Body.Close()
	case !errors.As(err, &refused):
		return nil, unavailable(ctx, err)
	case refused.Status == http.StatusNotFound && key != "" && refused.Code != "NoSuchBucket":
		return nil, nil
	case refused.Status == http.StatusRequestedRangeNotSatisfiable:
		return nil, errs.E(op, errs.InvalidPartNumber, "the object at the origin has no such part")
	}
	if len(query) == 1 {
		method += " ?" + strings.TrimSuffix(query.Encode(), "=")
	}
	err = errs.E(op, errs.Unavailable, "the origin %s answers %d %s %s to %s", s.base, refused.Status, http.StatusText(refused.Status), refused.Code, method)
	return nil, &refusal{err, refused}
}

// unavailable keeps what the client itself has ended.
func unavailable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errs.WrapKind("origin", errs.Unavailable, fmt.Errorf("cannot reach the origin: %w", err))
}

// refusal is an error of this store that keeps the origin's, for s3client.Code and s3client.Status.
type refusal struct {
	error
	origin *s3client.Error
}

func (r *refusal) Unwrap() error       { return r.error }
func (r *refusal) ErrorCode() string   { return r.origin.Code }
func (r *refusal) HTTPStatusCode() int { return r.origin.Status }
