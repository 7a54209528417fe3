package s3client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/smithy-go"

	"minikv/internal/pace"
)

// Temporary errors are retried for a minute or two, which is long enough for a server to restart or
// a cluster to elect a leader.
const (
	AttemptsMax = 12
	pauseMin    = 100 * time.Millisecond
	pauseMax    = 20 * time.Second
)

// retryer returns the SDK's retry policy. It applies to requests without a stream, which the SDK
// can repeat automatically.
func retryer() aws.Retryer {
	return retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts = AttemptsMax
		o.MaxBackoff = pauseMax
		o.RateLimiter = ratelimit.None
	})
}

// notingRetryer reports the retries of the SDK to pace.NoteRetry.
type notingRetryer struct{ aws.Retryer }

// GetRetryToken is called by the SDK once it has decided to retry after the error cause.
func (r notingRetryer) GetRetryToken(ctx context.Context, cause error) (release func(error) error, err error) {
	if release, err = r.Retryer.GetRetryToken(ctx, cause); err != nil {
		return nil, err
	}
	noteRetry(ctx, cause)
	return release, nil
}

// noteRetry calls pace.NoteRetry, and shortens an error of the SDK to the server's response.
func noteRetry(ctx context.Context, cause error) {
	if api, ok := errors.AsType[smithy.APIError](cause); ok {
		status := Status(cause)
		cause = &Error{Status: status, Code: api.ErrorCode(), Message: cmp.Or(api.ErrorMessage(), http.StatusText(status))}
	}
	pace.NoteRetry(ctx, cause)
}

var retryables = retry.IsErrorRetryables(retry.DefaultRetryables)

// Final wraps an error that must not be retried again. Temporary reports false for it.
type Final struct{ Err error }

func (f Final) Error() string { return f.Err.Error() }
func (f Final) Unwrap() error { return f.Err }

// Temporary reports whether the same request may succeed a little later.
func Temporary(err error) bool {
	if f := (Final{}); errors.Is(err, context.Canceled) || errors.As(err, &f) {
		return false
	}
	return errors.Is(err, io.ErrUnexpectedEOF) || closedByServer(err) || retryables.IsErrorRetryable(err) == aws.TrueTernary
}

// closedByServer reports whether the server closed the connection of a request instead of
// responding. The SDK's rules recognize this only in the errors of the SDK's own operations.
func closedByServer(err error) bool {
	var request *url.Error
	if !errors.As(err, &request) {
		return false
	}
	const closedIdle = "http: server closed idle connection" // net/http does not export this error
	return errors.Is(request.Err, io.EOF) || errors.Is(request.Err, syscall.EPIPE) || request.Err.Error() == closedIdle
}

// Retry calls do until it succeeds, returns an error that is not temporary, or has been called
// AttemptsMax times.
func Retry(ctx context.Context, do func() error) error {
	for attempt := 1; ; attempt++ {
		err := do()
		if err == nil || attempt == AttemptsMax || !Temporary(err) {
			return err
		}
		if !PauseAfter(ctx, attempt, err) {
			return context.Cause(ctx)
		}
	}
}

// PauseAfter is like Pause, and first reports the retry and its cause to pace.NoteRetry.
func PauseAfter(ctx context.Context, attempt int, cause error) bool {
	noteRetry(ctx, cause)
	return Pause(ctx, attempt)
}

// Pause waits before the next attempt, with exponential backoff. It returns false if ctx has ended.
func Pause(ctx context.Context, attempt int) bool {
	pause := pace.Backoff{First: pauseMin, Max: pauseMax}.After(attempt)
	return pace.Sleep(ctx, pace.Jitter(pause)) == nil
}

// Retrying is a function for Bucket.Around. It sends a request to the bucket's region, and retries
// it after temporary errors unless it has a Stream.
func (c *Client) Retrying(ctx context.Context, q *Request, send func(context.Context) error) error {
	q.Region = c.RegionOf(ctx, q.Bucket)
	if q.Stream != nil {
		return send(ctx)
	}
	return Retry(ctx, func() error { return send(ctx) })
}
