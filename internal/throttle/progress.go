package throttle

import (
	"context"
	"sync/atomic"
	"time"
)

// Progress lets the caller of a transfer see its bytes arrive, so that it can tell a slow link from
// a silent peer. It is safe for concurrent use.
type Progress struct {
	Began time.Time
	bytes atomic.Int64
	last  atomic.Int64 // the time from Began to the latest bytes
}

type progressKey struct{}

// WithProgress returns a context whose transfer reports to the returned Progress.
func WithProgress(ctx context.Context) (context.Context, *Progress) {
	p := &Progress{Began: time.Now()}
	return context.WithValue(ctx, progressKey{}, p), p
}

// ProgressOf returns the Progress of a context, or nil.
func ProgressOf(ctx context.Context) *Progress {
	p, _ := ctx.Value(progressKey{}).(*Progress)
	return p
}

// Add records that n bytes have arrived. It does nothing if p is nil.
func (p *Progress) Add(n int) {
	if p == nil || n == 0 {
		return
	}
	p.bytes.Add(int64(n))
	p.last.Store(int64(time.Since(p.Began)))
}

// Rate returns the average number of bytes that have arrived in a second.
func (p *Progress) Rate() float64 {
	return float64(p.bytes.Load()) / max(time.Since(p.Began), time.Microsecond).Seconds()
}

// Silence returns the time since the latest bytes arrived, or since the transfer began.
func (p *Progress) Silence() time.Duration { return time.Since(p.Began) - time.Duration(p.last.Load()) }

// WithSilenceLimit returns a context that ends once its transfer has been silent for limit.
func WithSilenceLimit(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	ctx, progress := WithProgress(ctx)
	go func() {
		defer cancel()
		for left := limit; left > 0 && Sleep(ctx, left) == nil; {
			left = limit - progress.Silence()
		}
	}()
	return ctx, cancel
}
