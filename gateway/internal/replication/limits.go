package replication

import (
	"context"
	"io"
	"sync"

	"minikv/internal/pace"
)

const (
	smallMax = 64 << 10 // a body up to this size is read whole before it is sent
	// streamsMax is how many larger bodies are on their way to a remote. Each holds up to 4 MiB of
	// the memory that downloads share.
	streamsMax = 16
	// streamRate is the least bandwidth that a body gets if there are several, in bytes per second.
	// With less, the remote may end them as idle.
	streamRate = 256 << 10
)

// limits bounds the bandwidth and memory that the transfers to a remote use.
type limits struct {
	rate    int64 // bytes per second; 0: no limit
	pace    *pace.Pace
	streams chan struct{}
}

func newLimits(rate int64) *limits {
	streams := int64(streamsMax)
	if rate > 0 {
		streams = min(max(rate/streamRate, 1), streams)
	}
	return &limits{rate: rate, pace: pace.New(nil, rate), streams: make(chan struct{}, streams)}
}

// acquireStream waits until another large body may be transferred.
func (l *limits) acquireStream(ctx context.Context) (leave func(), err error) {
	select {
	case l.streams <- struct{}{}:
		return func() { <-l.streams }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// pacedBody is a body that is read at the limit. The HTTP client may read it after the response has
// arrived, so stop separates it from its source.
type pacedBody struct {
	ctx    context.Context
	limits *limits

	mu     sync.Mutex
	source io.Reader // nil: stopped
	err    error     // of the source
}

func (b *pacedBody) Read(p []byte) (int, error) {
	if rate := b.limits.rate; rate > 0 {
		p = p[:min(int64(len(p)), rate/4)]
	}
	n, err := b.read(p)
	if n > 0 {
		if err := b.limits.pace.Wait(b.ctx, int64(n), nil); err != nil {
			return 0, err
		}
	}
	return n, err
}

func (b *pacedBody) read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.source == nil {
		return 0, io.ErrClosedPipe
	}
	n, err := b.source.Read(p)
	if err != nil && err != io.EOF {
		b.err = err
	}
	return n, err
}

// stop returns the error of the source, if that has failed.
func (b *pacedBody) stop() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.source = nil
	return b.err
}
