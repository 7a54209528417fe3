package s3client

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/stretchr/testify/require"
)

// clientOf returns a client whose requests go to h, without a network.
func clientOf(h http.HandlerFunc, waitMax time.Duration) *Client {
	send := func(r *http.Request) (*http.Response, error) {
		w := httptest.NewRecorder()
		h(w, r)
		return w.Result(), nil
	}
	return New(Config{URL: "http://remote.test", Credentials: Static("key", "secret", ""), HTTP: send, WaitMax: waitMax})
}

// requesters send one request with retries: through Send, and through the SDK.
var requesters = map[string]func(context.Context, *Client) error{
	"Send": func(ctx context.Context, c *Client) error {
		return Retry(ctx, func() error { return errorOf((&Bucket{Client: c, Name: "b"}).Stat(ctx, "k", "", 0)) })
	},
	"SDK": func(ctx context.Context, c *Client) error {
		return errorOf(c.SDK.HeadObject(ctx, &s3.HeadObjectInput{Bucket: new("b"), Key: new("k")}))
	},
}

func TestSendAndTheSDKRetryTheSameErrors(t *testing.T) {
	for status, isTemporary := range map[int]bool{408: true, 429: true, 500: true, 503: true, 524: true, 400: false, 412: false, 501: false, 507: false} {
		for name, request := range requesters {
			synctest.Test(t, func(t *testing.T) {
				attempts := 0
				c := clientOf(func(w http.ResponseWriter, _ *http.Request) {
					w.Header().Set("Etag", someETag)
					w.Header().Set("Content-Length", "0")
					if attempts++; attempts == 1 {
						w.WriteHeader(status)
					}
				}, 0)
				require.Equal(t, isTemporary, request(t.Context(), c) == nil, "%s after %d", name, status)
			})
		}
	}
}

func TestRetryAfterIsObeyed(t *testing.T) {
	for _, value := range []string{"90", "Sat, 01 Jan 2000 00:01:30 GMT"} { // synctest's clock begins at midnight
		for name, request := range requesters {
			synctest.Test(t, func(t *testing.T) {
				began, early := time.Now(), 0
				serve := func(w http.ResponseWriter, _ *http.Request) {
					w.Header().Set("Etag", someETag)
					if time.Since(began) < 90*time.Second {
						early++
						w.Header().Set("Retry-After", value)
						w.WriteHeader(http.StatusTooManyRequests)
					}
				}
				hurried := &Bucket{Client: clientOf(serve, time.Second), Name: "b"}
				require.Equal(t, http.StatusTooManyRequests, Status(errorOf(hurried.Stat(t.Context(), "k", "", 0))))
				require.True(t, Throttled(errorOf(hurried.Stat(t.Context(), "k", "", 0))))
				require.Equal(t, 1, early)

				require.NoError(t, request(t.Context(), clientOf(serve, 0)), name)
				require.Equal(t, 2, early, name)
			})
		}
	}
}

func TestOnlyStoredGzipIsAccepted(t *testing.T) {
	for key, want := range map[string]string{"stored": "gzip", "on-the-fly": "identity"} {
		c := clientOf(func(w http.ResponseWriter, r *http.Request) {
			encoding := r.Header.Get("Accept-Encoding")
			require.NotContains(t, r.Header.Get("Authorization"), "accept-encoding")
			require.Empty(t, r.URL.RawQuery)
			w.Header().Set("Etag", someETag)
			if encoding == "gzip" {
				w.Header().Set("Content-Encoding", "gzip")
			}
			if encoding == "gzip" && key == "stored" {
				w.Header().Set("Content-Length", "4")
			}
			_, _ = io.WriteString(w, encoding)
		}, 0)
		out, err := c.SDK.GetObject(t.Context(), &s3.GetObjectInput{Bucket: new("b"), Key: &key})
		require.NoError(t, err)
		got, err := io.ReadAll(out.Body)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
	}
}
