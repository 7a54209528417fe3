package origin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"minikv/internal/client/egress"
	"minikv/internal/client/s3client"
	"minikv/internal/errs"
	"minikv/internal/telemetry/tracing"
	"minikv/sigv4"
)

// A server is the source of a bucket whose origin is on another S3 server.
type server struct {
	base   string // URL of the origin's bucket, for error messages
	bucket *s3client.Bucket

	bucketSeenAt atomic.Int64         // when the origin's bucket was last seen, in Unix nanoseconds
	locks        atomic.Pointer[bool] // cached result of mayLock, or nil

	// Of the ETags that look like an MD5, md5ETags counts those that were the MD5 of their object, and
	// otherETags those that were not.
	md5ETags, otherETags atomic.Int64
}

// bucketCheckInterval is how long checkBucketExists relies on its last successful check.
const bucketCheckInterval = 10 * time.Second

// checkBucketExists returns an error if the origin's bucket does not exist. It is needed because a
// 404 response to HEAD has no body that would distinguish a missing key from a missing bucket.
func (s *server) checkBucketExists(ctx context.Context) error {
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

// retryAfterWaitMax is how long a client's request waits for an origin that has asked for a pause.
const retryAfterWaitMax = 5 * time.Second

func newServer(d *document, secret string, client *egress.Client) *server {
	credentials := s3client.Static(d.AccessKey, secret, "")
	return &server{
		base: strings.TrimSuffix(d.Endpoint, "/") + "/" + sigv4.EncodePath(d.Bucket),
		bucket: &s3client.Bucket{
			Name: d.Bucket, Around: traced,
			Client: s3client.New(s3client.Config{
				URL: d.Endpoint, Region: d.Region, Credentials: credentials, HTTP: client.Stream, WaitMax: retryAfterWaitMax,
			}),
		},
	}
}

func traced(ctx context.Context, q *s3client.Request, send func(context.Context) error) error {
	ctx, span := tracing.Start(ctx, "origin.request")
	span.Text("http.request.method", q.Method)
	err := s3client.RetryBriefly(ctx, q, send)
	if s3client.Status(err) == http.StatusNotFound { // a 404 is a normal result, so do not mark the span as failed
		span.End(nil)
	} else {
		span.End(err)
	}
	return err
}

// do sends a request to the origin. The caller must close the response's body. do returns nil and
// no error if the key does not exist.
func (s *server) do(ctx context.Context, method, key string, header http.Header) (a *http.Response, err error) {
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

// convertError converts the error of a request to the origin into an error of package errs, usually
// errs.Unavailable.
func (s *server) convertError(ctx context.Context, request string, err error) error {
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
	err = errs.E(op, errs.Unavailable, "the origin %s answers %d %s %s to %s",
		s.base, refused.Status, http.StatusText(refused.Status), refused.Code, request)
	return &responseError{err, refused}
}

// unavailable wraps err as errs.Unavailable. If ctx is done, it returns ctx's error instead,
// because the origin is then not at fault.
func unavailable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errs.WrapKind("origin", errs.Unavailable, fmt.Errorf("cannot reach the origin: %w", err))
}

// responseError is an errs error that also carries the origin's error response, so that
// s3client.Code and s3client.Status work on it.
type responseError struct {
	error
	origin *s3client.Error
}

func (r *responseError) Unwrap() error       { return r.error }
func (r *responseError) ErrorCode() string   { return r.origin.Code }
func (r *responseError) HTTPStatusCode() int { return r.origin.Status }
