package replication

import (
	"context"
	"io"
	"sync"

	"minikv/internal/throttle"
)

const (
	// smallMax is the size of the largest body that is read into memory before it is sent.
	smallMax = 64 << 10
	// streamsMax limits the concurrent transfers of bodies above smallMax to one remote. Each holds up
	// to 4 MiB of the memory that all downloads share.
	streamsMax = 16
	// streamRate is the minimum bandwidth for each of several concurrent transfers, in bytes per
	// second. The remote may close slower transfers as idle.
	streamRate = 256 << 10
)

// limits bounds the bandwidth and memory that the transfers to a remote use.
type limits struct {
	rate    int64 // in bytes per second; 0 means no limit
	pace    *throttle.Pace
	streams chan struct{}
}

func newLimits(rate int64) *limits {
	streams := int64(streamsMax)
	if rate > 0 {
		streams = min(max(rate/streamRate, 1), streams)
	}
	return &limits{rate: rate, pace: throttle.New(nil, rate), streams: make(chan struct{}, streams)}
}

// acquireStream waits until another large body may be transferred. The caller must call leave when
// the transfer has ended.
func (l *limits) acquireStream(ctx context.Context) (leave func(), err error) {
	select {
	case l.streams <- struct{}{}:
		return func() { <-l.streams }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// pacedBody limits the rate at which a body is read to the remote's bandwidth. The HTTP client may
// still read a request's body after the response has arrived, so stop detaches the body from its
// source.
type pacedBody struct {
	ctx    context.Context
	limits *limits

	mu     sync.Mutex
	source io.Reader // nil after stop
	err    error     // the source's read error, other than io.EOF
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

// stop detaches the body from its source, and returns the source's read error, if any.
func (b *pacedBody) stop() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.source = nil
	return b.err
}
