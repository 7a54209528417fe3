package s3client

// This file has what applies to every request of a Client, those of its SDK included.

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"minikv/internal/throttle"
)

// do sends a signed request. Its response has an object's bytes as they are stored.
func (c *Client) do(r *http.Request) (*http.Response, error) {
	// Without this header, net/http may ask for gzip and decompress the response.
	r.Header.Set("Accept-Encoding", "identity")
	resp, err := c.paced(r)
	if err != nil || !mayBeDecompressed(r, resp) {
		return resp, err
	}
	again := r.Clone(r.Context())
	again.Header.Set("Accept-Encoding", "gzip")
	stored, err := c.paced(again)
	if err == nil && stored.StatusCode < http.StatusMultipleChoices && !isStoredGzip(stored) {
		_ = stored.Body.Close()
		return resp, nil
	}
	_ = resp.Body.Close()
	return stored, err
}

// mayBeDecompressed reports whether a response looks like that of R2 or Google for an object with
// Content-Encoding: gzip. They decompress such an object unless the request accepts gzip. Not every
// request can accept it, because R2 then compresses other objects.
func mayBeDecompressed(r *http.Request, resp *http.Response) bool {
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	if !isRead || resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Encoding") != "" {
		return false
	}
	isObject := resp.Header.Get("Etag") != ""
	return (isObject && isTranscoded(resp)) || resp.Header.Get("X-Goog-Stored-Content-Encoding") == "gzip"
}

func isStoredGzip(resp *http.Response) bool {
	return resp.Header.Get("Content-Encoding") == "gzip" && !isTranscoded(resp)
}

// isTranscoded reports whether a response has the signs of a body that the server converts while it
// sends it: no length, or a weak ETag.
func isTranscoded(resp *http.Response) bool {
	return resp.ContentLength < 0 || strings.HasPrefix(resp.Header.Get("Etag"), "W/")
}

// retryAfterMax limits the pause for which a server can ask. A request is signed before it waits,
// and its signature is valid for 15 minutes.
const retryAfterMax = 5 * time.Minute

// paced sends a request once the server's last Retry-After has passed. The pause applies to all
// requests of the client, and so to every loop that repeats one.
func (c *Client) paced(r *http.Request) (*http.Response, error) {
	if err := c.awaitRetryAfter(r.Context()); err != nil {
		if r.Body != nil {
			_ = r.Body.Close() // as http.Client does
		}
		return nil, err
	}
	resp, err := c.cfg.HTTP(r)
	if err != nil {
		return nil, err
	}
	if pause := retryAfter(resp); pause > 0 {
		c.holdUntil(time.Now().Add(min(pause, retryAfterMax)).UnixNano())
	}
	return resp, nil
}

func (c *Client) holdUntil(end int64) {
	for old := c.notBefore.Load(); old < end; old = c.notBefore.Load() {
		if c.notBefore.CompareAndSwap(old, end) {
			return
		}
	}
}

func (c *Client) awaitRetryAfter(ctx context.Context) error {
	left := time.Until(time.Unix(0, c.notBefore.Load()))
	if left <= 0 {
		return nil
	}
	if c.cfg.WaitMax > 0 && left > c.cfg.WaitMax {
		message := fmt.Sprintf("%s has asked for a pause with Retry-After", c)
		return &Error{Status: http.StatusServiceUnavailable, Code: "SlowDown", Message: message}
	}
	return throttle.Sleep(ctx, left)
}

// retryAfter returns the pause for which a response asks, in seconds or with a date.
func retryAfter(resp *http.Response) time.Duration {
	if resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode != http.StatusServiceUnavailable {
		return 0
	}
	value := resp.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	end, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if now, err := http.ParseTime(resp.Header.Get("Date")); err == nil {
		return end.Sub(now) // the server's clock may differ from this one
	}
	return time.Until(end)
}

// signOnlyWhatAllAccept removes two additions of the SDK before it signs a request. Google's front
// end changes Accept-Encoding, which do sets afterward, and Google refuses the parameter x-id.
func signOnlyWhatAllAccept(stack *middleware.Stack) error {
	signer := "Signing"
	if _, signs := stack.Finalize.Get(signer); !signs {
		signer = "PresignHTTPRequest"
	}
	return stack.Finalize.Insert(additionsRemover{}, signer, middleware.Before)
}

type additionsRemover struct{}

func (additionsRemover) ID() string { return "RemoveAdditions" }

func (additionsRemover) HandleFinalize(
	ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler,
) (middleware.FinalizeOutput, middleware.Metadata, error) {
	if r, ok := in.Request.(*smithyhttp.Request); ok {
		r.Header.Del("Accept-Encoding")
		if query := r.URL.Query(); query.Has("x-id") {
			query.Del("x-id")
			r.URL.RawQuery = encodeQuery(query)
		}
	}
	return next.HandleFinalize(ctx, in)
}
