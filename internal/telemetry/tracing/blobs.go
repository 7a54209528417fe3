package tracing

import (
	"context"
	"slices"
	"sync"
)

// blobsMax is the maximum number of blobs per request that get spans. An object of 5 GiB has 1,280
// blobs, and each would have about twelve spans.
const blobsMax = 64

// blobBudget limits the blobs of one request that get spans, and counts the calls for the others.
type blobBudget struct {
	mu           sync.Mutex
	traced       [][16]byte
	calls, bytes int64 // totals of the blobs that are not traced
}

// StartBlob is like Start for a read or write of one replica of a blob. After the first 64 blobs of
// a request, it starts no span, and only adds the call and its bytes to totals on the request's
// span.
func StartBlob(ctx context.Context, name string, id [16]byte, volume uint32, bytes int) (context.Context, Span) {
	s := scopeOf(ctx)
	if s == nil {
		return ctx, Span{}
	}
	if !s.budget.blobs.admit(id, bytes) {
		return Detach(ctx), Span{}
	}
	ctx, span := s.start(ctx, name)
	return ctx, span.Int("minikv.volume", int64(volume)).Int("minikv.bytes", int64(bytes))
}

func (b *blobBudget) admit(id [16]byte, bytes int) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case slices.Contains(b.traced, id):
	case len(b.traced) < blobsMax:
		b.traced = append(b.traced, id)
	default:
		b.calls++
		b.bytes += int64(bytes)
		return false
	}
	return true
}

func (b *blobBudget) report(s Span) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.calls > 0 {
		s.Int("minikv.omitted.blob_calls", b.calls).Int("minikv.omitted.blob_bytes", b.bytes)
	}
}
