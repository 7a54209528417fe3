package origin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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
	bucket   *s3client.Bucket
	revision uint64 // of the document

	bucketSeenAt atomic.Int64         // when its bucket was last seen, in nanoseconds since 1970
	locks        atomic.Pointer[bool] // the answer of mayLock; nil: not asked yet

	// How many ETags that look like an MD5 were the MD5 of their object, and how many were not.
	md5ETags, otherETags atomic.Int64
}

// bucketCheckInterval is how long it is believed that the bucket of an origin is still there.
const bucketCheckInterval = 10 * time.Second

// checkBucketExists makes sure that a key is missing, and not its whole bucket: HEAD has no words
// to tell.
func (s *source) checkBucketExists(ctx context.Context) error {
	if now := time.Now().UnixNano(); now-s.bucketSeenAt.Load() < int64(bucketCheckInterval) {
		return nil
	}
	a, err := s.do(ctx, http.MethodHead, "", nil)
	if err != nil {
		return err
	}
	s.bucketSeenAt.Store(time.Now().UnixNano())
	return a.Body.Close()
}

func newSource(d *document, secret string, client *reach.Client) *source {
	return &source{
		base: strings.TrimSuffix(d.Endpoint, "/") + "/" + sigv4.EncodePath(d.Bucket),
		bucket: &s3client.Bucket{
			Name: d.Bucket, Around: traced,
			Client: s3client.New(s3client.Config{URL: d.Endpoint, Region: d.Region, Credentials: s3client.Static(d.AccessKey, secret, ""), HTTP: client.Stream}),
		},
	}
}

func traced(ctx context.Context, q *s3client.Request, send func(context.Context) error) error {
	ctx, span := tracing.Start(ctx, "origin.request")
	span.Text("http.request.method", q.Method)
	err := send(ctx)
	if s3client.Status(err) == http.StatusNotFound { // which is an answer
		span.End(nil)
	} else {
		span.End(err)
	}
	return err
}

// do makes a request whose response the caller reads. It returns nil if a key is missing.
func (s *source) do(ctx context.Context, method, key string, header http.Header) (a *http.Response, err error) {
	q := s3client.Request{Method: method, Bucket: s.bucket.Name, Key: key, Header: header}
	err = traced(ctx, &q, func(ctx context.Context) (err error) {
		a, err = s.bucket.Client.Send(ctx, q)
		return err
	})
	switch {
	case err == nil && a.StatusCode != http.StatusOK && a.StatusCode != http.StatusPartialContent:
		a.Body.Close()
		a, err = nil, &s3client.Error{Status: a.StatusCode}
	case s3client.Status(err) == http.StatusNotFound && key != "" && s3client.Code(err) != "NoSuchBucket":
		return nil, nil
	}
	return a, s.convertError(ctx, method, err)
}

// convertError turns an error of a request to the origin into one of this store.
func (s *source) convertError(ctx context.Context, request string, err error) error {
	const op = "origin"
	refused, answered := errors.AsType[*s3client.Error](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, s3client.ErrGarbled):
		return errs.WrapKind(op, errs.Unavailable, fmt.Errorf("cannot use the origin: %w", err))
	case !answered:
		return unavailable(ctx, err)
	case refused.Status == http.StatusRequestedRangeNotSatisfiable:
		return errs.E(op, errs.InvalidPartNumber, "the object at the origin has no such part")
	}
	err = errs.E(op, errs.Unavailable, "the origin %s answers %d %s %s to %s", s.base, refused.Status, http.StatusText(refused.Status), refused.Code, request)
	return &responseError{err, refused}
}

// unavailable keeps what the client itself has ended.
func unavailable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errs.WrapKind("origin", errs.Unavailable, fmt.Errorf("cannot reach the origin: %w", err))
}

// responseError is an error of this store that keeps the origin's, for s3client.Code and
// s3client.Status.
type responseError struct {
	error
	origin *s3client.Error
}

func (r *responseError) Unwrap() error       { return r.error }
func (r *responseError) ErrorCode() string   { return r.origin.Code }
func (r *responseError) HTTPStatusCode() int { return r.origin.Status }
