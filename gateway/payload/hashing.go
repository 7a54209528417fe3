package payload

import (
	"context"
	"sync/atomic"
	"time"
)

// A blob's MD5 is computed while volumes store the blob. If they take much longer than MD5 does, it
// can begin late at no cost, and then shares SIMD lanes with the uploads that arrive meanwhile.
const (
	hashTime     = 15 * time.Millisecond // about what MD5 takes for the blobs that a write has in flight
	hashDelayMax = 200 * time.Millisecond
)

// placingTime is a moving average of how long large blobs take to reach a quorum.
type placingTime struct{ nanos atomic.Int64 }

// add may lose a concurrent sample, which does not matter for an average.
func (p *placingTime) add(d time.Duration) {
	p.nanos.Store((3*p.nanos.Load() + int64(min(d, 2*hashDelayMax))) / 4)
}

// hashDelay is how late MD5 can begin and most likely still end before the volumes do.
func (p *placingTime) hashDelay() time.Duration {
	return min(max(0, time.Duration(p.nanos.Load())*3/4-hashTime), hashDelayMax)
}

// placeAndHash returns when a blob is placed and hashed. Until then it counts as in flight (P5).
func (w *Write) placeAndHash(ctx context.Context, a *attempt) {
	b, begin := a.b, time.Now()
	w.place(ctx, a)
	if b.size >= besideMin {
		w.s.placing.add(time.Since(begin))
	}
	b.endHashing()
}

// endHashing waits for the blob's digests, and drops their reference to its memory.
func (b *blob) endHashing() {
	b.awaitHash()
	b.unref()
}
