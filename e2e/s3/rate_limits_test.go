//go:build !e2e

package s3

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"minikv/e2e/internal/inproc"
	"minikv/gateway"
	"minikv/gateway/ratelimit"
)

// TestRateLimits checks that a caller who exceeds its request rate gets 503 with Retry-After, while
// other callers are unaffected. A transfer with a bandwidth limit arrives intact.
func TestRateLimits(t *testing.T) {
	p := inproc.Start(t, func(cfg *gateway.Options) {
		cfg.Rates = ratelimit.New(ratelimit.Rate{Name: inproc.OtherKey, Requests: 1}, ratelimit.Rate{Name: inproc.ThirdKey, Bytes: 64 << 20})
	})
	p.Bucket()
	x := &inproc.Sender{Store: p, T: t}
	root, greedy, third := inproc.Root, inproc.Caller{Name: "other", Key: inproc.OtherKey, Secret: inproc.OtherSecret}, inproc.Caller{Name: "third", Key: inproc.ThirdKey, Secret: inproc.ThirdSecret}
	refused := 0
	for range 1000 {
		a, _ := x.Do(p.URL, greedy, "GET", "/", "")
		if a.StatusCode == http.StatusServiceUnavailable {
			require.Equal(t, "1", a.Header.Get("Retry-After"))
			refused++
		}
		require.Equal(t, "200", x.Send(p.URL, root, "GET", "/", ""))
		if refused == 3 {
			break
		}
	}
	require.Equal(t, 3, refused)
	big := string(noise(1, 5<<20)) // large enough to be throttled in several pieces
	require.Equal(t, "200", x.Send(p.URL, third, "PUT", "/thirds", ""))
	require.Equal(t, "200", x.Send(p.URL, third, "PUT", "/thirds/big", big))
	_, got := x.Do(p.URL, third, "GET", "/thirds/big", "")
	require.Equal(t, big, string(got))
}
