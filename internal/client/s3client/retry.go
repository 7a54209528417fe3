package s3client

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/smithy-go"

	"minikv/internal/throttle"
)

// Temporary errors are retried for a minute or two, which is long enough for a server to restart or
// a cluster to elect a leader.
const (
	AttemptsMax = 12
	pauseMin    = 100 * time.Millisecond
	pauseMax    = 20 * time.Second
)

// attemptsFew is the number of attempts for a caller that must not wait long.
const attemptsFew = 3

// retryer returns the policy with which the SDK repeats the requests that have no stream.
func retryer(attempts int) aws.Retryer {
	isTemporary := func(err error) aws.Ternary { return aws.BoolTernary(Temporary(err)) }
	return notingRetryer{retry.NewStandard(func(o *retry.StandardOptions) {
		o.MaxAttempts = attempts
		o.Backoff = retry.BackoffDelayerFunc(func(attempt int, _ error) (time.Duration, error) { return pauseAfter(attempt), nil })
		o.RateLimiter = ratelimit.None
		o.Retryables = []retry.IsErrorRetryable{retry.IsErrorRetryableFunc(isTemporary)}
	})}
}

// notingRetryer reports the retries of the SDK to throttle.NoteRetry.
type notingRetryer struct{ aws.Retryer }

// GetRetryToken is called by the SDK once it has decided to retry after the error cause.
func (r notingRetryer) GetRetryToken(ctx context.Context, cause error) (release func(error) error, err error) {
	if release, err = r.Retryer.GetRetryToken(ctx, cause); err != nil {
		return nil, err
	}
	noteRetry(ctx, cause)
	return release, nil
}

// noteRetry calls throttle.NoteRetry, and shortens an error of the SDK to the server's response.
func noteRetry(ctx context.Context, cause error) {
	if api, ok := errors.AsType[smithy.APIError](cause); ok {
		status := Status(cause)
		cause = &Error{Status: status, Code: api.ErrorCode(), Message: cmp.Or(api.ErrorMessage(), http.StatusText(status))}
	}
	throttle.NoteRetry(ctx, cause)
}

var retryables = retry.IsErrorRetryables(retry.DefaultRetryables)

// Final wraps an error that must not be retried again. Temporary reports false for it.
type Final struct{ Err error }

func (f Final) Error() string { return f.Err.Error() }
func (f Final) Unwrap() error { return f.Err }

// Temporary reports whether the same request may succeed a little later. Client.do holds that
// request back for as long as the server has asked with Retry-After.
func Temporary(err error) bool {
	if f := (Final{}); errors.Is(err, context.Canceled) || errors.As(err, &f) {
		return false
	}
	switch status := Status(err); {
	case status == http.StatusNotImplemented, status == http.StatusInsufficientStorage:
		return false
	case status == http.StatusRequestTimeout, status >= http.StatusInternalServerError, Throttled(err):
		return true
	case slices.Contains(temporaryCodes, Code(err)):
		return true
	}
	return errors.Is(err, io.ErrUnexpectedEOF) || closedByServer(err) || retryables.IsErrorRetryable(err) == aws.TrueTernary
}

// temporaryCodes are the temporary errors with a status below 500 that the SDK does not know: a
// conflict with an operation in progress, and R2's name for a broken connection.
var temporaryCodes = []string{"OperationAborted", "ClientDisconnect"}

// Throttled reports whether the server has refused a request only because it gets too many.
func Throttled(err error) bool {
	return Status(err) == http.StatusTooManyRequests || Code(err) == "SlowDown"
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
	return retryIf(ctx, Temporary, AttemptsMax, do)
}

// RetryBriefly sends a request, and repeats it a few times after a temporary refusal, unless it has
// a Stream. It is for the Bucket.Around of a caller that handles outages itself.
func RetryBriefly(ctx context.Context, q *Request, send func(context.Context) error) error {
	if q.Stream != nil {
		return send(ctx)
	}
	isTemporaryRefusal := func(err error) bool { return Status(err) != 0 && Temporary(err) }
	return retryIf(ctx, isTemporaryRefusal, attemptsFew, func() error { return send(ctx) })
}

func retryIf(ctx context.Context, mayPass func(error) bool, attempts int, do func() error) error {
	for attempt := 1; ; attempt++ {
		err := do()
		if err == nil || attempt >= attempts || !mayPass(err) {
			return err
		}
		if !PauseAfter(ctx, attempt, err) {
			return context.Cause(ctx)
		}
	}
}

// PauseAfter is like Pause, and first reports the retry and its cause to throttle.NoteRetry.
func PauseAfter(ctx context.Context, attempt int, cause error) bool {
	noteRetry(ctx, cause)
	return Pause(ctx, attempt)
}

// Pause waits before the next attempt, with exponential backoff. It returns false if ctx has ended.
func Pause(ctx context.Context, attempt int) bool {
	return throttle.Sleep(ctx, pauseAfter(attempt)) == nil
}

func pauseAfter(attempt int) time.Duration {
	return throttle.Jitter(throttle.Backoff{First: pauseMin, Max: pauseMax}.After(max(attempt, 1)))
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
