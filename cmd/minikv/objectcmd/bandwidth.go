package objectcmd

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"strings"

	"golang.org/x/time/rate"

	"minikv/internal/client/s3client"
	"minikv/internal/units"
)

// burstBytesMax is the most that a limited body transfers in one read.
const burstBytesMax = 32 << 10

// ParseBandwidth parses a size per second, such as 10MiB or 10MiB/s. It returns nil for 0 or "".
func ParseBandwidth(text string) (*rate.Limiter, error) {
	n, err := units.ParseSize(cmp.Or(strings.TrimSuffix(text, "/s"), "0"))
	if err != nil || n == 0 {
		return nil, err
	}
	return rate.NewLimiter(rate.Limit(n), int(min(n, burstBytesMax))), nil
}

// LimitBandwidth returns a client whose request and response bodies share one limit.
func LimitBandwidth(send s3client.HTTP, limit *rate.Limiter) s3client.HTTP {
	// With short reads, each of many requests moves often enough for the server's timeouts.
	const readsPerSecond = 50
	limit.SetBurst(min(limit.Burst(), int(limit.Limit()/readsPerSecond)+1))
	return func(req *http.Request) (*http.Response, error) {
		if req.Body != nil && req.Body != http.NoBody {
			req.Body = LimitBody(req.Context(), req.Body, limit)
		}
		resp, err := send(req)
		if err != nil {
			return nil, err
		}
		resp.Body = LimitBody(req.Context(), resp.Body, limit)
		return resp, nil
	}
}

// LimitBody returns a body whose reads wait for a limit.
func LimitBody(ctx context.Context, body io.ReadCloser, limit *rate.Limiter) io.ReadCloser {
	return &limitedBody{body, ctx, limit}
}

type limitedBody struct {
	io.ReadCloser
	ctx   context.Context
	limit *rate.Limiter
}

func (b *limitedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p[:min(len(p), b.limit.Burst())])
	return n, cmp.Or(b.limit.WaitN(b.ctx, n), err)
}
