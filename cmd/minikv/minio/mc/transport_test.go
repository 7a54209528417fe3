package mc

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// echo is an http.RoundTripper that responds with the body of the request.
type echo struct{}

func (echo) RoundTrip(r *http.Request) (*http.Response, error) {
	b, err := io.ReadAll(r.Body)
	return &http.Response{Body: io.NopCloser(bytes.NewReader(b))}, err
}

func TestRateLimits(t *testing.T) {
	for _, n := range []*networkFlags{{limitUpload: "100KiB"}, {limitDownload: "100KiB/s"}} {
		synctest.Test(t, func(t *testing.T) {
			require.NoError(t, n.parse())
			began := time.Now()
			response, err := (&transport{networkFlags: n, next: echo{}}).RoundTrip(httptest.NewRequest(http.MethodPut, "/", bytes.NewReader(make([]byte, 1000<<10))))
			require.NoError(t, err)
			b, err := io.ReadAll(response.Body)
			require.NoError(t, err)
			require.Len(t, b, 1000<<10)
			require.InDelta(t, 10, time.Since(began).Seconds(), 0.5)
		})
	}
}
